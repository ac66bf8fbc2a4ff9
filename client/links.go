package client

import (
	"context"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// WithoutLinks returns a context in which calls follow no symbolic link, and fail with ErrIsSymlink instead. The
// NameNodes enforce this, so there is no race with a link that is created meanwhile.
func WithoutLinks(ctx context.Context) context.Context {
	return namenodes.WithoutLinks(ctx)
}

// RealPath returns the path that a name leads to through its symbolic links. It need not exist.
func (c *Client) RealPath(ctx context.Context, name string) (string, error) {
	path, err := dfs.ParsePath(name)
	if err == nil {
		path, err = c.names.RealPath(ctx, path)
	}
	return path.String(), resultOf(err)
}

// SymlinkOptions say how a link is made. The zero value is fine.
type SymlinkOptions struct {
	Overwrite  bool // a file or another link
	Attributes Attributes
}

// Symlink makes a symbolic link, and its missing parents. The target need not exist.
func (c *Client) Symlink(ctx context.Context, target, name string, options SymlinkOptions) error {
	if !utf8.ValidString(target) { // JSON would change it
		return resultOf(dfs.Errorf(dfs.Invalid, "the target of the link %s is not valid UTF-8", name))
	}
	return c.post(ctx, protocol.Symlink, name, namenodes.KeepLast, nil, func(path string) any {
		return protocol.SymlinkRequest{Path: path, Target: target, Overwrite: options.Overwrite, Attributes: options.Attributes.packed}
	})
}

// LinkOptions say how a hard link is made. The zero value is fine.
type LinkOptions struct {
	Inode uint64 // if not 0, selects the file: the one at the path, or a pinned one, even if deleted
}

// Link gives a file or a symbolic link another name, whose parent must exist. Both names stand for
// one file; an upload that overwrites one of them replaces only that. It needs the grant write for
// both. Errors: ErrExists, ErrIsDirectory, and ErrTooLarge beyond 1,024 names.
func (c *Client) Link(ctx context.Context, existing, name string, options LinkOptions) error {
	return resultOf(c.names.Between(ctx, existing, name, func(from, to string) error {
		return c.names.Call(ctx, protocol.Link, leader.Request{Body: protocol.LinkRequest{FileRef: protocol.FileRef{Path: from, Inode: options.Inode}, To: to}})
	}))
}
