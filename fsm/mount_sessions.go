package fsm

import (
	"cmp"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/internal/openfiles"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file has the open files and the file locks of mounts. A mount's session pins each file that it has open, and
// may hold locks of fcntl(2) and flock(2) on it. Both are in the table tx.open.

// ownSession refuses a token that is no session of the caller.
func (tx *transaction) ownSession(session uint64) error {
	if l, ok := tx.leases.Get(session); !ok || l.Key != tx.acting.Key() || !l.IsSession() {
		return lease.Gone(session)
	}
	return nil
}

// admitOpen refuses a session that is not the caller's, or that has no room for so many more pins and locks.
func (tx *transaction) admitOpen(session uint64, more int) error {
	if err := tx.ownSession(session); err != nil || more <= 0 {
		return err
	}
	total := tx.open.Len() + more
	ofKey := 0 // counted only if the total is high enough for the limit of a key to matter
	if tenant := tx.tenant(tx.acting.Key()); tenant != "" && total > openfiles.MaxOfKey {
		for _, l := range tx.leases.Scan {
			if tx.tenant(l.Key) == tenant {
				ofKey += tx.open.Count(l.Token)
			}
		}
	}
	ofSession := tx.open.Count(session)
	if ofSession+more > openfiles.MaxOfSession || ofKey+more > openfiles.MaxOfKey || total > openfiles.Max {
		return dfs.Errorf(dfs.TooLarge, "a session can have %d open files and locks, a key %d, and all together %d; close some", openfiles.MaxOfSession, openfiles.MaxOfKey, openfiles.Max)
	}
	return nil
}

// pin records that a session has a file open at a path. A second call only changes the path.
func (tx *transaction) pin(session uint64, file *tree.Inode, path dfs.Path) {
	p, _ := tx.open.PinOf(session, file.ID)
	p.Inode, p.Session, p.Path = file.ID, session, path
	if isNew := tx.open.SetPin(p); isNew {
		tx.tree.Pin(file)
	}
}

// markPin changes a session's pin on a file, if there is one: its field Missed (see overtakePins) or Saving (see
// s3_saves.go). It does nothing below level 13.
func (tx *transaction) markPin(session, inode uint64, mark func(*openfiles.Pin)) {
	old, pinned := tx.open.PinOf(session, inode)
	if !pinned || tx.level < dfs.Level012 {
		return
	}
	p := old
	mark(&p)
	if p != old {
		tx.open.SetPin(p)
	}
}

func (tx *transaction) unpin(session, inode uint64) {
	if tx.open.Unpin(session, inode) {
		tx.tree.Unpin(inode)
		tx.unlocked = true
	}
}

// pinnedAt returns where a session of the key has opened a file; the zero Path if none has.
func (s *tables) pinnedAt(key dfs.KeyID, inode uint64) dfs.Path {
	for _, p := range s.open.PinsOf(inode) {
		if l, _ := s.leases.Get(p.Session); l.Key == key && !p.Path.IsZero() {
			return p.Path
		}
	}
	path, _ := s.leases.PinnedAt(key, inode)
	return path
}

// mayInTrash tells whether the caller may use a right on a deleted, pinned file, as far as the trash is concerned.
// A restore would bring the caller's changes to the path from which the file was deleted. So to change a file that
// is in the trash, the caller needs the right at such a path, and not only where it has opened the file.
func (v View) mayInTrash(right dfs.Right, file *tree.Inode) bool {
	if right == dfs.RightRead || v.state.level < ExtentsLevel {
		return true
	}
	trashed := false
	for _, record := range v.state.tree.Records(file) {
		if from := v.state.tree.TrashedFrom(record); !from.IsZero() {
			trashed = true
			if v.May(right, from) {
				return true
			}
		}
	}
	return !trashed
}

// checkUnlinked applies quotas to the growth of an open file that is deleted or in the trash, which no quota
// counts any more. The whole file must fit into the free space of the directory in which it was opened, or of the
// nearest directory above that still exists. The path is zero for such a file; any other file passes.
func (tx *transaction) checkUnlinked(old, changed *tree.Inode, path dfs.Path) error {
	grows := changed.Size > old.Size || changed.Size-changed.Holes() > old.Size-old.Holes()
	if !grows || !path.IsZero() || !tx.tree.Uncounted(old) {
		return nil
	}
	dir := cmp.Or(tx.pinnedAt(tx.acting.Key(), old.ID), dfs.Root)
	for ; ; dir = dir.Parent() { // the root is always there
		if n, err := tx.tree.Directory(dir); err == nil {
			return tx.tree.CheckSpace(tx.tree.LocationIn(n.ID, ""), changed, nil)
		}
	}
}

// viewOf returns the view of the key that holds a session.
func (tx *transaction) viewOf(l *lease.Lease) (View, error) {
	rights, err := tx.keys.RightsOf(access.Caller{Key: l.Key, Generation: orZero(tx.keys.Get(l.Key)).Generation})
	return View{Rights: rights, state: tx.acting.state}, err
}

// mayRead tells whether the key of a session may read at a path.
func (tx *transaction) mayRead(l *lease.Lease, path dfs.Path) bool {
	v, err := tx.viewOf(l)
	return err == nil && v.May(dfs.RightRead, path)
}

// findFile finds a regular file that is in no snapshot.
func (s *tables) findFile(by View, right dfs.Right, ref dfs.Ref) (found, error) {
	f, err := s.findLive(by, right, ref)
	if err != nil {
		return f, err
	}
	return f, f.CheckFile(f.path)
}

// KeepOpen renews a session, unpins some files, which ends its locks on them, and then pins others.
// A session pins a file once, however often it asks. Files that cannot be found are left out: the
// Count of the result says how many of Pin are pinned.
type KeepOpen struct {
	Session uint64
	Unpin   []uint64
	Pin     []dfs.Ref
	// Acknowledge, unless nil, is an inode whose revoked locks the session no longer relies on.
	Acknowledge *uint64
}

func (c *KeepOpen) code(x *codec.Coder) {
	x.Uint(&c.Session)
	codec.ListUpTo(x, &c.Unpin, dfs.MaxPinsPerRequest, func(inode *uint64, x *codec.Coder) { x.Uint(inode) })
	codec.ListUpTo(x, &c.Pin, dfs.MaxPinsPerRequest, codeRef)
	codeInodeTail(x, &c.Acknowledge)
}

func (c *KeepOpen) tailLevel() uint64 { return levelOfInodeTail(c.Acknowledge) }

func (c *KeepOpen) permit(v View) error { return v.authorizeRenewal(c.Session) }

func (c *KeepOpen) apply(tx *transaction) (result Result, err error) {
	if err := tx.ownSession(c.Session); err != nil {
		return Result{}, err
	}
	if err := tx.renewLease(c.Session, nil); err != nil {
		return Result{}, err
	}
	if c.Acknowledge != nil {
		tx.open.Acknowledge(c.Session, *c.Acknowledge)
	}
	for _, inode := range c.Unpin {
		tx.unpin(c.Session, inode)
	}
	for _, ref := range c.Pin {
		f, err := tx.findFile(tx.acting, dfs.RightRead, ref)
		if err != nil {
			continue
		}
		if tx.open.Pinned(c.Session, f.ID) || tx.admitOpen(c.Session, 1) == nil {
			tx.pin(c.Session, f.Inode, f.path)
			result.Count++
		}
	}
	return result, nil
}

// LockFile sets or removes a lock of fcntl(2) or flock(2), and pins the file. Errors: dfs.Locked,
// dfs.Conflict when the session is over or its locks on the file were revoked.
type LockFile struct {
	At   dfs.Ref
	Lock dfs.FileLock
}

func (c *LockFile) code(x *codec.Coder) {
	codeRef(&c.At, x)
	x.Uint(&c.Lock.Session)
	x.Uint64(&c.Lock.Owner)
	codec.Text(x, &c.Lock.Kind, len(dfs.LockExclusive))
	x.Int(&c.Lock.Start)
	x.Int(&c.Lock.End)
	x.Bool(&c.Lock.Flock)
	x.Uint32(&c.Lock.PID)
}

func (c *LockFile) permit(v View) error { return v.authorizeRenewal(c.Lock.Session) }

func rightFor(kind dfs.LockKind) dfs.Right {
	if kind == dfs.LockExclusive {
		return dfs.RightWrite
	}
	return dfs.RightRead
}

func (c *LockFile) apply(tx *transaction) (Result, error) {
	session := c.Lock.Session
	if err := cmp.Or(c.Lock.Check(), tx.ownSession(session)); err != nil {
		return Result{}, err
	}
	unlocking := c.Lock.Kind == dfs.LockNone
	inode := c.At.Inode
	var f found
	// An unlock that gives the inode skips the lookup, so that it needs no right on the file.
	if !unlocking || inode == 0 {
		var err error
		if f, err = tx.findFile(tx.acting, rightFor(c.Lock.Kind), c.At); err != nil {
			return Result{}, err
		}
		inode = f.ID
	}
	if err := tx.checkRevoked(session, inode); err != nil {
		return Result{}, err
	}
	if tx.open.Conflict(inode, &c.Lock) != nil {
		return Result{}, dfs.Errorf(dfs.Locked, "%s is locked; wait, or see who holds it with 'dfs lock ls'", f.path)
	}
	newPins := 0
	if !unlocking && !tx.open.Pinned(session, inode) {
		newPins = 1
	}
	plan := tx.open.PlanLock(inode, c.Lock)
	if plan.Total > openfiles.MaxLocksOfFile {
		return Result{}, dfs.Errorf(dfs.TooLarge, "a file can have %d locks; release some", openfiles.MaxLocksOfFile)
	}
	if err := tx.admitOpen(session, newPins+plan.Growth); err != nil {
		return Result{}, err
	}
	// Validation ends here, and the changes begin.
	if newPins > 0 {
		tx.pin(session, f.Inode, f.path)
	}
	if !unlocking { // the response to a lock brings the mount up to date, so it has missed no edit of the file
		tx.markPin(session, inode, func(p *openfiles.Pin) { p.Missed = 0 })
	}
	tx.open.Apply(plan)
	tx.open.Forfeit(inode, &c.Lock) // conflicting locks of expired sessions can no longer be reclaimed
	// Wake those who wait for a lock. Like an unlock, a shared lock may have ended an exclusive one.
	if c.Lock.Kind != dfs.LockExclusive {
		tx.unlocked = true
	}
	return Result{ID: inode}, nil
}

// rememberLocks records the locks of a session that is about to expire, for ReclaimLocks. It is not called for a
// session that is ended on purpose, which cannot reclaim anything.
func (tx *transaction) rememberLocks(session uint64) {
	if tx.level < dfs.ReclaimLevel {
		return
	}
	for _, inode := range tx.open.PinnedBy(session) {
		tx.open.Expire(session, inode, tx.tree.Pinned(inode).Version())
	}
}

// ReclaimLocks gives Session all locks that the session Expired had on a file, and pins the file. It needs the rights
// to take those locks anew, and may be repeated. No leader proposes it any more; it is only replayed from stored logs.
//
// Errors: dfs.Locked if a conflicting lock was granted since, even one that has ended, or if the file was written
// although it had been locked exclusively.
type ReclaimLocks struct {
	At               dfs.Ref
	Expired, Session uint64
}

func (c *ReclaimLocks) code(x *codec.Coder) {
	codeRef(&c.At, x)
	x.Uint(&c.Expired)
	x.Uint(&c.Session)
}

func (c *ReclaimLocks) permit(v View) error { return v.authorizeRenewal(c.Session) }

func (c *ReclaimLocks) apply(tx *transaction) (Result, error) {
	f, err := tx.findFile(tx.acting, dfs.RightRead, c.At)
	if err != nil {
		return Result{}, err
	}
	locks, version := tx.open.Expired(c.Expired, f.ID)
	if err := tx.admitOpen(c.Session, 1+len(locks)); err != nil {
		return Result{}, err
	}
	lost := len(locks) == 0 || len(tx.open.LocksOf(f.ID))+len(locks) > openfiles.MaxLocksOfFile
	for i := range locks {
		l := &locks[i]
		l.Session = c.Session
		if err := tx.acting.Authorize(rightFor(l.Kind), f.path); err != nil {
			return Result{}, err
		}
		overwritten := l.Kind == dfs.LockExclusive && version != f.Version()
		if overwritten || tx.open.Conflict(f.ID, l) != nil {
			lost = true
		}
	}
	if lost {
		return Result{}, dfs.Errorf(dfs.Locked, "the locks of session %d on %s cannot be reclaimed: somebody else may have used the file since; open and lock it again", c.Expired, f.path)
	}
	tx.pin(c.Session, f.Inode, f.path)
	for _, l := range locks {
		tx.open.Apply(tx.open.PlanLock(f.ID, l))
	}
	return Result{ID: f.ID}, nil
}

// ConflictingLock returns a lock that is in the way of wanted, or nil.
func (v View) ConflictingLock(ref dfs.Ref, wanted *dfs.FileLock) (*dfs.FileLock, error) {
	f, err := v.state.findFile(v, dfs.RightRead, ref)
	if err != nil {
		return nil, err
	}
	return v.state.open.Conflict(f.ID, wanted), nil
}

// HeldFileLock is a lock of a mount, with the session that holds it.
type HeldFileLock struct {
	dfs.FileLock
	Path   dfs.Path
	Holder *lease.Lease
}

// FileLocks returns at most limit locks of files that the caller may read, at or below a path.
func (v View) FileLocks(top dfs.Path, limit int) (all []HeldFileLock) {
	var lastInode uint64 // the locks come sorted by inode, so each path is looked up once
	var path dfs.Path
	for inode, l := range v.state.open.Locks {
		if inode != lastInode {
			lastInode = inode
			_, path, _ = v.state.tree.Find(dfs.Root, inode) // a locked file is pinned, so its inode finds it
		}
		inScope := !path.IsZero() && path.Within(top) // the path is zero for a deleted file
		if inScope && v.May(dfs.RightRead, path) && v.Sees(top, path) {
			if len(all) >= limit {
				break
			}
			holder, _ := v.state.leases.Get(l.Session)
			all = append(all, HeldFileLock{l, path, holder})
		}
	}
	return all
}
