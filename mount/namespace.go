//go:build linux

package mount

import (
	"context"
	"syscall"

	"github.com/dfs-go/dfs-go/client"
)

// namespace asks the cluster about names and attributes. Its errors are client.ErrConflict or ESTALE
// when a directory or an inode is not where the place says.
type namespace interface {
	stat(ctx context.Context, at place) (client.Inode, error)
	list(dir place, after string) pager
	create(ctx context.Context, at place, what client.MakeOptions) (client.Touched, error)
	link(ctx context.Context, source, to place) (client.Touched, error)
	remove(ctx context.Context, at place, directory bool, keep client.Keep) (client.Touched, error)
	move(ctx context.Context, from, to place, replace bool, keep client.Keep) (client.Touched, error)
	setAttributes(ctx context.Context, at place, set client.Attributes, remove []string) (client.Touched, error)
}

// pager goes through a directory.
type pager interface {
	// next returns the next page, whose Dir may be zero.
	next(ctx context.Context) (client.InodePage, error)
	stop()
}

// byInode is the namespace from level 6 on.
type byInode struct{ c *client.Client }

// readRef goes by the path in a snapshot, whose directories have the inodes of their origins.
func readRef(at place) client.Ref {
	if at.inSnapshot() {
		return client.Ref{Name: at.path, Inode: at.Inode}
	}
	if at.Name == "" && at.Dir == at.Inode { // a directory; without the inode, one on the way to a grant is seen too
		return client.Ref{Dir: at.Dir}
	}
	return at.Ref
}

func (s byInode) stat(ctx context.Context, at place) (client.Inode, error) {
	return s.c.Inodes().Stat(ctx, readRef(at))
}

func (s byInode) list(dir place, after string) pager {
	return &inodePager{inodes: s.c.Inodes(), dir: readRef(dir), after: after}
}

type inodePager struct {
	inodes client.Inodes
	dir    client.Ref
	after  string
}

func (p *inodePager) next(ctx context.Context) (client.InodePage, error) {
	page, err := p.inodes.List(ctx, p.dir, p.after)
	if len(page.Inodes) > 0 {
		p.after = page.Inodes[len(page.Inodes)-1].Name
	}
	return page, err
}

func (p *inodePager) stop() {}

func (s byInode) create(ctx context.Context, at place, what client.MakeOptions) (client.Touched, error) {
	return s.c.Inodes().Make(ctx, at.Ref, what)
}

func (s byInode) link(ctx context.Context, source, to place) (client.Touched, error) {
	outcome, err := s.c.Inodes().Link(ctx, source.Ref, to.Ref)
	switch client.CodeOf(err) {
	case client.ErrTooLarge:
		err = syscall.EMLINK
	case client.ErrIsDirectory:
		err = syscall.EPERM
	}
	return outcome, err
}

func (s byInode) remove(ctx context.Context, at place, directory bool, keep client.Keep) (client.Touched, error) {
	return s.c.Inodes().Remove(ctx, at.Ref, directory, keep)
}

func (s byInode) move(ctx context.Context, from, to place, replace bool, keep client.Keep) (client.Touched, error) {
	return s.c.Inodes().Move(ctx, from.Ref, to.Ref, replace, keep)
}

func (s byInode) setAttributes(ctx context.Context, at place, set client.Attributes, remove []string) (client.Touched, error) {
	return s.c.Inodes().SetAttributes(ctx, at.Ref, set, remove)
}
