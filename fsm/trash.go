package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxEmpty is how many things one EmptyTrash may name.
const MaxEmpty = 256

// Trashed is something in the trash.
type Trashed struct {
	tree.Trashed
	Entry Entry
	Usage dfs.Usage
}

// TrashAfter calls fn with the trash behind an ID, the oldest first, until it returns false.
func (s *State) TrashAfter(id string, fn func(*Trashed) bool) {
	s.tree.TrashAfter(id, func(item *tree.Trashed, n *tree.Inode) bool {
		usage, _ := s.tree.Usage(n)
		return fn(&Trashed{*item, n.Entry(item.Path.String()), usage})
	})
}

func notInTrash(id string) error {
	return dfs.Errorf(dfs.NotFound, "%.40q is not in your trash; 'dfs trash ls' shows what is", id)
}

// Restore moves something out of the trash to a path that is free, and makes missing parents.
type Restore struct {
	ID string
	To dfs.Path
}

func (c *Restore) code(x *codec.Coder) {
	codec.Text(x, &c.ID, dfs.MaxNameLength)
	x.Path(&c.To)
}

func (c *Restore) apply(s *State) (Result, error) {
	item, n := s.tree.InTrash(c.ID)
	if item == nil {
		return Result{}, notInTrash(c.ID)
	}
	at, err := s.tree.PlaceFor(n, c.To, new(dfs.Placing))
	if err != nil {
		return Result{}, err
	}
	return Result{}, s.reveal(n, item.Path, c.To, at)
}

// reveal moves n from below a hidden root into the namespace.
func (s *State) reveal(n *tree.Inode, from, to dfs.Path, at tree.Place) error {
	if err := s.tree.Move(n, from, to, at, s.clock); err != nil {
		return err
	}
	s.emitParents(to.Parent(), len(at.Missing))
	s.emitArrival(to, n, at.Old)
	return nil
}

// EmptyTrash deletes things in the trash for good, with their snapshots. What is not there is
// no error.
type EmptyTrash struct{ IDs []string }

func (c *EmptyTrash) code(x *codec.Coder) { x.Names(&c.IDs, MaxEmpty) }

func (c *EmptyTrash) apply(s *State) (Result, error) {
	for _, id := range c.IDs {
		s.tree.DiscardTrashed(id)
	}
	return Result{}, nil
}
