package protocol

import "github.com/dfs-go/dfs-go/internal/dfs"

// MaxKept bounds a page of a KeptReply.
const MaxKept = 1000

// KeptReply answers GET /cluster/kept. It lists the chunks that are kept aside: DataNodes hold them, they belong to
// a history of the namespace that was given up, and nothing deletes them automatically.
type KeptReply struct {
	Total     int64       `json:"total"`
	Droppable int64       `json:"droppable"` // how many of them a DropKeptRequest would delete
	Chunks    []KeptChunk `json:"chunks"`    // by ID
	Cursor    string      `json:"cursor"`    // of the next page; "" when this is the last
}

// KeptChunk is a chunk that is kept aside, and the DataNodes that hold it.
type KeptChunk struct {
	Chunk dfs.ChunkID  `json:"chunk"`
	Nodes []dfs.NodeID `json:"nodes"`
}

// DropKeptRequest is the body of POST /cluster/kept. It deletes all droppable chunks, provided that Lose is exactly
// their number.
type DropKeptRequest struct {
	Lose int64 `json:"lose" dfs:"required"`
}

// DropKeptReply answers POST /cluster/kept.
type DropKeptReply struct {
	Dropped int64 `json:"dropped"`
}
