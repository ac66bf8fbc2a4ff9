package fsm

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A lease lasts while its client renews it. It is a lock on a path, a session (which holds the pins and the file
// locks of a client), a delegation, a copy of a tree that is under way (namespace_copy.go), or a plain copy
// (content_compact.go). Its token names it in later commands. The leader watches the time, and proposes ExpireLease.

// TakeLease takes a lock or, without a Path, opens a session. Result.ID is the token.
type TakeLease struct {
	lease.Lock
	Seconds int // how long the lease lasts without a renewal
}

func (c *TakeLease) code(x *codec.Coder) {
	x.SomePath(&c.Path)
	codec.Text(x, &c.Owner, lease.MaxOwner)
	x.Bool(&c.Deep)
	x.Bool(&c.Shared)
	x.Small(&c.Seconds)
}

func (c *TakeLease) permit(v View) error { return v.authorizeLease(c.Path) }

func (c *TakeLease) apply(tx *transaction) (Result, error) {
	l := &lease.Lease{Key: tx.acting.Key(), Seconds: c.Seconds, Lock: c.Lock}
	if err := tx.leases.Admit(l, tx.tenant); err != nil {
		return Result{}, err
	}
	l.Token = tx.tree.NewID()
	tx.leases.Set(l.Token, l)
	return Result{ID: l.Token}, nil
}

// RenewLease restarts the time of a lease.
type RenewLease struct{ Token uint64 }

func (c *RenewLease) code(x *codec.Coder) { x.Uint(&c.Token) }

func (c *RenewLease) permit(v View) error { return v.authorizeRenewal(c.Token) }

func (c *RenewLease) apply(tx *transaction) (Result, error) {
	return Result{}, tx.renewLease(c.Token, nil)
}

// renewLease counts a renewal of a lease. Unless change is nil, it applies change to the lease in the same step; if
// change fails, the lease stays as it was.
func (tx *transaction) renewLease(token uint64, change func(*lease.Lease) error) error {
	old, ok := tx.leases.Get(token)
	if !ok || old.IsDelegation() { // renewals of a delegation go to the leader alone, and not through the log
		return lease.Gone(token)
	}
	l := *old
	l.Silent = false // it is no longer past its time
	l.Renewals++
	if change != nil {
		if err := change(&l); err != nil {
			return err
		}
	}
	tx.leases.Set(token, &l)
	return nil
}

// EndLease ends a lease: it releases a lock, closes a session, returns a delegation, or discards a copy that it
// stands for.
type EndLease struct{ Token uint64 }

func (c *EndLease) code(x *codec.Coder) { x.Uint(&c.Token) }

func (c *EndLease) permit(v View) error { return v.ownLease(c.Token) }

func (c *EndLease) apply(tx *transaction) (Result, error) {
	if !tx.endLease(c.Token) {
		return Result{}, lease.Gone(c.Token)
	}
	return Result{}, nil
}

// endLease deletes a lease with all that it holds, and tells whether there was one.
func (tx *transaction) endLease(token uint64) bool {
	tx.tree.EndCopy(token) // discards the copy, if the lease stands for one
	l, ok := tx.leases.Delete(token)
	if ok && l.IsDelegation() {
		tx.unindexDelegation(token)
	}
	for _, p := range orZero(l).Pins { // those of the command Pin
		tx.tree.Unpin(p.Inode)
	}
	for _, inode := range tx.open.PinnedBy(token) { // the open files of a mount
		tx.finishAbandonedSave(l, inode)
		tx.unpin(token, inode)
	}
	return ok
}

// ExpireLease ends a lease whose time has run out, unless it was renewed since the leader looked. With File, the
// lease is a session, which stays and loses only single files (mount_unresponsive.go).
type ExpireLease struct {
	Token, Renewals uint64 // Renewals is the count that the leader saw
	// File is nil to end the lease. A pointer to an inode takes that file and its locks from the session. A pointer
	// to 0 marks the session as silent: past its time, so that it loses a file once others edit it.
	File *uint64 // from level 10 on
}

func (c *ExpireLease) code(x *codec.Coder) {
	x.Uint(&c.Token)
	x.Uint(&c.Renewals)
	codeInodeTail(x, &c.File)
}

func (c *ExpireLease) tailLevel() uint64 { return levelOfInodeTail(c.File) }

func (c *ExpireLease) apply(tx *transaction) (Result, error) {
	switch l, ok := tx.leases.Get(c.Token); {
	case !ok || l.Renewals != c.Renewals: // ended or renewed meanwhile: nothing to do
	case c.File != nil && tx.level >= dfs.Level012 && *c.File == 0:
		tx.silence(l)
	case c.File != nil && tx.level >= dfs.Level012:
		tx.revokeFile(c.Token, *c.File)
	case c.File != nil: // below level 13, only the locks on the file are revoked
		tx.open.Revoke(c.Token, *c.File)
		tx.unlocked = true
	case l.Delegation.Write && tx.level >= dfs.ReplayLevel: // the lease stays, so that the mount can still store its queue
		tx.revoke(l)
	default:
		tx.rememberLocks(c.Token) // for ReclaimLocks
		tx.endLease(c.Token)
	}
	return Result{}, nil
}

// Pin keeps a file, also when it is deleted or replaced, until an Unpin or the end of the
// session. Pins of one file add up.
type Pin struct {
	Session uint64
	Path    dfs.Path
}

func (c *Pin) code(x *codec.Coder) {
	x.Uint(&c.Session)
	x.Path(&c.Path)
}

func (c *Pin) permit(v View) error {
	return cmp.Or(v.authorizeRenewal(c.Session), v.Authorize(dfs.RightRead, c.Path))
}

func (c *Pin) apply(tx *transaction) (Result, error) {
	file, err := tx.tree.File(c.Path)
	if err != nil {
		return Result{}, err
	}
	err = tx.renewLease(c.Session, func(l *lease.Lease) error {
		if err := tx.leases.AdmitPin(l, tx.tenant); err != nil {
			return err
		}
		l.Pins = append(slices.Clip(l.Pins), lease.Pin{Inode: file.ID, Path: c.Path})
		tx.tree.Pin(file)
		return nil
	})
	return Result{ID: file.ID}, err
}

// Unpin undoes one Pin.
type Unpin struct{ Session, Inode uint64 }

func (c *Unpin) code(x *codec.Coder) {
	x.Uint(&c.Session)
	x.Uint(&c.Inode)
}

func (c *Unpin) permit(v View) error { return v.authorizeRenewal(c.Session) }

func (c *Unpin) apply(tx *transaction) (Result, error) {
	return Result{}, tx.renewLease(c.Session, func(l *lease.Lease) error {
		i := l.PinOf(c.Inode)
		if i < 0 {
			return dfs.Errorf(dfs.NotFound, "session %d has not pinned inode %d", c.Session, c.Inode)
		}
		l.Pins = slices.Concat(l.Pins[:i], l.Pins[i+1:])
		tx.tree.Unpin(c.Inode)
		return nil
	})
}

// tenant returns the key against whose limits a key's leases count: the key that has made it, or else the key itself.
func (s *tables) tenant(id dfs.KeyID) dfs.KeyID {
	return cmp.Or(orZero(s.keys.Get(id)).Maker, id)
}

// endLeasesOfRemovedKeys ends the leases whose key no longer exists, because nobody could release them any more.
func (tx *transaction) endLeasesOfRemovedKeys() {
	for _, l := range tx.leases.Values() {
		if l.Key != "" && tx.keys.Get(l.Key) == nil {
			tx.endLease(l.Token)
		}
	}
}

// pinnedHere tells whether a pin was made at the very path of a change. blindPins leaves such a pin alone, because
// every read through the pin is authorized against that path anyway. That is also more exact than asking whether the
// session's key may read there: a workload's credential can have other rights than its key.
func (tx *transaction) pinnedHere(pinned, changed dfs.Path) bool {
	return tx.level >= dfs.WorkloadsLevel && pinned == changed
}

// blindPins is called when a file changes at a path. A session that has pinned the file at another path, and may
// not read it at this one, must not see the change once the file is deleted. So blindPins clears the path of such
// a pin, by which reads of a deleted file are authorized.
func (tx *transaction) blindPins(inode uint64, path dfs.Path) {
	if tx.tree.Pinned(inode) == nil {
		return
	}
	for _, p := range tx.open.PinsOf(inode) { // the open files of mounts
		if l, _ := tx.leases.Get(p.Session); !tx.pinnedHere(p.Path, path) && !tx.mayRead(l, path) {
			p.Path = dfs.Path{}
			tx.open.SetPin(p)
		}
	}
	for _, l := range tx.leases.Values() { // the pins of the command Pin, which are stored in their leases
		if l.PinOf(inode) < 0 || tx.mayRead(l, path) {
			continue
		}
		blind := *l
		blind.Pins = slices.Clone(l.Pins)
		for i, p := range l.Pins {
			if p.Inode == inode && !tx.pinnedHere(p.Path, path) {
				blind.Pins[i].Path = dfs.Path{}
			}
		}
		tx.leases.Set(l.Token, &blind)
	}
}
