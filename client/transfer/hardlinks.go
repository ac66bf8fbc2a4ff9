package transfer

import (
	"context"
	"os"

	"github.com/dfs-go/dfs-go/client"
)

// follows tells whether an item is to be a link to one that was planned before it, and notes which.
func (r *run) follows(p *plan, it *item) bool {
	if !r.HardLinks || !it.linked || !it.mode.IsRegular() {
		return false
	}
	if it.leader = p.leaders[it.id]; it.leader == nil {
		p.leaders[it.id] = it
	}
	return it.leader != nil
}

// follow makes a name one more of the file that its leader has become. If that is not a copy of the
// source, or what has the name must stay, the item is treated like any other file.
func (r *run) follow(ctx context.Context, it *item) error {
	oldLeader, leaderKey := r.counterpart(it.leader)
	old, key := r.counterpart(it)
	if _, done := r.led.Load(it.leader); !done || r.Existing != Overwrite && (old != nil || oldLeader != nil) {
		return r.file(ctx, it)
	}
	if same, err := r.linkedAlready(ctx, it.leader, leaderKey, old); err != nil || same {
		if same {
			r.count(&r.summary.Skipped, 1)
		}
		return err
	}
	if r.DryRun {
		err := r.target.predictChange(ctx, it, old)
		if err == nil {
			r.done(it, Copied, 0)
		}
		return err
	}
	if old != nil {
		key = stagingKey(r.target, it.key)
	}
	if err := r.prepareStaging(ctx, it, key); err != nil {
		return err
	}
	if err := r.target.hardLink(ctx, leaderKey, key); err != nil {
		return err
	}
	if old != nil {
		if err := r.target.swap(ctx, key, it, old); err != nil {
			r.abandon(ctx, key)
			return err
		}
	}
	r.done(it, Copied, 0)
	return nil
}

// linkedAlready tells whether old, which may be nil, is the file that the leader is at its key.
func (r *run) linkedAlready(ctx context.Context, leader *item, key string, old *item) (bool, error) {
	if old == nil || !old.linked {
		return false, nil
	}
	if r.DryRun {
		found := r.found[leader.key]
		return !leader.copied && found != nil && found.id == old.id, nil
	}
	id, err := r.target.identify(ctx, key)
	return err == nil && id == old.id, err
}

func (t *local) identify(_ context.Context, key string) (fileID, error) {
	info, err := os.Lstat(t.path(key))
	if err != nil {
		return fileID{}, err
	}
	return idOf(info), nil
}

func (t *local) hardLink(_ context.Context, existing, key string) error {
	return os.Link(t.path(existing), t.path(key))
}

func (t *remote) identify(ctx context.Context, key string) (fileID, error) {
	e, err := t.c.Lstat(ctx, t.path(key))
	return fileID{inode: e.Inode}, err
}

func (t *remote) hardLink(ctx context.Context, existing, key string) error {
	return t.c.Link(ctx, t.path(existing), t.path(key), client.LinkOptions{})
}
