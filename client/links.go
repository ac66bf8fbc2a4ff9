package client

import (
	"context"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/client/internal/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// WithoutLinks returns a context in which calls follow no symbolic link, and fail with
// ErrIsSymlink instead. The NameNodes judge that, so no link can slip in between.
func WithoutLinks(ctx context.Context) context.Context {
	return namenodes.WithoutLinks(ctx)
}

// RealPath returns the path that a name leads to through its symbolic links. It need not exist.
func (c *Client) RealPath(ctx context.Context, name string) (string, error) {
	path, err := dfs.ParsePath(name)
	if err == nil {
		path, err = c.names.Follow(ctx, path, namenodes.FollowLast)
	}
	return path.String(), outcome(err)
}

// SymlinkOptions say how a link is made. The zero value is fine.
type SymlinkOptions struct {
	Overwrite  bool // a file or another link
	Attributes Attributes
}

// Symlink makes a symbolic link, and its missing parents. The target need not exist.
func (c *Client) Symlink(ctx context.Context, target, name string, options SymlinkOptions) error {
	if !utf8.ValidString(target) { // JSON would change it
		return outcome(dfs.Errorf(dfs.Invalid, "the target of the link %s is not valid UTF-8", name))
	}
	return c.post(ctx, protocol.Symlink, name, namenodes.KeepLast, nil, func(path string) any {
		return protocol.SymlinkRequest{Path: path, Target: target, Overwrite: options.Overwrite, Attributes: options.Attributes.packed}
	})
}
