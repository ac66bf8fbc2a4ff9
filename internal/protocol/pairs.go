package protocol

import "github.com/dfs-go/dfs-go/internal/dfs"

// A pair is two shards of one stripe that a DataNode keeps; each is the partner of the other. The
// leader knows no disks. It names the partners, and the DataNode keeps them on different disks.

// PairReport is what a heartbeat says about pairs.
type PairReport struct {
	// Slots is how many shards of one stripe the node can keep apart: 2 if two disks serve large chunks, and else 1.
	Slots int `json:"slots,omitempty"`
	// PairSpace is how many bytes of pairs fit; see capacity.PairSpace.
	PairSpace int64 `json:"pair_room,omitempty"`
	// PairsChecked says that the node has swept all its chunks since it started, since its disks last
	// changed, and since it heard HeartbeatReply.Pairs. Until then SharedPairs may be too low.
	PairsChecked bool `json:"pairs_checked,omitempty"`
	// SharedPairs counts the pairs that are known to be on one disk now. Shared has one chunk of each,
	// up to MaxSharedPairs. Every heartbeat repeats both.
	SharedPairs int64         `json:"shared_pairs,omitempty"`
	Shared      []dfs.ChunkID `json:"shared,omitempty" dfs:"max=1024"`
}

// MaxSharedPairs bounds PairReport.Shared.
const MaxSharedPairs = 1024

// HeaderPartner, with PUT of a parity chunk, is the ID of its partner. It lets the DataNode choose
// another disk at once, and not move the chunk later.
const HeaderPartner = "X-Dfs-Partner"

// MaxSiblingChunks bounds SiblingsRequest.Chunks.
const MaxSiblingChunks = 4096

// SiblingsRequest is the body of POST /stripes/siblings, by which a DataNode asks about chunks that it holds.
type SiblingsRequest struct {
	ID     dfs.NodeID    `json:"id" dfs:"required"`
	Chunks []dfs.ChunkID `json:"chunks" dfs:"required,max=4096"`
}

// SiblingsReply lists those of the asked chunks that are in a stripe with at least two parity shards.
// It comes from up-to-date state.
type SiblingsReply struct {
	Chunks []Siblings `json:"chunks" dfs:"max=4096"`
}

// Siblings is the other shards of a chunk's stripe.
type Siblings struct {
	Chunk dfs.ChunkID `json:"chunk"`
	// Others is all other shards of the stripe, and the parity of a stripe that is replacing it. The leader does not
	// pick out the shards on this DataNode, because its view of what the DataNode holds lags behind.
	Others []dfs.ChunkID `json:"others" dfs:"max=16"`
	// Needed says that the stripe relies on different disks: no move may take the chunk to a disk with
	// one of Others. Without it such a disk is only the last choice.
	Needed bool `json:"needed,omitempty"`
	// Partner, if not 0, is the one of Others that makes a pair with the chunk on this DataNode. It implies Needed.
	Partner dfs.ChunkID `json:"partner,omitempty"`
	// Undecided says that the chunk may get a partner without a command to this DataNode, when another
	// DataNode reports or receives a shard.
	Undecided bool `json:"undecided,omitempty"`
}
