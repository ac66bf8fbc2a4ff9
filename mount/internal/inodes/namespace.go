//go:build linux

package inodes

import (
	"context"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Namespace asks the cluster about names and attributes. Its errors are client.ErrConflict or ESTALE when a directory
// or an inode is not where the Location says.
type Namespace interface {
	Stat(ctx context.Context, at Location) (Inode, error)
	List(dir Location, after string) Pager
	Create(ctx context.Context, at Location, what MakeOptions) (Touched, error)
	Link(ctx context.Context, source, to Location) (Touched, error)
	Remove(ctx context.Context, at Location, directory bool, keep protocol.Keeping) (Touched, error)
	Move(ctx context.Context, from, to Location, replace bool, keep protocol.Keeping) (Touched, error)
	SetAttributes(ctx context.Context, at Location, set client.Attributes, remove []string) (Touched, error)
}

// Pager goes through a directory.
type Pager interface {
	// Next returns the next page, whose Dir may be zero.
	Next(ctx context.Context) (InodePage, error)
}
