package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/fsm/internal/upload"
	"github.com/dfs-go/dfs-go/fsm/storage"
)

// What commands and queries say of DataNodes and chunks, so that a caller needs only this package.
type (
	// NodeNum is a DataNode's row in the node table.
	NodeNum = chunk.NodeNum
	// Node is a row of the node table.
	Node = fleet.Node
	// Liveness is what the leader thinks of a DataNode's being there.
	Liveness = fleet.Liveness
	// Service is what the operator wants of a DataNode.
	Service = fleet.Service
	// NodeReport is what one DataNode reported in a heartbeat.
	NodeReport = storage.Report
	// StoredChunk is a chunk that has been stored, with the nodes that hold it durably.
	StoredChunk = storage.Stored
	// Chunk is one chunk of a file, with the nodes that are said to hold it.
	Chunk = storage.Chunk
	// Garbage is a chunk that nothing uses, and that some nodes are said to hold.
	Garbage = storage.Garbage
	// Orphan is a chunk on a node that the namespace does not know.
	Orphan = storage.Orphan
	// KeptChunk is a chunk of a history that was given up.
	KeptChunk = storage.KeptChunk
	// Open is an upload or a pool that may expire.
	Open = upload.Summary
	// Allocation is a chunk that was allocated and where it should go.
	Allocation = upload.Allocation
)

// Livenesses and services.
const (
	Up, Suspect, Down            = fleet.Up, fleet.Suspect, fleet.Down
	InService, Draining, Drained = fleet.InService, fleet.Draining, fleet.Drained
)
