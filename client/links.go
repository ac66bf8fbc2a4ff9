package client

import (
	"context"
	"strings"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Whether a symbolic link at the end of a path is followed. Those before it always are.
const followLast, keepLast = true, false

// maxLinks is how many symbolic links are followed from one name.
const maxLinks = 40

type noLinks struct{}

// WithoutLinks returns a context in which calls follow no symbolic link, and fail with
// ErrIsSymlink instead. The NameNodes judge that, so no link can slip in between.
func WithoutLinks(ctx context.Context) context.Context {
	return context.WithValue(ctx, noLinks{}, true)
}

// at calls do with the path that a name stands for. NameNodes follow no symbolic link, so when
// one is in the way, the links are read here and do is called again. Paths without links cost
// nothing more, and each step is judged by the caller's grants.
func (c *Client) at(ctx context.Context, name string, last bool, do func(dfs.Path) error) error {
	path, err := dfs.ParsePath(name)
	if err == nil {
		err = do(path)
	}
	if dfs.CodeOf(err) == dfs.IsSymlink && ctx.Value(noLinks{}) == nil {
		if path, err = c.follow(ctx, path, last); err == nil {
			err = do(path)
		}
	}
	return err
}

// between is at for the two paths of a rename or a copy.
func (c *Client) between(ctx context.Context, from, to string, do func(from, to string) error) error {
	return c.at(ctx, from, keepLast, func(source dfs.Path) error {
		return c.at(ctx, to, keepLast, func(target dfs.Path) error { return do(source.String(), target.String()) })
	})
}

// follow returns a path without links, as path_resolution(7) finds it. What does not exist stays.
func (c *Client) follow(ctx context.Context, path dfs.Path, last bool) (dfs.Path, error) {
	done, links := dfs.Root, 0
	for rest := path.Names(); len(rest) > 0; {
		name := rest[0]
		switch rest = rest[1:]; name {
		case "", ".":
			continue
		case "..":
			done = done.Parent()
			continue
		}
		next, err := done.Join(name)
		if err != nil || len(rest) == 0 && !last {
			return next, err
		}
		entry, err := askAbout(ctx, c, c.stats, next)
		if err != nil && dfs.CodeOf(err) != dfs.NotFound {
			return next, err
		}
		target, isLink := entry.Attributes.Get(dfs.AttrTarget)
		if !isLink {
			done = next
			continue
		}
		if links++; links > maxLinks {
			return next, dfs.Errorf(dfs.Invalid, "%s leads through more than %d symbolic links, so they probably form a loop; look at %s", path, maxLinks, next)
		}
		if rest = append(strings.Split(target, "/"), rest...); strings.HasPrefix(target, "/") {
			done = dfs.Root
		}
	}
	return done, nil
}

// RealPath returns the path that a name leads to through its symbolic links. It need not exist.
func (c *Client) RealPath(ctx context.Context, name string) (string, error) {
	path, err := dfs.ParsePath(name)
	if err == nil {
		path, err = c.follow(ctx, path, followLast)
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
	return c.post(ctx, protocol.Symlink, name, keepLast, nil, func(path string) any {
		return protocol.SymlinkRequest{Path: path, Target: target, Overwrite: options.Overwrite, Attributes: options.Attributes.packed}
	})
}
