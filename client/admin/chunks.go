package admin

import (
	"context"
	"net/url"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Report is the result of Fsck: the health of the chunks of all files. The counts are of chunks; a chunk with two
// problems counts in both. Healthy means that every file has all its replicas where they should be. Surplus replicas,
// orphans and draining DataNodes are no danger, and do not make Healthy false.
type Report struct {
	Healthy         bool      `json:"healthy"`
	Files           int64     `json:"files"`
	Chunks          int64     `json:"chunks"`
	UnderReplicated int64     `json:"under_replicated"`
	OverReplicated  int64     `json:"over_replicated"`
	Missing         int64     `json:"missing"`              // no live replica: cannot be read now
	Corrupt         int64     `json:"corrupt"`              // a replica was found damaged and is not replaced yet
	Misplaced       int64     `json:"misplaced"`            // enough replicas, on fewer racks than there could be
	Draining        int64     `json:"draining"`             // enough replicas, but too few of them on DataNodes in service
	Orphaned        int64     `json:"orphaned"`             // replicas on DataNodes that belong to no file or upload
	KeptAside       int64     `json:"kept_aside"`           // chunks that a restore or a recovery has left behind; see Kept
	Repairing       int64     `json:"repairing"`            // copies that have been commanded and not yet reported
	Problems        []Problem `json:"problems"`             // the worst first, at most 1000
	Truncated       bool      `json:"truncated,omitempty"`  // there are more problems than Problems lists
	Open            bool      `json:"open,omitempty"`       // everybody on the network may do everything
	Miscounted      int64     `json:"miscounted,omitempty"` // chunks whose references differ from a count from scratch: a bug
	// Margin is how many more DataNodes may be lost, in the worst case, with every chunk still readable. It is -1 if a
	// chunk is unreadable already, and nil if there are no chunks.
	Margin *int `json:"margin"`
	// DiskMargin is Margin counted in disks. It is nil unless the setting shards-per-server is or was 2.
	DiskMargin *int `json:"disk_margin,omitempty"`
	// With shards-per-server 2, a DataNode may hold a pair of shards of one stripe, which belong on two disks.
	// SharedPairs counts the pairs that are on one disk. PairsUnchecked lists the DataNodes that have not looked for
	// such pairs since their start or a change of disks. Either makes Healthy false.
	SharedPairs    int64    `json:"shared_pairs,omitempty"`
	PairsUnchecked []string `json:"pairs_unchecked,omitempty"`
	// Unreported is the DataNodes that have not confirmed what they hold since a restore or a
	// recovery. While there are any, the counts may be too low and Healthy is false.
	Unreported []string `json:"unreported,omitempty"`
	// DamagedSnapshots are the snapshots that have a file with a missing chunk, as "DIR/.snapshot/NAME".
	// DamagedVersions are the noncurrent object versions with a missing chunk, as "(version ID) PATH". MoreDamaged
	// says that one of the two lists is cut short.
	DamagedSnapshots []string `json:"damaged_snapshots,omitempty"`
	DamagedVersions  []string `json:"damaged_versions,omitempty"`
	MoreDamaged      bool     `json:"more_damaged,omitempty"`
}

// Kinds of problems, the worst first.
const (
	ProblemMissing         = "missing"
	ProblemUnderReplicated = "under_replicated"
	ProblemMisplaced       = "misplaced"
	ProblemDraining        = "draining" // enough replicas, but some on DataNodes that are being emptied
	ProblemOverReplicated  = "over_replicated"
)

// Problem is one chunk that is not as it should be.
type Problem struct {
	Kind   string   `json:"kind"`
	Chunk  string   `json:"chunk"`
	Files  []string `json:"files"`           // paths that use it
	Wanted int      `json:"wanted"`          // replicas
	Live   []string `json:"live"`            // DataNodes that hold it and answer
	Lost   []string `json:"lost"`            // DataNodes that hold it and are down
	Action string   `json:"action"`          // what is being done about it, as a sentence
	Stuck  bool     `json:"stuck,omitempty"` // it needs another replica, and no DataNode can take one
}

// Kept is a page of the chunks that are kept aside: they belong to a history of the cluster that a restore or a
// recovery has abandoned. DataNodes keep them until DropKept.
type Kept struct {
	Total     int64       `json:"total"`
	Droppable int64       `json:"droppable"` // how many of them can be let go
	Chunks    []KeptChunk `json:"chunks"`    // by ID
	Cursor    string      `json:"cursor"`    // of the next page; "" when this is the last
}

// KeptChunk is a chunk that is kept aside, with the DataNodes that hold it.
type KeptChunk struct {
	Chunk string   `json:"chunk"`
	Nodes []string `json:"nodes"`
}

// Fsck returns how the chunks of all files are doing, and what is being done
// about those that are not as they should be.
func (c *Client) Fsck(ctx context.Context) (Report, error) { return c.FsckAs(ctx, Current) }

// FsckAs is Fsck with a choice between the leader's view and a possibly stale one.
func (c *Client) FsckAs(ctx context.Context, fresh Freshness) (Report, error) {
	var report Report
	err := c.call(ctx, protocol.Fsck, leader.Request{Query: fresh.query(), Out: &report})
	return report, err
}

// Kept returns a page of the chunks that are kept aside. cursor is the Cursor of the previous page, or "" for the
// first page.
func (c *Client) Kept(ctx context.Context, cursor string) (Kept, error) {
	var page Kept
	err := c.call(ctx, protocol.ListKept, leader.Request{Query: url.Values{protocol.QueryCursor: {cursor}}, Out: &page})
	return page, err
}

// DropKept lets the DataNodes delete the chunks that are kept aside, and returns how many it has released. As a
// confirmation, the parameter lose must be the number of those chunks.
func (c *Client) DropKept(ctx context.Context, lose int64) (int64, error) {
	var reply protocol.DropKeptReply
	err := c.call(ctx, protocol.DropKept, leader.Request{Body: protocol.DropKeptRequest{Lose: lose}, Out: &reply})
	return reply.Dropped, err
}

// ReleaseGarbage deletes the chunks of deleted and replaced files that the cluster has held back so far, and
// returns the bytes of their replicas. Earlier namespace backups then lack those files.
func (c *Client) ReleaseGarbage(ctx context.Context) (int64, error) {
	var reply protocol.ReleaseGarbageReply
	err := c.call(ctx, protocol.ReleaseGarbage, leader.Request{Out: &reply})
	return reply.Bytes, err
}
