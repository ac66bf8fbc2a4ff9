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
// nothing more, and each step is checked against the caller's grants. Last is FollowLast or KeepLast.
func (c *Caller) At(ctx context.Context, name string, last bool, do func(dfs.Path) error) error {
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

// Between is At for the two paths of a rename or a copy.
func (c *Caller) Between(ctx context.Context, from, to string, do func(from, to string) error) error {
	return c.At(ctx, from, KeepLast, func(source dfs.Path) error {
		return c.At(ctx, to, KeepLast, func(target dfs.Path) error { return do(source.String(), target.String()) })
	})
}

// RealPath resolves the symbolic links of a path that probably has none, without a request per component. NameNodes
// follow no links, so a successful Stat proves that no link is on the way. NotFound proves nothing: the path may
// only be hidden from the caller, who can see a link above it. So RealPath goes on with the parent.
func (c *Caller) RealPath(ctx context.Context, path dfs.Path) (dfs.Path, error) {
	for at := path; !at.IsRoot(); at = at.Parent() {
		entry, err := c.Stat(ctx, at)
		switch _, isLink := entry.Attributes.Get(dfs.AttrTarget); {
		case dfs.CodeOf(err) == dfs.NotFound:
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

// follow returns a path without links, as path_resolution(7) finds it. What does not exist stays.
func (c *Caller) follow(ctx context.Context, path dfs.Path, last bool) (dfs.Path, error) {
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

// Find returns the file that a name leads to.
func (c *Caller) Find(ctx context.Context, name string) (path dfs.Path, file protocol.File, err error) {
	err = c.At(ctx, name, FollowLast, func(at dfs.Path) (err error) {
		path = at
		file, err = c.File(ctx, at, 0)
		return err
	})
	return path, file, err
}
