//go:build linux

package mount

import (
	"cmp"
	"context"
	"time"

	"github.com/dfs-go/dfs-go/mount/internal/inodes"
	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

// exchange is RENAME_EXCHANGE.
func (fs *fileSystem) exchange(ctx context.Context, t try, a, b name) error {
	locationA, errA := fs.writableLocation(t, a)
	locationB, errB := fs.writableLocation(t, b)
	if err := cmp.Or(errA, errB); err != nil {
		return err
	}
	if err := fs.prepareMove(ctx, a, b, openfile.Linked); err != nil {
		return err
	}
	if err := fs.prepareMove(ctx, b, a, openfile.Linked); err != nil {
		return err
	}
	requestedAt := time.Now()
	var result inodes.Touched
	err := fs.cluster.Alone(ctx, func() (err error) {
		result, err = expecting(fs.requests, locationA, locationB).Exchange(ctx, locationA.Ref, locationB.Ref)
		return err
	})
	if err != nil {
		err = fs.failedIn(ctx, b.Dir, err) // the error may be about either directory
		return fs.failedIn(ctx, a.Dir, err)
	}
	fs.nodes.Touched(result, requestedAt, a.Dir, b.Dir)
	fs.nodes.Exchanged(a, b, result)
	return nil
}
