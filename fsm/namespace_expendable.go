package fsm

import (
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// TrashExpendable moves what is at Path into the trash, with all that is in it, and marks it as
// something that a sync of 0.11.0 may purge to stay within a quota. It is only replayed.
type TrashExpendable struct {
	Path        dfs.Path
	Replacement dfs.Path // unless zero, it is renamed to Path in the same step
	If          dfs.Condition
}

func (c *TrashExpendable) code(x *codec.Coder) {
	x.Path(&c.Path)
	x.SomePath(&c.Replacement)
	x.Condition(&c.If)
}

// unmarked returns the command that does the same without the mark.
func (c *TrashExpendable) unmarked() Command {
	if c.Replacement.IsZero() {
		return &Delete{Path: c.Path, Recursive: true, Conditions: &DeleteConditions{If: c.If, Trash: true}}
	}
	return &RenameWithTrash{From: c.Replacement, To: c.Path, If: c.If, ReplaceAll: true}
}

func (c *TrashExpendable) permit(v View) error { return v.Permit(c.unmarked()) }

func (c *TrashExpendable) apply(tx *transaction) (Result, error) {
	first := tx.tree.NextID // what the command moves into the trash is numbered from here on
	result, err := c.unmarked().apply(tx)
	if err == nil {
		tx.tree.MarkExpendable(first, c.Path)
	}
	return result, err
}
