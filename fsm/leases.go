package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/document"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Leases calls fn with each lease, which must not be changed, until it returns false.
func (s *State) Leases(fn func(*lease.Lease) bool) { document.Values(s.leases.Scan)(fn) }

// TakeLease takes a lock or, without a Path, opens a session.
type TakeLease struct {
	lease.Lock
	Seconds int
}

func (c *TakeLease) code(x *codec.Coder) {
	x.SomePath(&c.Path)
	codec.Text(x, &c.Owner, lease.MaxOwner)
	x.Bool(&c.Deep)
	x.Bool(&c.Shared)
	x.Small(&c.Seconds)
}

func (c *TakeLease) apply(s *State) (Result, error) {
	l := &lease.Lease{Key: s.acting.Key(), Seconds: c.Seconds, Lock: c.Lock}
	if err := s.leases.Admit(l, s.tenant); err != nil {
		return Result{}, err
	}
	l.Token = s.tree.NewID()
	s.leases.Set(l.Token, l)
	return Result{ID: l.Token}, nil
}

// RenewLease is a sign of life.
type RenewLease struct{ Token uint64 }

func (c *RenewLease) code(x *codec.Coder) { x.Uint(&c.Token) }

func (c *RenewLease) apply(s *State) (Result, error) { return Result{}, s.renewLease(c.Token, nil) }

// renewLease also makes a change to the lease, unless that is nil.
func (s *State) renewLease(token uint64, change func(*lease.Lease) error) error {
	old, ok := s.leases.Get(token)
	if !ok {
		return lease.Gone(token)
	}
	l := *old
	if l.Renewals++; change != nil {
		if err := change(&l); err != nil {
			return err
		}
	}
	s.leases.Set(token, &l)
	return nil
}

// EndLease unlocks, closes a session, or gives a copy up.
type EndLease struct{ Token uint64 }

func (c *EndLease) code(x *codec.Coder) { x.Uint(&c.Token) }

func (c *EndLease) apply(s *State) (Result, error) {
	if !s.endLease(c.Token) {
		return Result{}, lease.Gone(c.Token)
	}
	return Result{}, nil
}

func (s *State) endLease(token uint64) bool {
	s.tree.EndCopy(token)
	l, ok := s.leases.Delete(token)
	for _, p := range orZero(l).Pins {
		s.tree.Unpin(p.Inode)
	}
	return ok
}

// ExpireLease ends a lease, unless it was renewed since the leader looked.
type ExpireLease struct{ Token, Renewals uint64 }

func (c *ExpireLease) code(x *codec.Coder) {
	x.Uint(&c.Token)
	x.Uint(&c.Renewals)
}

func (c *ExpireLease) apply(s *State) (Result, error) {
	if l, ok := s.leases.Get(c.Token); ok && l.Renewals == c.Renewals {
		s.endLease(c.Token)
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

func (c *Pin) apply(s *State) (Result, error) {
	file, err := s.tree.File(c.Path)
	if err != nil {
		return Result{}, err
	}
	return Result{ID: file.ID}, s.renewLease(c.Session, func(l *lease.Lease) error {
		if err := s.leases.AdmitPin(l, s.tenant); err != nil {
			return err
		}
		l.Pins = append(slices.Clip(l.Pins), lease.Pin{Inode: file.ID, Path: c.Path})
		s.tree.Pin(file)
		return nil
	})
}

// Unpin undoes one Pin.
type Unpin struct{ Session, Inode uint64 }

func (c *Unpin) code(x *codec.Coder) {
	x.Uint(&c.Session)
	x.Uint(&c.Inode)
}

func (c *Unpin) apply(s *State) (Result, error) {
	return Result{}, s.renewLease(c.Session, func(l *lease.Lease) error {
		i := l.PinOf(c.Inode)
		if i < 0 {
			return dfs.Errorf(dfs.NotFound, "session %d has not pinned inode %d", c.Session, c.Inode)
		}
		l.Pins = slices.Concat(l.Pins[:i], l.Pins[i+1:])
		s.tree.Unpin(c.Inode)
		return nil
	})
}

// tenant returns the key that has made a key, or else the key itself.
func (s *State) tenant(id dfs.KeyID) dfs.KeyID { return cmp.Or(orZero(s.keys.Get(id)).Maker, id) }

// endLeasesOfRemovedKeys frees what nobody could release any more.
func (s *State) endLeasesOfRemovedKeys() {
	for _, l := range slices.Collect(s.Leases) {
		if l.Key != "" && s.keys.Get(l.Key) == nil {
			s.endLease(l.Token)
		}
	}
}

// blindPins is told of a file that changes at a path. Whoever has pinned it elsewhere and may not
// read it there, must not get to see the change once the file is deleted.
func (s *State) blindPins(inode uint64, path dfs.Path) {
	if s.tree.Pinned(inode) == nil {
		return
	}
	for _, l := range slices.Collect(s.Leases) {
		if l.PinOf(inode) < 0 {
			continue
		}
		if v, err := s.As(access.Caller{Key: l.Key, Generation: orZero(s.keys.Get(l.Key)).Generation}); err == nil && v.May(dfs.RightRead, path) {
			continue
		}
		blind := *l
		blind.Pins = slices.Clone(l.Pins)
		for i, p := range l.Pins {
			if p.Inode == inode {
				blind.Pins[i].Path = dfs.Path{}
			}
		}
		s.leases.Set(l.Token, &blind)
	}
}

// repin tells the tree of a snapshot which files are pinned.
func (s *State) repin() error {
	counts := make(map[uint64]int)
	for l := range s.Leases {
		for _, p := range l.Pins {
			counts[p.Inode]++
		}
	}
	s.tree.Scan(func(n *tree.Inode) bool {
		if !n.Directory {
			for range counts[n.ID] {
				s.tree.Pin(n)
			}
			delete(counts, n.ID)
		}
		return len(counts) > 0
	})
	if len(counts) > 0 {
		return fmt.Errorf("%d files are pinned that are not there", len(counts))
	}
	return nil
}
