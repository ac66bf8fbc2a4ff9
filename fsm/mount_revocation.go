package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A write delegation that is revoked keeps nobody out any more, but its lease stays, with the count of applied
// operations and the reserved inode numbers. So its holder can still store its queue, exactly once, as far as
// nobody else has changed the same inodes. EndLease removes the lease.

const (
	// Mounts that have died leave revoked delegations behind. Beyond these limits, the oldest is ended. They equal
	// the limits on live delegations, so that an outage can revoke all live delegations without ending any.
	maxRevoked, maxRevokedOfKey = maxDelegations, maxDelegations / 4
	// maxBackdating bounds how long before its log entry an operation may say that it happened, in milliseconds.
	maxBackdating = 60 * 60 * 1000
)

// OperationConditions is what the holder knew when it queued an Operation.
type OperationConditions struct {
	Time     int64          // the time that the mount has shown for the change, in Unix milliseconds; 0 for none
	Version  uint64         // of the content of the file that is unlinked or gets attributes; 0 for any
	Previous dfs.Attributes // the earlier values of the attributes that are set; a missing one was unset
}

func (t *OperationConditions) code(x *codec.Coder) {
	x.Int(&t.Time)
	x.Uint(&t.Version)
	x.Attributes(&t.Previous)
}

// revoke marks an expired write delegation as revoked. If there are too many revoked ones, it ends the oldest.
func (tx *transaction) revoke(old *lease.Lease) {
	if old.Delegation.Revoked {
		return
	}
	var all, ofKey []uint64 // oldest first
	for _, l := range tx.leases.Scan {
		if !l.Delegation.Revoked {
			continue
		}
		all = append(all, l.Token)
		if l.Key == old.Key {
			ofKey = append(ofKey, l.Token)
		}
	}
	if len(ofKey) >= maxRevokedOfKey {
		tx.endLease(ofKey[0])
	} else if len(all) >= maxRevoked {
		tx.endLease(all[0])
	}
	l := *old
	l.Delegation.Revoked = true
	tx.leases.Set(l.Token, &l)
	tx.unindexDelegation(l.Token)
}

// footprintOfOperations returns the paths that queued operations change after a revocation, when another mount may
// hold the subtree. While their own delegation is live, no other can overlap it, so the footprint is empty.
func (s *tables) footprintOfOperations(c *ApplyOperations) footprint {
	var f footprint
	if l, ok := s.leases.Get(c.Delegation); ok && l.Delegation.Revoked {
		for _, o := range c.Operations {
			f.changes = append(f.changes, s.pathsOfRefs(o.At)...)
		}
	}
	return f
}

// checkUnchanged refuses an operation that would undo what another client has done since the revocation.
// For a new name it is enough that it is free, and for rmdir that the directory is empty.
func (tx *transaction) checkUnchanged(o *Operation, conditions OperationConditions) error {
	if o.makes() {
		return nil
	}
	f, err := tx.findLive(tx.acting, dfs.RightWrite, o.At)
	if err != nil {
		return err
	}
	if conditions.Version != 0 && conditions.Version != f.Version() {
		return changedByAnother(f.path)
	}
	for name, wanted := range o.Attributes.All() {
		now, _ := f.Attributes().Get(name)
		previous, _ := conditions.Previous.Get(name)
		if now != previous && now != wanted { // somebody else has set a third value
			return changedByAnother(f.path)
		}
	}
	return nil
}

func changedByAnother(path dfs.Path) error {
	return dfs.Errorf(dfs.Conflict, "another client has changed %s since the delegation of this mount was revoked", path)
}

// backdate makes a queued operation stamp its inodes with the time that the mount has shown for it, until restore
// is called. It ignores a time that is later than the state's clock, or more than maxBackdating earlier.
func (tx *transaction) backdate(o *Operation, shown int64) (restore func()) {
	now := tx.clock
	if shown == 0 || shown < now-maxBackdating || shown > now {
		return func() {}
	}
	tx.stampInodesWith(shown)
	// A new inode takes its mtime from the clock. For other operations the clock must stay, because it also dates
	// the chunks that a removal turns into garbage.
	if o.makes() {
		tx.clock = shown
	}
	return func() {
		tx.clock = now
		tx.stampInodesWith(now)
	}
}

// stampInodesWith sets the time, in Unix milliseconds, that the tree gives to the inodes that change from now on.
func (tx *transaction) stampInodesWith(clock int64) {
	moment := tree.Moment{Clock: clock, Changes: tx.invalidated}
	if tx.level >= dfs.Level012 {
		moment.Owners = tx
	}
	tx.tree.At(moment)
}

// checkLateClose validates a Write that names a delegation as its session: the commit of a file whose close(2) has
// already returned. After a revocation, the file must still be as its writer left it. The path is zero for a
// deleted file.
func (tx *transaction) checkLateClose(c *Write, old *tree.Inode, path dfs.Path) error {
	l, ok := tx.leases.Get(c.Session)
	revoked := ok && l.Delegation.Revoked
	if revoked && (path.IsZero() || old.Version() != c.Base) {
		return changedByAnother(c.Path)
	}
	return nil
}

// timeOfWrite returns the time that a Write stamps its file with, which is normally the state's clock. The exception
// is the first content of a file under a write delegation. That file keeps the ctime of its queued creation, since
// nobody else has seen it empty.
func (tx *transaction) timeOfWrite(c *Write, old *tree.Inode, path dfs.Path) int64 {
	l, ok := tx.leases.Get(c.Session)
	underWriteDelegation := ok && l.Delegation.Write && !l.Delegation.Revoked
	if !underWriteDelegation || tx.level < dfs.ReplayLevel {
		return tx.clock
	}
	inSubtree := !path.IsZero() && path.Within(l.Delegation.Dir) // the path is zero for a deleted file
	if old.Size > 0 || !inSubtree || old.CTime() < tx.clock-maxBackdating {
		return tx.clock
	}
	return min(old.CTime(), tx.clock)
}
