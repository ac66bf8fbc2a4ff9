package cluster

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
)

// Raft assumes that no majority forgets what it has acknowledged. But a majority does forget if its machines are
// rolled back to disk snapshots. A member that was not rolled back then holds the only copy of committed entries, and
// must keep the leader from overwriting them.

// conflictFile marks the directory of such a member. It lies beside the log, and goes with it.
const conflictFile = "conflict"

// conflict records, in memory and by a file, that the group has lost entries that this member has seen committed.
type conflict struct {
	file  string
	found atomic.Bool
}

func (c *conflict) load(dir string) error {
	c.file = filepath.Join(dir, conflictFile)
	found, err := HoldsConflict(dir)
	c.found.Store(found)
	return err
}

// HoldsConflict tells whether the member of a Config.Dir has committed entries that its group has lost.
func HoldsConflict(dir string) (bool, error) {
	_, err := os.Lstat(filepath.Join(dir, conflictFile))
	switch {
	case err == nil:
		return true, nil
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	}
	return false, dfs.Errorf(dfs.Internal, "cannot use %s: %w", dir, err)
}

// Preserve protects this member's log: the member refuses all Raft messages from now on, also after a restart. Call it
// when Group.Lacks on the leader is true for this member's LastCommitted. The reason is stored for people to read.
func (c *conflict) Preserve(reason string) error {
	c.found.Store(true)
	return durable.Replace(c.file, []byte(reason+"\n"))
}

// Preserved tells whether Preserve was ever called for this log.
func (c *conflict) Preserved() bool { return c.found.Load() }

// provenCommitted returns the index of the last entry that is known to be committed. Raft forgets its commit index
// at a restart, so two more sources count: the applied index, which includes the snapshot, and the members'
// progress that leaders have recorded in the state.
func (g *Group) provenCommitted() (index uint64) {
	r := g.running.Load()
	if r == nil {
		return 0
	}
	for _, server := range g.servers() {
		known, _ := g.cfg.Known(dfs.NodeID(server.ID))
		index = max(index, known.Index)
	}
	index = max(index, r.AppliedIndex(), r.CommitIndex())
	return min(index, r.LastIndex()) // other members may be ahead of this log
}

// EntryID tells a log entry from any other. Index and term do not suffice: members that were rolled
// back elect a leader for a term that has had one before.
type EntryID struct {
	Index, Term uint64
	Checksum    uint32 // see wire.Checksum
}

func (g *Group) entryID(index uint64) (_ EntryID, ok bool) {
	var entry raft.Log
	if err := g.dir.Log.GetLog(index, &entry); err != nil {
		return EntryID{}, false
	}
	return EntryID{Index: index, Term: entry.Term, Checksum: wire.Checksum(&entry)}, true
}

// checksum returns the checksum of an entry; 0 if the log has none with that index and term.
func (g *Group) checksum(index, term uint64) uint32 {
	if id, _ := g.entryID(index); id.Term == term {
		return id.Checksum
	}
	return 0
}

// LastCommitted returns the last entry of this member's log that is known to be committed; the
// zero value for none.
func (g *Group) LastCommitted() EntryID {
	id, _ := g.entryID(g.provenCommitted())
	return id
}

// Lacks tells whether this member's log ends before the wanted entry, or has another in its place. It
// returns false if a snapshot has replaced that index, because nothing is left to compare.
func (g *Group) Lacks(wanted EntryID) bool {
	own, ok := g.entryID(wanted.Index)
	if !ok {
		return wanted.Index > g.raft.LastIndex()
	}
	// A checksum of 0 is unknown.
	otherContent := own.Checksum != 0 && wanted.Checksum != 0 && own.Checksum != wanted.Checksum
	return own.Term != wanted.Term || otherContent
}
