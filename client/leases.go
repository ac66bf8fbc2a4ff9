package client

import (
	"context"
	"math"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/clientcore/download"
	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

const defaultTTL = 30 * time.Second

// Lease is a lock or a session. It lasts until Release, or until it was not renewed for TTL. A change of the leader
// can only extend that time. When a session with pinned files expires, Renew fails, but the files stay pinned for
// 12 hours, and the session's file locks stay until somebody else asks for one of them.
type Lease struct {
	Token uint64 // a fencing token, higher than that of any earlier lease; see Condition
	TTL   time.Duration
}

// LockOptions say which lock is wanted. The zero value is an exclusive one on the path alone.
type LockOptions struct {
	Owner  string        // what others are told, at most 1 KiB
	Deep   bool          // also all below the path
	Shared bool          // together with other shared locks
	TTL    time.Duration // up to a day, rounded up to seconds; 0 means 30 s
}

// Lock locks a path as it is written, whether anything is there or not. Locks are advisory: they
// stop other locks, and changes whose Condition asks for that. Errors: ErrLocked.
func (c *Client) Lock(ctx context.Context, name string, options LockOptions) (Lease, error) {
	path, err := dfs.ParsePath(name)
	if err != nil {
		return Lease{}, resultOf(err)
	}
	return c.lease(ctx, options.TTL, protocol.LeaseRequest{Path: path.String(), Owner: options.Owner, Deep: options.Deep, Shared: options.Shared})
}

// NewSession returns a session: a lease that locks nothing, but can pin files, so that they stay readable when they
// are deleted. See OpenPinned. The ttl is as in LockOptions.
func (c *Client) NewSession(ctx context.Context, ttl time.Duration) (Lease, error) {
	return c.lease(ctx, ttl, protocol.LeaseRequest{})
}

func (c *Client) lease(ctx context.Context, ttl time.Duration, request protocol.LeaseRequest) (Lease, error) {
	request.Seconds = int(math.Ceil(orDefault(ttl, defaultTTL).Seconds()))
	var reply protocol.Token
	err := c.names.Call(ctx, protocol.TakeLease, leader.Request{Body: request, Out: &reply})
	return Lease{reply.Token, time.Duration(request.Seconds) * time.Second}, resultOf(err)
}

// Renew restarts the TTL of a lease. Errors: ErrConflict when it is over.
func (c *Client) Renew(ctx context.Context, token uint64) error {
	return resultOf(c.names.Call(ctx, protocol.RenewLease, leader.Request{Body: protocol.Token{Token: token}}))
}

// Release ends a lease. An admin can end anybody's. Errors: ErrConflict when it is over.
func (c *Client) Release(ctx context.Context, token uint64) error {
	return resultOf(c.names.Call(ctx, protocol.EndLease, leader.Request{Body: protocol.Token{Token: token}}))
}

// Hold renews a lease while work runs, once in each third of the TTL, and releases it afterwards. If renewals fail,
// the context of work ends a sixth of the TTL before the lease may be lost, and the error then says so.
func (c *Client) Hold(ctx context.Context, l Lease, work func(context.Context) error) error {
	defer c.names.Tidy(ctx, protocol.EndLease, leader.Request{Body: protocol.Token{Token: l.Token}})
	// Renewals go on when ctx ends: work may take its time to stop.
	renewing, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	// expiry is counted from the sending of the last renewal. The leader starts the TTL later, so the lease lasts at
	// least that long. A renewal must succeed a sixth of the TTL before the previous expiry.
	expiry := time.Now().Add(l.TTL)
	renew := func(ctx context.Context) error {
		ctx, cancel := context.WithDeadline(ctx, expiry.Add(-l.TTL/6))
		defer cancel()
		expiry = time.Now().Add(l.TTL) // if this renewal fails, Hold ends
		return c.Renew(ctx, l.Token)
	}
	if err := renew(ctx); err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		defer stop()
		return work(ctx)
	})
	group.Go(func() error {
		for dfs.Sleep(renewing, time.Until(expiry)-l.TTL*2/3) == nil { // wakes when two thirds of the TTL are left
			if err := renew(renewing); err != nil && renewing.Err() == nil {
				return resultOf(dfs.Errorf(dfs.Conflict, "the lease is lost: %w", err))
			}
		}
		return nil
	})
	return group.Wait()
}

// HeldLock is a lock that somebody holds.
type HeldLock struct {
	Token   uint64 `json:"token"`
	Path    string `json:"path"`
	Key     string `json:"key,omitempty"` // the ID of the holder's key
	Owner   string `json:"owner,omitempty"`
	Deep    bool   `json:"deep,omitempty"`
	Shared  bool   `json:"shared,omitempty"`
	Seconds int    `json:"seconds"` // its TTL
}

// Locks returns the locks that cover a path or lie below it.
func (c *Client) Locks(ctx context.Context, name string) ([]HeldLock, error) {
	var reply protocol.LocksReply
	err := c.about(ctx, protocol.ListLocks, name, namenodes.KeepLast, &reply, nil)
	locks := make([]HeldLock, len(reply.Locks))
	for i, l := range reply.Locks {
		locks[i] = HeldLock{Token: l.Token, Path: l.Path, Key: l.Key, Owner: l.Owner, Deep: l.Deep, Shared: l.Shared, Seconds: l.Seconds}
	}
	return locks, err
}

// OpenPinned is Open for a file that stays readable when it is moved, replaced or deleted, until
// Close or the end of the session. Meanwhile its Inode finds it, wherever it is moved.
func (c *Client) OpenPinned(ctx context.Context, session Lease, name string) (*File, error) {
	var v *download.Version
	err := c.names.At(ctx, name, namenodes.FollowLast, func(path dfs.Path) error {
		var pin protocol.Pinned
		request := protocol.PinRequest{Session: session.Token, Path: path.String()}
		if err := c.names.Call(ctx, protocol.Pin, leader.Request{Body: request, Out: &pin}); err != nil {
			return err
		}
		unpin := func() { c.names.Tidy(ctx, protocol.Unpin, leader.Request{Body: pin}) }
		file, err := c.names.File(ctx, path, pin.Inode)
		if err == nil {
			v, err = c.downloads.NewVersion(ctx, path, file)
		}
		if err != nil {
			unpin()
			return err
		}
		v.Pin(pin.Inode) // from now on, locations are fetched by the inode, not by the path
		v.Unpin = unpin
		return nil
	})
	if err != nil {
		return nil, resultOf(err)
	}
	return newFile(ctx, v), nil
}
