package striping

import (
	"cmp"
	"maps"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// This file reports lost chunks, which can be neither copied nor decoded, and chooses the DataNodes that can
// store such a chunk again. A "use" of a chunk is one extent of one file that lies in the chunk
// (protocol.LostUse). doc.go explains the other terms.

// useBytes is about how many bytes a lost chunk, or a use without its path, takes in a response.
const useBytes = 200

// snapshotBytes is about how many bytes the ID of a snapshot takes in a response.
const snapshotBytes = 8

// plainSite returns a site that is built from the replicated state alone, without what only the leader knows.
func plainSite(state *fsm.State) *site {
	return newSite(&View{State: state, Nodes: plan.NodesOf(state), Pairs: plan.PairViewOf(state)})
}

// isLost tells whether a chunk can be neither copied nor decoded.
func (s *site) isLost(c *fsm.Chunk) bool {
	if s.hasLiveReplica(c) {
		return false
	}
	stripe, shards := s.protection(c)
	if stripe == nil {
		return true
	}
	return !obtainable(s.holders(shards, (*node).Live), slices.Index(stripe.Data, c.ID), stripe)
}

// homesFor returns the DataNodes that can store a lost chunk again: those that are up and pass the test able.
// They come in this order of preference, which is the rank in the code:
//   - 0: the node has a damaged replica of the chunk, so the chunk returns to its old place;
//   - 1: the node holds no shard of the chunk's stripe;
//   - 2: the node holds a shard of the stripe;
//   - 3: the node holds several, in a cluster that may have pairs;
//   - 4: the node is draining or drained.
func (s *site) homesFor(c *fsm.Chunk, able func(n *fsm.Node, size int64) bool) (nums []fsm.NodeNum) {
	for _, n := range s.all {
		if n.Up() && able(&n.Node.Node, c.Size) {
			nums = append(nums, n.Num)
		}
	}
	_, shards := s.protection(c)
	rank := func(num fsm.NodeNum) int {
		switch siblings := len(heldOn(s.nodes[num], shards)); {
		case slices.Contains(c.Damaged, num): // the chunk had its slot there
			return 0
		case !s.nodes[num].Serving():
			return 4
		case siblings > 1 && s.Pairs.Used:
			return 3
		case siblings > 0:
			return 2
		}
		return 1
	}
	nums = plan.ByLot(nums, uint64(c.ID)) // a pseudo-random order among nodes of one rank
	slices.SortStableFunc(nums, func(a, b fsm.NodeNum) int { return cmp.Compare(rank(a), rank(b)) })
	return nums
}

// Takers returns the DataNodes to which a client may send a chunk, the best first. It returns none
// for a chunk that has a live replica. Errors: dfs.NoSpace, dfs.Unavailable.
func Takers(state *fsm.State, c *fsm.Chunk) ([]protocol.Target, error) {
	s := plainSite(state)
	if s.hasLiveReplica(c) {
		return nil, nil
	}
	if !slices.ContainsFunc(s.all, (*node).Up) {
		return nil, dfs.Errorf(dfs.Unavailable, "no DataNode is up to take chunk %s; 'dfs status' says what to do", c.ID)
	}
	var all []protocol.Target
	for _, num := range s.homesFor(c, func(n *fsm.Node, size int64) bool { return n.Writable && n.Free > size }) {
		all = append(all, protocol.Target{ID: s.nodes[num].ID, URL: s.nodes[num].URL})
	}
	if len(all) == 0 {
		return nil, dfs.Errorf(dfs.NoSpace, "no DataNode has a working disk with %d free bytes for chunk %s; add a disk, or delete files", c.Size, c.ID)
	}
	return all, nil
}

// Lost returns one page of the lost chunks, each with its uses. The page has the chunks whose IDs are greater
// than after, in order, and takes about the given number of bytes. Lost walks all files twice, first for the
// chunks and then for their uses, because the state does not lead from a chunk to its files.
func Lost(state *fsm.State, after dfs.ChunkID, bytes int) protocol.LostReply {
	s := plainSite(state)
	found := make(map[dfs.ChunkID]bool)
	onlyInUndo := state.OnlyInUndo() // a chunk that only the snapshots for undo keep is not reported
	for file := range state.WalkDistinct {
		for i := range file.Contents {
			c := &file.Contents[i]
			isNew := c.ID > after && !found[c.ID]
			if isNew && s.isLost(c) && !onlyInUndo(c.ID) {
				found[c.ID] = true
			}
		}
	}
	ids := slices.Sorted(maps.Keys(found))
	page := &lostPage{
		state: state, budget: bytes,
		snapshots: make(map[uint64]string), byID: make(map[dfs.ChunkID]*protocol.LostChunk),
	}
	maxChunks := max(1, bytes/useBytes)
	for _, id := range ids[:min(len(ids), maxChunks)] {
		page.ids = append(page.ids, id)
		page.byID[id] = s.describeLost(id)
		page.budget -= useBytes
	}
	if len(ids) > 0 {
		state.Walk(page.addUses)
	}
	reply := protocol.LostReply{Chunks: []protocol.LostChunk{}, Snapshots: page.snapshots}
	for _, id := range page.ids {
		reply.Chunks = append(reply.Chunks, *page.byID[id])
	}
	if len(page.ids) < len(ids) {
		reply.Cursor = page.ids[len(page.ids)-1].String()
	}
	return reply
}

// NameDamaged adds the snapshots and the noncurrent versions that have a lost chunk to a reply. Each
// of the two lists takes about so many bytes at most.
func NameDamaged(state *fsm.State, reply *protocol.FsckReply, bytes int) {
	s := plainSite(state)
	add := func(list *[]string, bytesLeft *int, name string) {
		*bytesLeft -= len(name)
		if *bytesLeft < 0 {
			reply.MoreDamaged = true
			return
		}
		*list = append(*list, name)
	}
	snapshots := make(map[uint64]string)
	room := bytes
	for file := range state.Walk {
		if !slices.ContainsFunc(file.Contents, func(c fsm.Chunk) bool { return s.isLost(&c) }) {
			continue
		}
		state.RecordSnapshots(file, snapshots)
		if file.IsNoncurrent() {
			add(&reply.DamagedVersions, &room, file.Path)
		}
	}
	room = bytes
	for _, name := range slices.Sorted(maps.Values(snapshots)) {
		add(&reply.DamagedSnapshots, &room, name)
	}
}

// describeLost returns the entry of a lost chunk for a response, still without its uses.
func (s *site) describeLost(id dfs.ChunkID) *protocol.LostChunk {
	c, _ := s.State.Chunk(id)
	_, length, sum := c.ToRead()
	lost := &protocol.LostChunk{
		ID: id, Size: c.Size, CRC32C: c.Checksum,
		Content: dfs.Content{Length: int32(length), Checksum: sum, Digest: digestOf(&c)},
	}
	if stripe, shards := s.protection(&c); stripe != nil {
		gone := slices.DeleteFunc(shards, func(shard fsm.Chunk) bool { return s.hasLiveReplica(&shard) })
		lost.Stripe = stripe.Data[0]                // the response names a stripe by its first data chunk
		lost.Lacks = len(gone) - int(stripe.Parity) // how many shards must return before the stripe can be decoded
	}
	return lost
}

// lostPage is a response of Lost while it is being filled. When the uses exceed the budget, the chunks with the
// highest IDs are dropped and left to the next page. One chunk always stays.
type lostPage struct {
	ids    []dfs.ChunkID // in order
	byID   map[dfs.ChunkID]*protocol.LostChunk
	budget int // bytes that are left

	state     *fsm.State
	snapshots map[uint64]string // names, by ID
}

// addUses adds each extent of a file that lies in a chunk of the page, once for each hard link. It always returns
// true, so that the walk goes on.
func (p *lostPage) addUses(file *fsm.File) bool {
	paths := []string{file.Path}
	if file.Links > 1 && len(file.Names) > 0 {
		paths = file.Names
	}
	if !slices.ContainsFunc(file.Contents, func(c fsm.Chunk) bool { return p.byID[c.ID] != nil }) {
		return true
	}
	snapshots, keptAs := p.snapshotsAndLabels(file)
	var extent protocol.Extent
	for i := range file.Contents {
		c := &file.Contents[i]
		if file.Extents != nil {
			x := file.Extents[i]
			extent = protocol.Extent{Offset: x.Offset, Length: int64(x.Length), Skip: int64(x.Skip)}
		} else { // whole chunks follow each other, so this one begins where the previous extent ends
			extent = protocol.Extent{Offset: extent.Offset + extent.Length, Length: c.Length()}
		}
		if p.byID[c.ID] == nil {
			continue
		}
		p.addSnapshots(p.byID[c.ID], snapshots)
		for _, path := range paths {
			p.add(c.ID, protocol.LostUse{
				Path: path, Inode: file.Inode, Version: file.Version, GrownFrom: file.GrownFrom,
				Size: file.Size, MTime: file.Attributes.MTime(file.MTime), Extent: extent, KeptAs: keptAs,
			})
		}
	}
	return true
}

// snapshotsAndLabels returns the IDs of the snapshots that contain a file, and adds their names to the page.
//
// keptAs becomes protocol.LostUse.KeptAs. It says where the file's present content would survive an edit, as
// labels to put before the path: "(snapshot) " and "(version ID) ". It is nil for a file that is not current.
func (p *lostPage) snapshotsAndLabels(file *fsm.File) (snapshots []uint64, keptAs []string) {
	found := make(map[uint64]string)
	p.state.RecordSnapshots(file, found)
	for id, name := range found {
		snapshots = append(snapshots, id)
		if p.snapshots[id] == "" {
			p.snapshots[id] = name
			p.budget -= snapshotBytes + len(name)
		}
	}
	if file.Hidden {
		return snapshots, nil
	}
	if len(snapshots) > 0 {
		keptAs = append(keptAs, "(snapshot) ")
	}
	if version := p.state.KeptVersion(file); version != 0 {
		keptAs = append(keptAs, "(version "+version.String()+") ")
	}
	return snapshots, keptAs
}

func (p *lostPage) addSnapshots(c *protocol.LostChunk, snapshots []uint64) {
	for _, id := range snapshots {
		if at, there := slices.BinarySearch(c.Snapshots, id); !there {
			c.Snapshots = slices.Insert(c.Snapshots, at, id)
			p.budget -= snapshotBytes
		}
	}
}

// add adds a use to a chunk, if the chunk is still on the page, and then drops chunks until the page fits.
func (p *lostPage) add(id dfs.ChunkID, use protocol.LostUse) {
	c := p.byID[id]
	if c == nil {
		return
	}
	if len(c.Uses) == protocol.MaxLostUses {
		c.MoreUses++
		return
	}
	c.Uses = append(c.Uses, use)
	p.budget -= useBytes + len(use.Path)
	for p.budget < 0 && len(p.ids) > 1 {
		p.dropLast()
	}
}

// dropLast removes the chunk with the highest ID from the page, and returns its bytes to the budget.
func (p *lostPage) dropLast() {
	last := p.ids[len(p.ids)-1]
	p.budget += useBytes + snapshotBytes*len(p.byID[last].Snapshots)
	for _, use := range p.byID[last].Uses {
		p.budget += useBytes + len(use.Path)
	}
	p.ids = p.ids[:len(p.ids)-1]
	delete(p.byID, last)
}
