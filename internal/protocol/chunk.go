package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ChunkReply answers PUT /chunks/{id}: which nodes of the pipeline hold the
// chunk durably (the answering node first), and what went wrong on the others.
// The status is 201 when the answering node itself holds it.
type ChunkReply struct {
	ID     dfs.ChunkID  `json:"id"`
	Size   int64        `json:"size"`
	CRC32C dfs.Checksum `json:"crc32c"`
	Nodes  []dfs.NodeID `json:"nodes"`
	Failed []FailedHop  `json:"failed,omitempty"`
}

// FailedHop is a node of a pipeline that does not hold the chunk.
type FailedHop struct {
	ID    dfs.NodeID `json:"id"`
	Error ErrorBody  `json:"error"`
}

// StatChunksRequest is the body of POST /chunks/stat, which asks a DataNode which of some chunks it holds.
//
// With Verify, the DataNode reads each chunk again from beginning to end. It lists a chunk only if the replica is
// good, and it is not about to delete that replica. Such a request has at most MaxVerifiedChunks IDs.
type StatChunksRequest struct {
	IDs    []dfs.ChunkID `json:"ids" dfs:"nullable,max=16384"` // at most MaxChunksPerReport
	Verify bool          `json:"verify,omitempty" dfs:"nullable"`
	// Lately, with Verify, lets the DataNode skip the read if it has verified the chunk in the last few seconds. So one
	// read serves all nodes that are about to delete their surplus replicas of a stripe.
	Lately bool `json:"lately,omitempty"`
	// Await has the DataNode wait for a single chunk that is on its way, MaxAwait at most.
	Await bool `json:"await,omitempty"`
	// Partner, with a single chunk in IDs, asks whether that chunk and Partner are on different disks; see pairs.go.
	// If they are not, the DataNode moves them apart: later with Verify, and otherwise before it responds.
	Partner dfs.ChunkID `json:"partner,omitempty"`
}

// MaxAwait is how long a DataNode waits for the chunk of an early commit: one that the client has sent while the
// chunk was still on its way.
const MaxAwait = time.Second

// MaxVerifiedChunks bounds what a DataNode is asked to read again at once.
const MaxVerifiedChunks = 16

// ChunkInfo is what a DataNode knows of a chunk that it holds durably.
type ChunkInfo struct {
	ID     dfs.ChunkID  `json:"id"`
	Size   int64        `json:"size"`
	CRC32C dfs.Checksum `json:"crc32c"`
}

// StatChunksReply lists those of the asked chunks that the node holds, in the
// order asked.
type StatChunksReply struct {
	Chunks []ChunkInfo `json:"chunks"`
	// Apart says that the node holds the chunk and StatChunksRequest.Partner on different disks.
	Apart bool `json:"apart,omitempty"`
}

// HealthReply answers GET /health and GET /ready of any daemon.
type HealthReply struct {
	ID        dfs.NodeID    `json:"id"`
	ClusterID dfs.ClusterID `json:"cluster_id"`
	Status    string        `json:"status"`           // StatusOK, or a sentence that says what is missing
	Reason    string        `json:"reason,omitempty"` // why a DataNode takes no chunks, as in NodeInfo; GET /health alone
	// Volumes are the data directories of a DataNode; GET /health alone tells them.
	Volumes []VolumeHealth `json:"volumes,omitempty"`
}

// StatusOK is the status of what works.
const StatusOK = "ok"

// VolumeHealth is how a data directory of a DataNode is doing. Sizes are in
// bytes.
type VolumeHealth struct {
	Dir        string `json:"dir"`
	ID         string `json:"id"`
	Status     string `json:"status"`         // StatusOK, or a sentence that says why it takes no chunks
	Gone       bool   `json:"gone,omitempty"` // out of service: its chunks do not count
	Capacity   int64  `json:"capacity"`       // of the file system
	Free       int64  `json:"free"`           // the space that is left for chunks
	Used       int64  `json:"used"`           // by the data of chunks
	Chunks     int64  `json:"chunks"`
	TrashBytes int64  `json:"trash_bytes"` // waiting to be removed for good
	TrashFiles int64  `json:"trash_files"`
	Reason     string `json:"reason,omitempty"`      // why it takes no chunks, as in NodeInfo
	FreeInodes *int64 `json:"free_inodes,omitempty"` // files that can still be made; nil when that is not limited
}

// BareHealth returns the response that a caller without credentials gets in place of a HealthReply in a secured
// cluster. It has only a status.
func BareHealth(healthy bool) any {
	if healthy {
		return map[string]string{"status": StatusOK}
	}
	return map[string]string{"status": "not ready or unhealthy; its log says why"}
}
