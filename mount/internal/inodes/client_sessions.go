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
// From then on the cluster relies on the Client to pin the files that it reads: it keeps the chunks of an unpinned
// file only for the setting reclaim-grace after the file is deleted.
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
	bound := clientcore.Of(c.client).NameNodes.SetSession(dfs.Session{Token: lease.Token, Exclusive: true})
	if !bound { // give the new lease back
		clientcore.Of(c.client).Names().Tidy(ctx, protocol.EndLease, leader.Request{Body: protocol.Token{Token: lease.Token}})
		return client.Lease{}, c.public(dfs.Errorf(dfs.Invalid, "this client is bound to an exclusive session already; make another client"))
	}
	return lease, nil
}

// KeepOpen renews a session, and unpins and pins up to 512 files each. An unpin also ends the session's locks on the
// file. It returns how many files of pin it has found and pinned. Pins are not counted: one unpin ends them all.
func (c Client) KeepOpen(ctx context.Context, session uint64, unpin []uint64, pin []dfs.Ref) (int, error) {
	request := protocol.KeepOpenRequest{Session: session, Unpin: unpin, Pin: pin}
	var reply protocol.KeepOpenReply
	err := c.call(ctx, protocol.KeepOpen, leader.Request{Body: request, Out: &reply})
	return reply.Pinned, err
}

// OpenToEdit opens a file for writing. In one request it checks the right to edit the file, pins it for the session,
// and returns the open file and the free space. The file is given both by its whole path, name, and by at. Set pinned
// if the session has pinned the file already, which saves a commit.
//
// The File is only for a shared write buffer. Do not read from it, since it may have only the first of its chunks.
// The Room has no ClusterBytes, and is nil if the caller may not know the free space.
//
// Errors: those of Preflight.Edit, KeepOpen and client.Client.Open; ErrNotFound if another file has the name, or the
// session can pin no more. After an error the file may be pinned all the same.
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
	pinFailed := reply.Pinned < len(request.Pin)
	otherFile := reply.File == nil || reply.File.Inode != at.Inode
	if pinFailed || otherFile {
		return nil, nil, c.public(dfs.Errorf(dfs.NotFound, "inode %d could not be pinned at %s", at.Inode, path))
	}
	opened, err := clientcore.Of(c.client).OpenDescribed(context.WithoutCancel(ctx), path, *reply.File)
	if err != nil {
		return nil, nil, err
	}
	return opened, clientcore.Of(c.client).Room(reply.FreeSpace), nil
}

// Renew renews a session, and returns the inodes that were revoked from it, with their locks, while it was
// unresponsive. To lock and write such an inode again, pass it as acknowledge; otherwise pass 0.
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

// TestLock returns a lock that conflicts with the given one. If there is none, the result has the kind dfs.LockNone.
func (c Client) TestLock(ctx context.Context, at dfs.Ref, lock dfs.FileLock) (dfs.FileLock, error) {
	request := protocol.LockFileRequest{At: at, Lock: lock, Test: true}
	var reply protocol.Inodes
	if err := c.call(ctx, protocol.LockFile, leader.Request{Body: request, Out: &reply}); err != nil || reply.Conflict == nil {
		return dfs.FileLock{Kind: dfs.LockNone}, err
	}
	return *reply.Conflict, nil
}
