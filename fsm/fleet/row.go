package fleet

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Liveness is the leader's judgement of whether a DataNode is running.
type Liveness uint8

// Livenesses, in the log as these numbers.
const (
	Up      Liveness = 0
	Suspect Liveness = 1 // no new chunks, read last
	Down    Liveness = 2 // its replicas do not count
)

// Service is what the operator wants of a DataNode.
type Service uint8

// Services, in the log as these numbers.
const (
	InService Service = 0
	Draining  Service = 1 // no new chunks; being emptied
	Drained   Service = 2 // empty as far as the namespace is concerned
)

// Row is a DataNode as the table keeps it. Copies of the table share their rows, so to change a row, store a
// changed copy of it.
type Row struct {
	Num           chunk.NodeNum
	ID            dfs.NodeID
	URL           string
	Rack          string
	Instance      string // the random ID of its directory
	Incarnation   uint64 // counts its starts from that directory
	Seq           uint64 // sequence number of the last report taken in; 0 before the first of this start
	Capacity      int64  // bytes, like Used and Free
	Used          int64
	Free          int64
	Writable      bool
	Liveness      Liveness
	Service       Service
	LastHeartbeat int64       // clock
	Count         int64       // chunks the node said it holds
	Held          int64       // chunks the state knows from the node's own reports
	Digest        dfs.Digest  // of the Held chunks
	Inventoried   bool        // Held and Digest matched the last report of this incarnation
	Healed        bool        // it is down, and what it held has its replicas elsewhere
	Forgotten     bool        // its ID is free again; the row stays while chunks still refer to it
	Swept         dfs.ChunkID // if Forgotten: the node has been removed from all chunks up to this ID
	Orphans       int         // chunks that the node has reported and the state does not know

	MaintenanceUntil int64 // clock; 0 for none
	RestartUntil     int64 // clock; set by a graceful stop, and 0 again after the first report of the next start
}

// Hold adds a chunk to the count and digest of what the node reported.
func (n *Row) Hold(id dfs.ChunkID) {
	n.Held++
	n.Digest = n.Digest.Add(id)
}

// LetGo undoes Hold.
func (n *Row) LetGo(id dfs.ChunkID) {
	n.Held--
	n.Digest = n.Digest.Remove(id)
}

// Node is a Row as a reader sees it.
type Node struct {
	Num           chunk.NodeNum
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
	Chunks        int64 // that it said it holds
	Inventoried   bool  // its reports and the state agree
	Healed        bool  // it is down, and what it held has its replicas elsewhere

	MaintenanceUntil time.Time // zero for none; it may have passed
	RestartUntil     time.Time // likewise
}

func (n *Row) view() Node {
	return Node{
		Num: n.Num, ID: n.ID, URL: n.URL, Rack: n.Rack, Instance: n.Instance,
		Incarnation: n.Incarnation, Seq: n.Seq, Capacity: n.Capacity, Used: n.Used, Free: n.Free,
		Writable: n.Writable, Liveness: n.Liveness, Service: n.Service,
		LastHeartbeat: time.UnixMilli(n.LastHeartbeat), Chunks: n.Count, Inventoried: n.Inventoried, Healed: n.Healed,
		MaintenanceUntil: timeOrZero(n.MaintenanceUntil), RestartUntil: timeOrZero(n.RestartUntil),
	}
}

func timeOrZero(clock int64) time.Time {
	if clock == 0 {
		return time.Time{}
	}
	return time.UnixMilli(clock)
}

// ExpectedUntil returns the end of the node's current maintenance or restart. Until then, repair waits for the node
// if it is down. The result is the zero time if neither is under way, and for a node that is draining or drained.
func (n *Node) ExpectedUntil(now time.Time) time.Time {
	until := n.MaintenanceUntil
	if n.RestartUntil.After(until) {
		until = n.RestartUntil
	}
	if n.Service != InService || !until.After(now) {
		return time.Time{}
	}
	return until
}
