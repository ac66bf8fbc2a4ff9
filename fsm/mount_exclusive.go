package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// SessionLevel is the level from which entries may name a session, and sessions may be exclusive.
const SessionLevel uint64 = dfs.SessionLevel

// OpenExclusiveSession opens a session whose lease is also a deep lock on a directory. Errors: dfs.Locked.
type OpenExclusiveSession struct {
	Path    dfs.Path
	Owner   string
	Seconds int
}

func (c *OpenExclusiveSession) code(x *codec.Coder) {
	x.Path(&c.Path)
	codec.Text(x, &c.Owner, lease.MaxOwner)
	x.Small(&c.Seconds)
}

func (c *OpenExclusiveSession) permit(v View) error { return v.authorizeLease(c.Path) }

func (c *OpenExclusiveSession) apply(tx *transaction) (Result, error) {
	root, err := tx.tree.Directory(c.Path)
	if err != nil {
		return Result{}, err
	}
	for _, other := range tx.leases.Scan {
		if other.Root != 0 && tx.sessionOverlaps(other, c.Path) {
			return Result{}, dfs.Errorf(dfs.Locked, "%s is mounted exclusively by %.300q (lease %d); unmount it there, or wait until that mount has been silent for %d seconds",
				c.Path, other.Owner, other.Token, other.Seconds)
		}
	}
	l := &lease.Lease{Key: tx.acting.Key(), Seconds: c.Seconds, Root: root.ID, Path: c.Path, Owner: c.Owner, Deep: true}
	if err := tx.leases.Admit(l, tx.tenant); err != nil {
		return Result{}, err
	}
	l.Token = tx.tree.NewID()
	tx.leases.Set(l.Token, l)
	return Result{ID: l.Token}, nil
}

// sessionOverlaps tells whether an exclusive session holds dir, or a directory above or below it. It checks two
// paths, which differ after a rename: the path that the session has locked, and the present path of its root.
func (s *tables) sessionOverlaps(session *lease.Lease, dir dfs.Path) bool {
	if session.Overlaps(dir, true) {
		return true
	}
	text, there := s.tree.PathOf(session.Root)
	if !there {
		return false
	}
	root, err := dfs.ParsePath(text + "/")
	return err == nil && (dir.Within(root) || root.Within(dir))
}

// ExclusiveHolders returns the exclusive sessions that keep another one from locking a directory.
func (s *State) ExclusiveHolders(dir dfs.Path) (tokens []uint64) {
	for _, l := range s.leases.Scan {
		if l.Root != 0 && s.sessionOverlaps(l, dir) {
			tokens = append(tokens, l.Token)
		}
	}
	return tokens
}

// HasRoot tells whether a lease is an exclusive session whose directory has not been deleted.
func (s *State) HasRoot(l *lease.Lease) bool {
	return l.Root != 0 && !s.pathOfDirectory(l.Root).IsZero()
}

// checkFence refuses every command of an exclusive session that has ended, whatever the command names.
func (v View) checkFence() error {
	session := v.Session()
	if !session.Exclusive {
		return nil
	}
	if l, ok := v.state.leases.Get(session.Token); ok && l.Root != 0 && l.Key == v.Key() {
		return nil
	}
	return dfs.Errorf(dfs.Fenced, "the exclusive session %d was released or has expired, so it can change nothing any more; mount again", session.Token)
}
