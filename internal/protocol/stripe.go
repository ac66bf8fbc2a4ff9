package protocol

import "github.com/dfs-go/dfs-go/internal/dfs"

// Kinds of commands that are about a stripe. Each has Command.Stripe.
const (
	CommandEncode      = "encode"      // compute the parity chunks, and store each on its holder
	CommandAudit       = "audit"       // read all shards, and prove the parity by decoding
	CommandReconstruct = "reconstruct" // get the shard Chunk, from a holder or by decoding, and keep it
	CommandTrimShards  = "trim_shards" // give up the replicas of Chunks, if the holder of every shard confirms its own
)

// MaxStripeCommands is how many commands to encode or to audit a DataNode keeps at a time.
const MaxStripeCommands = 256

// HeaderStored, "1" with GET of a chunk, asks for a stored replica: nothing is reconstructed.
const HeaderStored = "X-Dfs-Stored"

// HeaderSalvage, with GET of a range of at most MaxSalvageRange bytes, asks for whatever is left of a
// chunk, also in quarantine. Its value is the chunk's checksum. The bytes may be wrong, and
// HeaderBlocks is missing if the block checksums are lost.
const HeaderSalvage = "X-Dfs-Salvage"

// MaxSalvageRange bounds a request with HeaderSalvage.
const MaxSalvageRange = 1 << 20

// Stripe is the shards of a stripe: Data data chunks, and then the parity chunks.
type Stripe struct {
	Data   int     `json:"data"`
	Shards []Shard `json:"shards" dfs:"max=11"`
}

// Shard is a chunk of a stripe as the namespace knows it. The checksum of a parity chunk is not
// known before the audit.
type Shard struct {
	ChunkInfo
	Holders []Target `json:"holders,omitempty"`
	// Partner, in a command, is the other shard that the DataNode which keeps this shard is to hold; see pairs.go.
	// It may not be there yet. In a command to reconstruct, it may be parity of the stripe that replaces this one.
	Partner dfs.ChunkID `json:"partner,omitempty"`
}

// MaxShardHolders bounds Shard.Holders.
const MaxShardHolders = 3

// ID returns the ID of the stripe, which is the ID of its first parity chunk.
func (s *Stripe) ID() dfs.ChunkID { return s.Shards[s.Data].ID }

// StripeRequest is the body of POST /stripes, by which a DataNode that holds parity asks for the stripe
// of a chunk that a reader wants. The response is a Stripe.
type StripeRequest struct {
	ID      dfs.NodeID  `json:"id" dfs:"required"`
	Chunk   dfs.ChunkID `json:"chunk" dfs:"required"`
	Voucher string      `json:"voucher,omitempty"` // from the reader's access token: proves that it may read Chunk
}
