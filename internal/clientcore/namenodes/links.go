package namenodes

import (
	"context"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// FollowLast and KeepLast say whether a symbolic link at the end of a path is followed. Those
// before it always are.
const FollowLast, KeepLast = true, false

// maxLinks is how many symbolic links are followed from one name.
const maxLinks = 40

type noLinks struct{}

// WithoutLinks returns a context in which At follows no symbolic link.
func WithoutLinks(ctx context.Context) context.Context {
	return context.WithValue(ctx, noLinks{}, true)
}

// At calls do with the path that a name stands for. NameNodes follow no symbolic link, so when
// one is in the way, the links are read here and do is called again. Paths without links cost
// nothing more, and each step is checked against the caller's grants. Pass FollowLast or KeepLast as followLast.
func (c *Caller) At(ctx context.Context, name string, followLast bool, do func(dfs.Path) error) error {
	path, err := dfs.ParsePath(name)
	if err == nil {
		err = do(path)
	}
	if dfs.CodeOf(err) == dfs.IsSymlink && ctx.Value(noLinks{}) == nil {
		if path, err = c.follow(ctx, path, followLast); err == nil {
			err = do(path)
		}
	}
	return err
}

// Between is At for the two paths of a rename or a copy.
func (c *Caller) Between(ctx context.Context, from, to string, do func(from, to string) error) error {
	return c.At(ctx, from, KeepLast, func(source dfs.Path) error {
		return c.At(ctx, to, KeepLast, func(target dfs.Path) error { return do(source.String(), target.String()) })
	})
}

// RealPath returns path with its symbolic links resolved. A path that exists and has no links costs one request:
// NameNodes follow no links, so a successful Stat proves that no link is on the way.
func (c *Caller) RealPath(ctx context.Context, path dfs.Path) (dfs.Path, error) {
	for at := path; !at.IsRoot(); at = at.Parent() {
		entry, err := c.Stat(ctx, at)
		_, isLink := entry.Attributes.Get(dfs.AttrTarget)
		switch {
		case dfs.CodeOf(err) == dfs.NotFound:
			// This proves nothing: the path may only be hidden from the caller, who can see a link above it.
			// Go on with the parent.
		case dfs.Unanswered(err):
			return path, err
		case err != nil || isLink:
			return c.follow(ctx, path, FollowLast)
		default:
			return path, nil
		}
	}
	return path, nil
}

// follow resolves the symbolic links of a path as path_resolution(7) does, with one request per component.
// Components that do not exist are kept as they are.
func (c *Caller) follow(ctx context.Context, path dfs.Path, followLast bool) (dfs.Path, error) {
	resolved, links := dfs.Root, 0
	for rest := path.Names(); len(rest) > 0; {
		name := rest[0]
		rest = rest[1:]
		switch name {
		case "", ".":
			continue
		case "..":
			resolved = resolved.Parent()
			continue
		}
		next, err := resolved.Join(name)
		if err != nil {
			return next, err
		}
		if len(rest) == 0 && !followLast {
			return next, nil
		}
		entry, err := c.Stat(ctx, next)
		if err != nil && dfs.CodeOf(err) != dfs.NotFound {
			return next, err
		}
		target, isLink := entry.Attributes.Get(dfs.AttrTarget)
		if !isLink {
			resolved = next
			continue
		}
		if links++; links > maxLinks {
			return next, dfs.Errorf(dfs.Invalid, "%s leads through more than %d symbolic links, so they probably form a loop; look at %s", path, maxLinks, next)
		}
		rest = append(strings.Split(target, "/"), rest...)
		if strings.HasPrefix(target, "/") {
			resolved = dfs.Root
		}
	}
	return resolved, nil
}

// Find returns the file that a name leads to.
func (c *Caller) Find(ctx context.Context, name string) (path dfs.Path, file protocol.File, err error) {
	err = c.At(ctx, name, FollowLast, func(at dfs.Path) (err error) {
		path = at
		const anyInode = 0
		file, err = c.File(ctx, at, anyInode)
		return err
	})
	return path, file, err
}
