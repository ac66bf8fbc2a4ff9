//go:build linux

package mount

import (
	"context"
	"errors"
	"time"

	"github.com/dfs-go/dfs-go/client"
)

const (
	// handover is how long a root that is held is asked for. A mount ends its lease after umount has returned.
	handover     = 2 * time.Second
	handoverPoll = 250 * time.Millisecond
)

// openSession gives the mount its first session. An exclusive mount never gets another: its client is bound to
// that one, so the cluster refuses it with client.ErrFenced.
func (fs *fileSystem) openSession(ctx context.Context) error {
	if !fs.config.Exclusive {
		fs.session.renew(ctx)
		return nil
	}
	deadline := time.Now().Add(handover)
	for {
		asked := time.Now()
		held, err := fs.c.Inodes().NewExclusiveSession(ctx, fs.config.Root, fs.session.ttl, fs.session.label)
		if err == nil {
			fs.session.set(held.Token, asked)
			return nil
		}
		if !errors.Is(err, client.ErrLocked) || asked.After(deadline) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(handoverPoll):
		}
	}
}
