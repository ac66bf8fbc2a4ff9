//go:build linux

package mount

import (
	"context"
	"syscall"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// byInode is the inodes.Namespace of a cluster.
type byInode struct{ c *client.Client }

// readRef goes by the path in a snapshot, whose directories have the inodes of their origins.
func readRef(at place) client.Ref {
	if at.InSnapshot() {
		return client.Ref{Name: at.Path, Inode: at.Inode}
	}
	if at.Name == "" && at.Dir == at.Inode { // a directory; without the inode, one on the way to a grant is seen too
		return client.Ref{Dir: at.Dir}
	}
	return at.Ref
}

// expecting returns requests that check the paths by which the kernel has reached some places.
func expecting(c *client.Client, places ...place) client.Inodes {
	var paths []client.Ref
	for _, at := range places {
		if at.Expected != nil {
			paths = append(paths, at.Expected.Ref)
		}
	}
	return c.Inodes().Expecting(paths...)
}

func (s byInode) Stat(ctx context.Context, at place) (client.Inode, error) {
	return s.c.Inodes().Stat(ctx, readRef(at))
}

func (s byInode) List(dir place, after string) inodes.Pager {
	return &inodePager{inodes: s.c.Inodes(), dir: readRef(dir), after: after}
}

type inodePager struct {
	inodes client.Inodes
	dir    client.Ref
	after  string
}

func (p *inodePager) Next(ctx context.Context) (client.InodePage, error) {
	page, err := p.inodes.List(ctx, p.dir, p.after)
	if len(page.Inodes) > 0 {
		p.after = page.Inodes[len(page.Inodes)-1].Name
	}
	return page, err
}

func (s byInode) Create(ctx context.Context, at place, what client.MakeOptions) (client.Touched, error) {
	return expecting(s.c, at).Make(ctx, at.Ref, what)
}

func (s byInode) Link(ctx context.Context, source, to place) (client.Touched, error) {
	outcome, err := expecting(s.c, source, to).Link(ctx, source.Ref, to.Ref)
	switch client.CodeOf(err) {
	case client.ErrTooLarge:
		err = syscall.EMLINK
	case client.ErrIsDirectory:
		err = syscall.EPERM
	}
	return outcome, err
}

func (s byInode) Remove(ctx context.Context, at place, directory bool, keep client.Keep) (client.Touched, error) {
	return expecting(s.c, at).Remove(ctx, at.Ref, directory, keep)
}

func (s byInode) Move(ctx context.Context, from, to place, replace bool, keep client.Keep) (client.Touched, error) {
	return expecting(s.c, from, to).Move(ctx, from.Ref, to.Ref, replace, keep)
}

func (s byInode) SetAttributes(ctx context.Context, at place, set client.Attributes, remove []string) (client.Touched, error) {
	return s.c.Inodes().SetAttributes(ctx, at.Ref, set, remove)
}
