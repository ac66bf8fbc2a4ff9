package fsm

import (
	"cmp"

	"github.com/dfs-go/dfs-go/fsm/event"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// Link gives a file or a symbolic link another name, which must be free and have its parent.
type Link struct {
	Source Target
	To     dfs.Path
}

func (c *Link) code(x *codec.Coder) {
	c.Source.code(x)
	x.Path(&c.To)
}

// permit asks for write on both names: through the new one, a reader could change the file.
func (c *Link) permit(v View) error {
	if err := v.Authorize(dfs.RightWrite, c.To); err != nil {
		return err
	}
	source, path, err := v.find(dfs.RightWrite, c.Source)
	// A right that comes only from a policy is not enough: the new name would keep the file writable after the
	// policy has ended. So ask again, counting only grants.
	if err == nil && v.editsByPolicy(path, source.Inode) {
		q := v.requestAt(iam.PutObject, dfs.RightWrite, path, source.Inode)
		q.GrantsOnly = true
		return v.authorize(q)
	}
	return err
}

func (c *Link) grows() bool { return true }

func (c *Link) apply(tx *transaction) (Result, error) {
	file, from, err := tx.present(c.Source)
	switch {
	case err != nil:
		return Result{}, err
	case file.Directory:
		return Result{}, dfs.Errorf(dfs.IsDirectory, "%s is a directory, and only files can have hard links", c.Source.Path)
	case c.To.IsRoot():
		return Result{}, dfs.Errorf(dfs.Exists, "/ exists; choose another name")
	}
	dir, err := tx.tree.Directory(c.To.Parent())
	at, taken := tx.tree.LocationFor(file, c.To, new(dfs.Placing))
	if err := cmp.Or(err, taken, tx.checkLinked(file, from, c.To)); err != nil {
		return Result{}, err
	}
	if err := tx.tree.AddLink(file, at, tx.clock); err != nil {
		return Result{}, err
	}
	tx.emit(event.Event{Type: event.Create, Path: c.To})
	tx.notifyCreated(c.To)
	tx.emitLinks(event.Attributes, tx.tree.Child(dir.ID, c.To.Name()), c.To)
	return Result{ID: file.ID}, nil
}
