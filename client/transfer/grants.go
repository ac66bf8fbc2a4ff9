package transfer

import (
	"cmp"
	"context"
	"path"
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// grants tells what the key of a client may do. It asks the cluster once, at the first check.
type grants struct {
	c *client.Client

	once     sync.Once
	identity admin.Identity
	err      error
}

// check returns a Forbidden error if the key lacks a right on a path.
func (g *grants) check(ctx context.Context, right dfs.Right, name string) error {
	g.once.Do(func() { g.identity, g.err = admin.New(g.c).Whoami(ctx, admin.Current) })
	key := g.identity.Key
	if g.err != nil || key == nil {
		return g.err
	}
	held, errGrants := dfs.ParseGrants(key.Grants)
	absolute, errPath := dfs.ParsePath(path.Join(key.Root, name))
	if err := cmp.Or(errGrants, errPath); err != nil {
		return err
	}
	needed := dfs.Grant{Right: right, Path: absolute}
	if !slices.ContainsFunc(held, func(g dfs.Grant) bool { return g.Includes(needed) }) {
		return dfs.Errorf(dfs.Forbidden, "key %s may not do this; it needs the grant %s", key.ID, needed)
	}
	return nil
}

func (t *local) denied(context.Context, string) error { return nil }

func (t *remote) denied(ctx context.Context, key string) error {
	if err := t.grants.check(ctx, dfs.RightWrite, t.path(key)); dfs.CodeOf(err) == dfs.Forbidden {
		return err
	}
	return nil // if the grants are unknown, the cluster decides on the request itself
}
