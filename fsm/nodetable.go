package fsm

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// nodeTable is the DataNodes of a State.
type nodeTable struct {
	nextNode  NodeNum
	nodes     ordered.Map[NodeNum, *node]
	nodesByID ordered.Map[dfs.NodeID, NodeNum]
}

func newNodeTable() nodeTable {
	return nodeTable{nextNode: 1, nodes: ordered.NewMap[NodeNum, *node](), nodesByID: ordered.NewMap[dfs.NodeID, NodeNum]()}
}

func (t nodeTable) copy() nodeTable {
	t.nodes, t.nodesByID = t.nodes.Copy(), t.nodesByID.Copy()
	return t
}

// node is a DataNode.
type node struct {
	num           NodeNum
	id            dfs.NodeID
	url           string
	rack          string
	instance      string
	incarnation   uint64
	seq           uint64 // of the last report taken in
	capacity      int64
	used          int64
	free          int64
	writable      bool
	liveness      Liveness
	service       Service
	lastHeartbeat int64       // clock
	count         int64       // chunks the node said it holds
	held          int64       // chunks the state knows from the node's own reports
	digest        dfs.Digest  // of those
	inventoried   bool        // the two agreed at the last report of this incarnation
	healed        bool        // it is down, and what it held has its replicas elsewhere
	forgotten     bool        // the row only stands for what still refers to it
	swept         dfs.ChunkID // of a forgotten one: no chunk up to here refers to it
	orphans       int         // of the node
}

// hold and letGo keep the count and digest of what the node reported.
func (n *node) hold(id dfs.ChunkID) {
	n.held++
	n.digest = n.digest.Add(id)
}

func (n *node) letGo(id dfs.ChunkID) {
	n.held--
	n.digest = n.digest.Remove(id)
}

// Node is a row of the node table.
type Node struct {
	Num           NodeNum
	ID            dfs.NodeID
	URL           string
	Rack          string
	Instance      string
	Incarnation   uint64
	Seq           uint64
	Capacity      int64 // bytes
	Used          int64 // bytes
	Free          int64 // bytes
	Writable      bool
	Liveness      Liveness
	Service       Service
	LastHeartbeat time.Time
	Chunks        int64
	Inventoried   bool // its reports and the state agree
	Healed        bool // it is down, and what it held has its replicas elsewhere
}

func (n *node) view() Node {
	return Node{
		Num: n.num, ID: n.id, URL: n.url, Rack: n.rack, Instance: n.instance,
		Incarnation: n.incarnation, Seq: n.seq, Capacity: n.capacity, Used: n.used, Free: n.free,
		Writable: n.writable, Liveness: n.liveness, Service: n.service,
		LastHeartbeat: time.UnixMilli(n.lastHeartbeat), Chunks: n.count, Inventoried: n.inventoried, Healed: n.healed,
	}
}

// present returns the row of a DataNode that is not forgotten. Nothing may begin
// to refer to one that is: the sweep does not come back to where it has been.
func (t *nodeTable) present(num NodeNum) (*node, bool) {
	n, ok := t.nodes.Get(num)
	return n, ok && !n.forgotten
}

// Forgotten returns the numbers of forgotten DataNodes that something still
// refers to: they are to be swept.
func (t *nodeTable) Forgotten() (nums []NodeNum) {
	t.nodes.Scan(func(num NodeNum, n *node) bool {
		if n.forgotten {
			nums = append(nums, num)
		}
		return true
	})
	return nums
}

// Nodes returns the node table in order of numbers.
func (t *nodeTable) Nodes() []Node {
	nodes := make([]Node, 0, t.nodes.Len())
	t.nodes.Scan(func(_ NodeNum, n *node) bool {
		if !n.forgotten {
			nodes = append(nodes, n.view())
		}
		return true
	})
	return nodes
}

// NodeByNum returns the row with a number.
func (t *nodeTable) NodeByNum(num NodeNum) (Node, bool) {
	n, ok := t.present(num)
	if !ok {
		return Node{}, false
	}
	return n.view(), true
}

func (t *nodeTable) checkTargets(targets [][]NodeNum, already int) error {
	if len(targets) > dfs.MaxChunksPerAllocation {
		return dfs.Errorf(dfs.TooLarge, "%d chunks were asked for at once; at most %d are allowed", len(targets), dfs.MaxChunksPerAllocation)
	}
	// Chunks that went wrong are replaced by new ones, so an upload may use up
	// more than a file can have.
	if already+len(targets) > 2*dfs.MaxChunksPerFile {
		return dfs.Errorf(dfs.TooLarge, "the upload has used up %d chunks; a file has at most %d, so choose a larger chunk size", already, dfs.MaxChunksPerFile)
	}
	for _, nodes := range targets {
		if len(nodes) == 0 || len(nodes) > dfs.MaxReplication {
			return dfs.Errorf(dfs.Invalid, "a chunk was given %d DataNodes; 1 to %d are possible", len(nodes), dfs.MaxReplication)
		}
		if repeats(nodes) {
			return dfs.Errorf(dfs.Invalid, "a chunk was given the same DataNode twice")
		}
		for _, num := range nodes {
			if _, ok := t.present(num); !ok {
				return dfs.Errorf(dfs.Conflict, "DataNode number %d is not known any more; try again", num)
			}
		}
	}
	return nil
}

// Node returns the row of a DataNode.
func (t *nodeTable) Node(id dfs.NodeID) (Node, bool) {
	num, ok := t.nodesByID.Get(id)
	if !ok {
		return Node{}, false
	}
	return t.NodeByNum(num)
}
