package transfer

import (
	"context"
	"path"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// remote is a tree in a cluster.
type remote struct {
	c    *client.Client
	root string
}

func (t *remote) path(key string) string { return path.Join(t.root, key) }

func itemOf(key string, e *client.Entry) *item {
	_, stored := e.Attributes.Get(dfs.AttrMode)
	return &item{key: key, mode: e.Mode(), noMode: !stored, size: e.Size, mtime: e.MTime, target: e.Target(), stored: e.Attributes}
}

func (t *remote) scan(ctx context.Context, follow bool, visit func(*item) bool, _ func(string, error)) error {
	stat := t.c.Lstat
	if follow {
		stat = t.c.Stat
	}
	entry, err := stat(ctx, t.root)
	if err != nil {
		return err
	}
	if t.root = entry.Path; !visit(itemOf(top, &entry)) || !entry.IsDir() {
		return nil
	}
	skipped := "/"
	for e, err := range t.c.Walk(ctx, t.root, client.WalkOptions{}) {
		if err != nil {
			return err
		}
		if !strings.HasPrefix(e.Name, skipped) && !visit(itemOf(strings.TrimSuffix(e.Name, "/"), &e)) && e.IsDir() {
			skipped = e.Name
		}
	}
	return nil
}

func (t *remote) checksum(ctx context.Context, key string) (uint32, error) {
	return t.c.CRC32C(ctx, t.path(key))
}

func (t *remote) enter(ctx context.Context, it, old *item, preserve bool) error {
	attributes, err := it.attributes(preserve)
	if err != nil || old != nil {
		return err
	}
	return t.c.MkdirWith(ctx, t.path(it.key), client.MkdirOptions{Parents: true, Attributes: attributes})
}

func (t *remote) leave(ctx context.Context, it, old *item) error {
	if old == nil || it.stampedLike(old) {
		return nil
	}
	return t.stamp(ctx, it)
}

func (t *remote) link(ctx context.Context, it, old *item, preserve bool) error {
	attributes, err := it.attributes(preserve)
	if err != nil {
		return err
	}
	return t.c.Symlink(ctx, it.target, t.path(it.key), client.SymlinkOptions{Overwrite: old != nil, Attributes: attributes})
}

func (t *remote) stamp(ctx context.Context, it *item) error {
	attributes, err := it.attributes(true)
	if err != nil {
		return err
	}
	return t.c.SetAttributes(ctx, t.path(it.key), client.AttributeChange{Set: attributes})
}

func (t *remote) remove(ctx context.Context, key string) error {
	return t.c.Delete(ctx, t.path(key), client.DeleteOptions{Recursive: true})
}
