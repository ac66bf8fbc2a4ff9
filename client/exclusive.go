package client

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// ExclusiveSession is a session that also locks a directory.
type ExclusiveSession struct {
	Lease
	// Fenced is closed when a change or a renewal is first refused because the session has ended.
	Fenced <-chan struct{}
}

// NewExclusiveSession is NewSession with a deep lock on a directory, and binds the Client to it for good: once
// the session has ended, every change of this Client fails with ErrFenced, also one that is already on its way.
// Errors: ErrLocked, which names the holder.
func (i Inodes) NewExclusiveSession(ctx context.Context, dir string, ttl time.Duration, label string) (ExclusiveSession, error) {
	var lease Lease
	err := i.c.names.At(ctx, dir, namenodes.FollowLast, func(path dfs.Path) (err error) {
		lease, err = i.c.lease(ctx, ttl, protocol.LeaseRequest{Path: path.String(), Owner: label, Exclusive: true})
		return err
	})
	if err != nil {
		return ExclusiveSession{}, outcome(err)
	}
	fenced, ok := i.c.session.NameNodes.SetSession(dfs.Session{Token: lease.Token, Exclusive: true})
	if !ok {
		i.c.names.Tidy(ctx, protocol.EndLease, leader.Call{Body: protocol.Token{Token: lease.Token}})
		return ExclusiveSession{}, outcome(dfs.Errorf(dfs.Invalid, "this client is bound to an exclusive session already; make another client"))
	}
	return ExclusiveSession{lease, fenced}, nil
}
