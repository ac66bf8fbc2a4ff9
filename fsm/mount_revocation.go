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
	// Mounts that have died leave revoked delegations behind. Beyond these counts the oldest is ended.
	// They are those of live delegations, so that an outage that revokes all of them ends none.
	maxRevoked, maxRevokedOfKey = maxDelegations, maxDelegations / 4
	// maxBackdating bounds how long before its log entry an operation may say that it happened, in milliseconds.
	maxBackdating = 60 * 60 * 1000
)

// OperationConditions is what the holder knew when it queued an Operation.
type OperationConditions struct {
	Time     int64          // that it has shown as the time of the change, in Unix milliseconds; 0 for none
	Version  uint64         // of the content of the file that is unlinked or gets attributes; 0 for any
	Previous dfs.Attributes // the earlier values of the attributes that are set; one that is missing had none
}

func (t *OperationConditions) code(x *codec.Coder) {
	x.Int(&t.Time)
	x.Uint(&t.Version)
	x.Attributes(&t.Previous)
}

// revoke is what the expiry of a write delegation does.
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

// footprintOfOperations is empty under a delegation, which has kept all others out. After a revocation,
// another mount may hold the subtree.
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

// backdate has a queued operation stamp its inodes with the time that the holder has shown for it, until restore
// is called. The time is ignored unless it lies shortly before that of the state.
func (tx *transaction) backdate(o *Operation, shown int64) (restore func()) {
	now := tx.clock
	if shown == 0 || shown < now-maxBackdating || shown > now {
		return func() {}
	}
	tx.stampInodesWith(shown)
	if o.makes() { // not for a removal: the clock also says since when chunks have been garbage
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
	if ok && l.Delegation.Revoked && (path.IsZero() || old.Version() != c.Base) {
		return changedByAnother(c.Path)
	}
	return nil
}

// timeOfWrite returns the clock that a Write stamps its file with. The first content of a file under a write
// delegation leaves the ctime as the holder has queued it: nobody else has seen the file without that content.
func (tx *transaction) timeOfWrite(c *Write, old *tree.Inode, path dfs.Path) int64 {
	l, ok := tx.leases.Get(c.Session)
	if !ok || tx.level < dfs.ReplayLevel || !l.Delegation.Write || l.Delegation.Revoked {
		return tx.clock
	}
	// It is not the first content, the file is deleted or outside the delegation, or its ctime is too old.
	if old.Size > 0 || path.IsZero() || !path.Within(l.Delegation.Dir) || old.CTime() < tx.clock-maxBackdating {
		return tx.clock
	}
	return min(old.CTime(), tx.clock)
}
