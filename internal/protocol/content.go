package protocol

import "github.com/dfs-go/dfs-go/internal/dfs"

// Reduction says whether the storage policy wants an upload compressed, deduplicated, or both.
type Reduction struct {
	Dir      string `json:"dir"` // the nearest directory with a setting for compression or dedup
	Compress bool   `json:"compress,omitempty"`
	Dedup    bool   `json:"dedup,omitempty"`
}

// Form says how a client has stored a chunk that it commits.
type Form string

// A chunk without a Form is plain, and its client has not looked at the storage policy.
const (
	FormPlain      Form = "plain" // the client follows the policy, but has not compressed the chunk
	FormCompressed Form = "zstd"
	FormClaimed    Form = "claimed" // an existing chunk with the same content; see ClaimRequest
)

// ExamineRequest is the body of POST /uploads/{id}/examine: a chunk that has just been stored.
// The response is its dfs.Content as the DataNodes have computed it.
type ExamineRequest struct {
	Chunk CommittedChunk `json:"chunk" dfs:"required"`
}

// ClaimRequest is the body of POST /uploads/{id}/claim. For deduplication, it asks for an existing chunk whose content
// has that digest.
type ClaimRequest struct {
	Digest dfs.SHA256 `json:"sha256" dfs:"required"`
}

// ClaimReply has the chunk that was found, which the upload now holds. Chunk is nil if there is none.
type ClaimReply struct {
	Chunk *CommittedChunk `json:"chunk,omitempty"`
}

// MaxContents is how many chunks a ContentRequest may name.
const MaxContents = 64

// ContentRequest is the body of POST /chunks/content, which has a DataNode read chunks. Compressed
// ones are named by their dfs.ChunkID.Decompressed.
type ContentRequest struct {
	IDs    []dfs.ChunkID `json:"ids" dfs:"required,max=64"`
	Digest bool          `json:"sha256,omitempty"`

	// For the adoption of parity after a restore.
	Describe bool    `json:"describe,omitempty"` // read only the description that ends a parity chunk
	Stripe   *Stripe `json:"stripe,omitempty"`   // in place of IDs: compute its parity chunks, and store nothing
}

// ContentReply has an item for each chunk of the request, in its order.
type ContentReply struct {
	Chunks []ChunkContent `json:"chunks"`
}

// ChunkContent is a chunk as it is stored and as it is read, or why it cannot be read.
type ChunkContent struct {
	Stored  ChunkInfo   `json:"stored,omitzero"`
	Content dfs.Content `json:"content,omitzero"`
	Error   *ErrorBody  `json:"error,omitempty"`
	Stripe  *Stripe     `json:"stripe,omitempty"` // with Describe; it lacks holders and parity checksums
}
