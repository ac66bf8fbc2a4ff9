package client

import (
	"context"
	"slices"

	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// A storage policy says how the files below a directory are stored: as replicas or erasure-coded, compressed,
// deduplicated. A code like 4+2 stores a stripe of four data shards and two parity shards. The cluster setting
// shards-per-server 2 lets a DataNode hold two shards of a stripe, a pair, on different disks.

// Names of the settings of a storage policy.
const (
	// SettingRedundancy is a number of replicas, like "3", or an erasure code, like "4+2". The number of parity
	// shards is guaranteed; the number of data shards shrinks to fit the cluster.
	SettingRedundancy = "redundancy"
	// SettingEncodeAfter is for how long a file must be unchanged before it is coded, like "24h".
	SettingEncodeAfter = "encode-after"
	// SettingCompression is "zstd" or "off". It holds for what is written afterwards.
	SettingCompression = "compression"
	// SettingDedup is "on" or "off". Files that are written afterwards share equal chunks with those
	// below the same directory.
	SettingDedup = "dedup"
)

// Policy is how the files at and below a path are to be stored, and how they are. Sizes are bytes,
// and chunks that files share count once.
type Policy struct {
	Path     string          `json:"path"`
	Settings []PolicySetting `json:"settings"`

	InUse       string  `json:"in_use"`      // the redundancy as it fits this cluster
	Cost        float64 `json:"cost"`        // of InUse: bytes on disk per byte of a large file
	Replication int     `json:"replication"` // of files, which survive the loss of Replication-1 DataNodes
	DataNodes   int     `json:"datanodes"`   // how many DataNodes InUse was fitted to
	Spare       int     `json:"spare"`       // of those, how many more there are than InUse needs

	Bytes   int64           `json:"bytes"`        // for one replica
	Coded   int64           `json:"coded_bytes"`  // of Bytes, those that are erasure-coded
	Stored  int64           `json:"stored_bytes"` // on disks, with replicas and parity
	Waiting []PolicyWaiting `json:"waiting"`

	// How much larger Bytes would be without compression, and without deduplication.
	SavedByCompression int64 `json:"saved_by_compression"`
	SavedByDedup       int64 `json:"saved_by_dedup"`
	// NoMatches says that dedup is on, but finds no equal chunks for the caller, who may not read the whole directory.
	NoMatches bool `json:"no_matches,omitempty"`

	// Margin is how many more DataNodes the least protected file can lose now: -1 when one is
	// unreadable, and nil without data.
	Margin *int `json:"margin,omitempty"`
	// DiskMargin is Margin in disks. It is nil unless the cluster has or had shards-per-server 2.
	DiskMargin *int `json:"disk_margin,omitempty"`

	// Pairs says that InUse puts two shards of a stripe on some DataNodes. Files then survive the loss of
	// Replication-1 disks, but of only ServerLosses DataNodes.
	Pairs        bool `json:"pairs,omitempty"`
	ServerLosses int  `json:"server_losses,omitempty"`
	// PairBytes is how many of Bytes are coded in pairs with shards-per-server 2, or would be.
	PairBytes int64 `json:"pair_bytes,omitempty"`
	// Choices compares redundancies, for three to five DataNodes of which some have several disks.
	Choices []PolicyChoice `json:"choices,omitempty"`
}

// PolicyChoice is a redundancy that fits the cluster.
type PolicyChoice struct {
	Redundancy string  `json:"redundancy"`
	Pairs      bool    `json:"pairs,omitempty"` // it needs shards-per-server 2
	Cost       float64 `json:"cost"`            // bytes on disk per byte of a large file
	// Files survive the loss of so many DataNodes, or of so many disks.
	ServerLosses int `json:"server_losses"`
	DiskLosses   int `json:"disk_losses"`
}

// PolicySetting is one setting as it holds at a path.
type PolicySetting struct {
	Name    string `json:"name"`
	Value   string `json:"value"`
	Source  string `json:"source,omitempty"`  // the directory that has it, unless that is above the key's root
	Default bool   `json:"default,omitempty"` // no directory sets it
}

// PolicyWaiting counts the bytes that, for one cause, are not yet stored as their policy demands.
type PolicyWaiting struct {
	Cause  string `json:"cause"`
	State  string `json:"state"`
	Bytes  int64  `json:"bytes"`
	Reason string `json:"reason"` // a sentence
}

// States of a PolicyWaiting.
const (
	PolicyConverting = "converting" // the cluster works on it
	PolicyNotDue     = "not_due"    // it needs no work now
	PolicyBlocked    = "blocked"    // somebody has to act
)

// Has tells whether any bytes wait in a state.
func (p Policy) Has(state string) bool {
	return slices.ContainsFunc(p.Waiting, func(w PolicyWaiting) bool { return w.State == state })
}

// Policy returns the storage policy at a path. The leader looks at all files for it.
func (c *Client) Policy(ctx context.Context, name string) (Policy, error) {
	var policy Policy
	err := c.about(ctx, protocol.GetPolicy, name, namenodes.FollowLast, &policy, nil)
	return policy, err
}

// PolicyChange changes some settings of a directory.
type PolicyChange struct {
	Set         map[string]string // values by the names of their settings; the others stay
	Inherit     bool              // remove all its settings first
	AllowWeaker bool              // lower the replication of files that have a higher one
}

// SetPolicy changes the storage policy of a directory. When the redundancy is set or inherited, it
// then gives the files below their replication, except in directories with a redundancy of their own.
// A replication that a user has chosen for a file stays.
// Call it again after an interruption. Errors: ErrConflict when files would be weakened, and
// ErrInvalid or ErrNoSpace when the cluster cannot keep the policy.
func (c *Client) SetPolicy(ctx context.Context, dir string, change PolicyChange) (Policy, error) {
	policy, progress, err := c.postPolicy(ctx, dir, change)
	for err == nil && progress.More {
		policy, progress, err = c.postPolicy(ctx, dir, change)
	}
	return policy, err
}

// postPolicy sends the change once. The NameNode updates a part of the files, and sets More if some are left.
func (c *Client) postPolicy(ctx context.Context, dir string, change PolicyChange) (Policy, protocol.PolicyProgress, error) {
	var reply struct {
		Policy
		protocol.PolicyProgress
	}
	err := c.post(ctx, protocol.SetPolicy, dir, namenodes.FollowLast, &reply, func(path string) any {
		return protocol.PolicyRequest{Path: path, Set: change.Set, Inherit: change.Inherit, AllowWeaker: change.AllowWeaker}
	})
	return reply.Policy, reply.PolicyProgress, err
}
