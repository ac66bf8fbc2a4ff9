//go:build linux

package inodes

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// A session is the lease of a mount. It holds the mount's file locks and its pins. A pin keeps an open file alive
// after the file is deleted.

// NewSession is client.Client.NewSession with a label, which client.Client.Locks shows with the locks of the session.
// From then on the Client is taken to pin what it reads: for a file that it has not pinned, the cluster
// keeps the chunks only for reclaim-grace after a deletion.
func (c Client) NewSession(ctx context.Context, ttl time.Duration, label string) (client.Lease, error) {
	lease, err := clientcore.Of(c.client).TakeLease(ctx, ttl, protocol.LeaseRequest{Owner: label})
	if err == nil {
		clientcore.Of(c.client).NameNodes.PinsOpenFiles()
	}
	return lease, err
}

// NewExclusiveSession is NewSession with a deep lock on a directory, and binds the Client to it for good: once
// the session has ended, every change of this Client fails with ErrFenced, also one that is already on its way.
// Errors: ErrLocked, which names the holder.
func (c Client) NewExclusiveSession(ctx context.Context, dir string, ttl time.Duration, label string) (client.Lease, error) {
	var lease client.Lease
	err := clientcore.Of(c.client).Names().At(ctx, dir, namenodes.FollowLast, func(path dfs.Path) (err error) {
		lease, err = clientcore.Of(c.client).TakeLease(ctx, ttl, protocol.LeaseRequest{Path: path.String(), Owner: label, Exclusive: true})
		return err
	})
	if err != nil {
		return client.Lease{}, c.public(err)
	}
	if !clientcore.Of(c.client).NameNodes.SetSession(dfs.Session{Token: lease.Token, Exclusive: true}) {
		clientcore.Of(c.client).Names().Tidy(ctx, protocol.EndLease, leader.Request{Body: protocol.Token{Token: lease.Token}})
		return client.Lease{}, c.public(dfs.Errorf(dfs.Invalid, "this client is bound to an exclusive session already; make another client"))
	}
	return lease, nil
}

// KeepOpen renews a session, unpins up to 512 files, which ends its locks on them, and pins up to
// 512. It returns how many of those it has found and pinned. Pins of one file do not add up.
func (c Client) KeepOpen(ctx context.Context, session uint64, unpin []uint64, pin []dfs.Ref) (int, error) {
	request := protocol.KeepOpenRequest{Session: session, Unpin: unpin, Pin: pin}
	var reply protocol.KeepOpenReply
	err := c.call(ctx, protocol.KeepOpen, leader.Request{Body: request, Out: &reply})
	return reply.Pinned, err
}

// OpenToEdit is Preflight.Edit, KeepOpen, client.Client.Open and client.Client.Room in one request. Name is the whole
// path of the file at the Ref. Pinned says that the session has it already, which spares a commit.
// The File is for a shared write buffer: of a long layout it has only the start, so do not read from it.
// The FreeSpace has no ClusterBytes, and is nil if the caller may not know it.
// After an error the file may be pinned all the same. Errors: those of the four; ErrNotFound if
// the name has another file or the session is full.
func (c Client) OpenToEdit(ctx context.Context, session uint64, name string, at dfs.Ref, pinned bool) (*client.File, *client.Room, error) {
	path, err := dfs.ParsePath(name)
	if err != nil {
		return nil, nil, c.public(err)
	}
	request := protocol.KeepOpenRequest{Session: session, Edit: path.String()}
	if !pinned {
		request.Pin = []dfs.Ref{at}
	}
	var reply protocol.KeepOpenReply
	if err := c.call(ctx, protocol.KeepOpen, leader.Request{Body: request, Out: &reply}); err != nil {
		return nil, nil, err
	}
	if reply.Pinned < len(request.Pin) || reply.File == nil || reply.File.Inode != at.Inode {
		return nil, nil, c.public(dfs.Errorf(dfs.NotFound, "inode %d could not be pinned at %s", at.Inode, path))
	}
	opened, err := clientcore.Of(c.client).OpenDescribed(context.WithoutCancel(ctx), path, *reply.File)
	if err != nil {
		return nil, nil, err
	}
	return opened, clientcore.Of(c.client).Room(reply.FreeSpace), nil
}

// Renew renews a session, and returns the inodes that were revoked from it, with their locks, while it was
// unresponsive. Unless acknowledge is 0, it is one of those inodes, which the session may then lock and write again.
func (c Client) Renew(ctx context.Context, session, acknowledge uint64) (revoked []uint64, _ error) {
	var reply protocol.KeepOpenReply
	request := protocol.KeepOpenRequest{Session: session, Acknowledge: acknowledge}
	err := c.call(ctx, protocol.KeepOpen, leader.Request{Body: request, Out: &reply})
	if err == nil && reply.Clock != 0 {
		clientcore.Of(c.client).RecordClusterTime(time.UnixMilli(reply.Clock))
	}
	return reply.Revoked, err
}

// Locks is client.Client.Locks with the renewals of each holder.
func (c Client) Locks(ctx context.Context, name string) ([]protocol.Lock, error) {
	var reply protocol.LocksReply
	err := clientcore.Of(c.client).Names().At(ctx, name, namenodes.FollowLast, func(path dfs.Path) error {
		return c.call(ctx, protocol.ListLocks, leader.Request{Query: namenodes.PathQuery(path), Out: &reply})
	})
	return reply.Locks, c.public(err)
}

// Lock sets a lock, pins the file, and returns the file as it is then. It waits up to a second for a
// conflict to end. Errors: ErrLocked, ErrTooLarge.
func (c Client) Lock(ctx context.Context, at dfs.Ref, lock dfs.FileLock, wait time.Duration) (Touched, error) {
	request := protocol.LockFileRequest{At: at, Lock: lock, Wait: uint64(max(0, wait.Milliseconds()))}
	var reply protocol.Inodes
	err := c.call(ctx, protocol.LockFile, leader.Request{Body: request, Out: &reply})
	if err == nil && reply.Conflict != nil {
		err = dfs.Errorf(dfs.Locked, "inode %d is locked; wait, or see who holds it with 'dfs lock ls'", at.Inode)
	}
	return c.touchedOf(&reply), c.public(err)
}

// TestLock returns a lock that is in the way of one, or one of the kind dfs.LockNone.
func (c Client) TestLock(ctx context.Context, at dfs.Ref, lock dfs.FileLock) (dfs.FileLock, error) {
	request := protocol.LockFileRequest{At: at, Lock: lock, Test: true}
	var reply protocol.Inodes
	if err := c.call(ctx, protocol.LockFile, leader.Request{Body: request, Out: &reply}); err != nil || reply.Conflict == nil {
		return dfs.FileLock{Kind: dfs.LockNone}, err
	}
	return *reply.Conflict, nil
}
