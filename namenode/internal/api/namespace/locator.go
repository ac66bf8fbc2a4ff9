package namespace

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// cachedAge is for how long a new file is taken to be in the page cache.
const cachedAge = 10 * time.Minute

// locator turns node numbers into addresses.
type locator struct {
	nodes map[fsm.NodeNum]fsm.Node
	lot   uint64        // the seed for the order of replicas (plan.ByLot); random for each request or batch
	disks *leader.Disks // the leader's knowledge of the DataNodes' disks; nil unless it is for readers, on the leader
}

func newLocator(nodes []fsm.Node) locator {
	l := locator{nodes: make(map[fsm.NodeNum]fsm.Node, len(nodes)), lot: rand.Uint64()}
	for _, node := range nodes {
		l.nodes[node.Num] = node
	}
	return l
}

// locatorForReaders returns a locator that, on the leader, can also tell readers that a chunk is lost (see isLost).
func (n *Namespace) locatorForReaders(nodes []fsm.Node) locator {
	l := newLocator(nodes)
	if leading := n.Leading(); leading != nil {
		l.disks = leading.Disks
	}
	return l
}

// add copies the DataNodes that hold the chunks of a file from the state into the locator.
func (l locator) add(s *fsm.State, file *fsm.File) {
	if slices.ContainsFunc(file.Contents, hasNoReplica) { // isLost has to look at all DataNodes
		for _, node := range s.Nodes() {
			l.nodes[node.Num] = node
		}
	}
	for i := range file.Contents {
		for _, num := range append(file.Contents[i].Replicas, file.Contents[i].Parity...) {
			if _, known := l.nodes[num]; !known {
				l.nodes[num], _ = s.NodeByNum(num) // one that is forgotten has no URL, and is left out
			}
		}
	}
}

func hasNoReplica(c fsm.Chunk) bool { return len(c.Replicas) == 0 }

// isLost tells whether a chunk has no replica, and cannot be expected to come back. It may come back while any disk is
// away, because the replicas on such a disk are not listed. A chunk with parity may also come back while any DataNode
// is not up. Without l.disks, isLost cannot tell, and returns false.
func (l locator) isLost(c *fsm.Chunk) bool {
	if !hasNoReplica(*c) || l.disks == nil {
		return false
	}
	for num, node := range l.nodes {
		if node.URL == "" { // it is forgotten
			continue
		}
		shardMayReturn := len(c.Parity) > 0 && node.Liveness != fsm.Up
		if l.disks.IsAway(num) || shardMayReturn {
			return false
		}
	}
	return true
}

// replicas returns where a chunk can be read: live nodes, then suspect ones. Nodes that are
// down are left out.
func (l locator) replicas(nums []fsm.NodeNum) []protocol.Target {
	targets := make([]protocol.Target, 0, len(nums))
	live := 0
	for _, num := range nums {
		switch node := l.nodes[num]; {
		case node.Liveness == fsm.Down || node.URL == "": // left out
		case node.Liveness == fsm.Up:
			targets = slices.Insert(targets, live, protocol.Target{ID: node.ID, URL: node.URL})
			live++
		default:
			targets = append(targets, protocol.Target{ID: node.ID, URL: node.URL})
		}
	}
	return targets
}

// file describes a file, with the places where its chunks can be read.
func (l locator) file(c *api.Request, file *fsm.File) protocol.File {
	response := describeFile(c, file)
	for i := range file.Contents {
		response.Chunks = append(response.Chunks, l.chunk(file, i, c.AccessTokens))
	}
	return response
}

// chunk says where the i-th chunk of a file can be read. The replicas are in a random order, to spread the readers.
func (l locator) chunk(file *fsm.File, i int, accessTokens *accesstoken.Mint) protocol.LocatedChunk {
	c := &file.Contents[i]
	lot := l.lot // the small chunks of a batch share one order, so that few requests fetch them
	switch {
	case c.Size >= dfs.LargeChunk && time.Since(file.MTime) < cachedAge:
		// Use the order of the write pipeline (see targets), because only its first DataNode has the chunk in memory.
		lot = uint64(c.ID)
	case c.Size > frame.MaxChunk: // too large for a batch, so it need not share the order
		lot = rand.Uint64()
	}
	replicas := l.replicas(plan.ByLot(c.Replicas, lot))
	locations := accessTokens.Targets(replicas, accesstoken.Scope{Operation: accesstoken.Read, Chunk: c.ID})
	if len(c.Parity) > 0 { // if all replicas fail, the reader asks a holder of parity to reconstruct the chunk
		parityHolders := slices.Compact(plan.ByLot(c.Parity, lot))
		holdsReplica := func(num fsm.NodeNum) bool { return slices.Contains(c.Replicas, num) }
		decoders := slices.DeleteFunc(parityHolders, holdsReplica)
		locations = append(locations, accessTokens.Decoders(l.replicas(decoders), c.ID)...)
	}
	located := protocol.LocatedChunk{Locations: locations, Extent: extentOf(file, i)}
	located.NoReplica = l.isLost(c)
	located.ID, located.Size, located.CRC32C = c.ToRead()
	if c.Content != nil {
		located.SHA256 = c.Content.Digest
	}
	return located
}

// targets returns where a chunk should be written, in pipeline order.
func (l locator) targets(id dfs.ChunkID, nums []fsm.NodeNum) []protocol.Target {
	nums = plan.ByLot(nums, uint64(id))
	targets := make([]protocol.Target, 0, len(nums))
	for _, num := range nums {
		if node, ok := l.nodes[num]; ok {
			targets = append(targets, protocol.Target{ID: node.ID, URL: node.URL})
		}
	}
	return targets
}
