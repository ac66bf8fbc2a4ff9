package protocol

import "github.com/dfs-go/dfs-go/internal/dfs"

// Reduction is what the storage policy asks of an upload.
type Reduction struct {
	Dir      string `json:"dir"` // the nearest directory with a setting for either
	Compress bool   `json:"compress,omitempty"`
	Dedup    bool   `json:"dedup,omitempty"`
}

// Form is what a client has made of a chunk that it commits.
type Form string

// A chunk without a Form is plain, and its client has not looked at the storage policy.
const (
	FormPlain      Form = "plain" // it did not compress
	FormCompressed Form = "zstd"
	FormClaimed    Form = "claimed" // POST /uploads/{id}/claim has returned it
)

// ExamineRequest is the body of POST /uploads/{id}/examine: a chunk that has just been stored.
// The response is its dfs.Content as the DataNodes have computed it.
type ExamineRequest struct {
	Chunk CommittedChunk `json:"chunk" dfs:"required"`
}

// ClaimRequest is the body of POST /uploads/{id}/claim.
type ClaimRequest struct {
	Digest dfs.SHA256 `json:"sha256" dfs:"required"`
}

// ClaimReply has a chunk with that content, which the upload now holds; or none.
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
	Stripe  *Stripe     `json:"stripe,omitempty"` // that it describes, without holders and checksums of parity
}
