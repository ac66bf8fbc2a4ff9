package cluster

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Raft assumes that no majority forgets what it has acknowledged. Machines that are rolled back to
// snapshots do. A member that was not rolled back then holds the only copy of committed entries, and
// must keep the leader from overwriting them.

// conflict is whether the group has lost entries that this member has seen committed.
type conflict struct {
	dir   string
	found atomic.Bool
}

func (c *conflict) load(dir string) error {
	c.dir = dir
	found, err := HoldsConflict(dir)
	c.found.Store(found)
	return err
}

// HoldsConflict tells whether the member of a Config.Dir has committed entries that its group has lost.
func HoldsConflict(dir string) (bool, error) {
	_, err := os.Lstat(filepath.Join(dir, raftdir.ConflictFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, dfs.Errorf(dfs.Internal, "cannot use %s: %w", dir, err)
	}
	return err == nil, nil
}

// Preserve has this member refuse all Raft messages from now on, also after a restart. It is for
// when a leader Lacks the committed entry of a Position. Salvage leaves out what that leader has appended
// since. The reason is stored for people to read.
func (c *conflict) Preserve(own Position, reason string) error {
	c.found.Store(true)
	return raftdir.WriteConflict(c.dir, own.LastIndex, reason)
}

// Preserved tells whether Preserve was ever called for this log.
func (c *conflict) Preserved() bool { return c.found.Load() }

// provenCommitted returns the last entry that is known to be committed. Raft forgets that at a restart,
// but what a snapshot holds was committed, and so was what leaders have noted of the members' progress.
func (g *Group) provenCommitted() (index uint64) {
	r := g.running.Load()
	if r == nil {
		return 0
	}
	for _, server := range g.servers() {
		known, _ := g.cfg.Known(dfs.NodeID(server.ID))
		index = max(index, known.Index)
	}
	return min(max(index, r.AppliedIndex(), r.CommitIndex()), r.LastIndex())
}

// EntryID tells a log entry from any other. Index and term do not suffice: members that were rolled
// back elect a leader for a term that has had one before.
type EntryID struct {
	Index, Term uint64
	Checksum    uint32 // 0 if it is not known, as for the last entry of a snapshot
}

func (g *Group) entryID(index uint64) (_ EntryID, ok bool) {
	var entry raft.Log
	if err := g.dir.Log.GetLog(index, &entry); err != nil {
		return EntryID{}, false
	}
	id := EntryID{Index: index, Term: entry.Term}
	switch {
	case entry.Type == raft.LogCommand:
		id.Checksum = crc32.ChecksumIEEE(entry.Data)
	case !entry.AppendedAt.IsZero():
		// Each term begins with entries that have no data. The leader's time is replicated with them.
		id.Checksum = crc32.ChecksumIEEE(binary.BigEndian.AppendUint64(nil, uint64(entry.AppendedAt.UnixNano())))
	}
	return id, true
}

// LastCommitted returns the last entry of this member's log that is known to be committed; the
// zero value for none.
func (g *Group) LastCommitted() EntryID {
	id, _ := g.entryID(g.provenCommitted())
	return id
}

// Position is how far a member's log has come at one moment.
type Position struct {
	Committed EntryID // as LastCommitted returns it
	LastIndex uint64  // the entries after Committed may have been acknowledged, too
}

// Position returns the present one.
func (g *Group) Position() Position {
	last := g.askRaft((*raft.Raft).LastIndex)() // first, so that it is never of a later leader than the entry
	committed := g.LastCommitted()
	return Position{committed, max(last, committed.Index)}
}

// Lacks tells whether this member's log ends before an entry, or has another in its place. Of an
// entry that a snapshot has replaced it cannot tell.
func (g *Group) Lacks(wanted EntryID) bool {
	own, ok := g.entryID(wanted.Index)
	if !ok {
		return wanted.Index > g.raft.LastIndex()
	}
	otherContent := own.Checksum != 0 && wanted.Checksum != 0 && own.Checksum != wanted.Checksum
	return own.Term != wanted.Term || otherContent
}
