//go:build linux

package mount

import (
	"context"
	"syscall"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// byInode is the inodes.Namespace of a cluster.
type byInode struct{ requests inodes.Client }

// readRef returns the reference by which to read a location. In a snapshot it uses the path, because directories
// there have the inodes of their origins.
func readRef(at location) dfs.Ref {
	if at.InSnapshot() {
		return dfs.Ref{Name: at.Path, Inode: at.Inode}
	}
	// Name a directory by Dir alone. With Inode, the cluster would hide a directory that the key may see only because
	// it lies on the way to one of the key's grants.
	if at.Name == "" && at.Dir == at.Inode {
		return dfs.Ref{Dir: at.Dir}
	}
	return at.Ref
}

// expecting returns a client whose requests have the cluster check the Expected paths of the locations (see paths.go).
func expecting(requests inodes.Client, locations ...location) inodes.Client {
	var paths []dfs.Ref
	for _, at := range locations {
		if at.Expected != nil {
			paths = append(paths, at.Expected.Ref)
		}
	}
	return requests.Expecting(paths...)
}

func (s byInode) Stat(ctx context.Context, at location) (inodes.Inode, error) {
	return s.requests.Stat(ctx, readRef(at))
}

func (s byInode) List(dir location, after string) inodes.Pager {
	return &inodePager{requests: s.requests, dir: readRef(dir), after: after}
}

type inodePager struct {
	requests inodes.Client
	dir      dfs.Ref
	after    string
}

func (p *inodePager) Next(ctx context.Context) (inodes.InodePage, error) {
	page, err := p.requests.List(ctx, p.dir, p.after)
	if len(page.Inodes) > 0 {
		p.after = page.Inodes[len(page.Inodes)-1].Name
	}
	return page, err
}

func (s byInode) Create(ctx context.Context, at location, what inodes.MakeOptions) (inodes.Touched, error) {
	return expecting(s.requests, at).Make(ctx, at.Ref, what)
}

func (s byInode) Link(ctx context.Context, source, to location) (inodes.Touched, error) {
	result, err := expecting(s.requests, source, to).Link(ctx, source.Ref, to.Ref)
	switch client.CodeOf(err) {
	case client.ErrTooLarge:
		err = syscall.EMLINK
	case client.ErrIsDirectory:
		err = syscall.EPERM
	}
	return result, err
}

func (s byInode) Remove(ctx context.Context, at location, directory bool, keep protocol.Keeping) (inodes.Touched, error) {
	return expecting(s.requests, at).Remove(ctx, at.Ref, directory, keep)
}

func (s byInode) Move(ctx context.Context, from, to location, replace bool, keep protocol.Keeping) (inodes.Touched, error) {
	return expecting(s.requests, from, to).Move(ctx, from.Ref, to.Ref, replace, keep)
}

func (s byInode) SetAttributes(ctx context.Context, at location, set client.Attributes, remove []string) (inodes.Touched, error) {
	return s.requests.SetAttributes(ctx, at.Ref, set, remove)
}
