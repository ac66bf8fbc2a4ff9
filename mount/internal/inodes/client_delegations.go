//go:build linux

package inodes

import (
	"context"
	"net/url"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// These are the requests for delegations: leases on a subtree, under which a mount answers from its cache or queues
// changes. mount/internal/delegation/doc.go describes the protocol.

// ActAs makes all later requests of the Client name a session, so that they do not recall that session's delegations.
// It has no effect on a Client that is bound to an exclusive session.
func (c Client) ActAs(session uint64) {
	clientcore.Of(c.client).NameNodes.SetSession(dfs.Session{Token: session})
}

// DelegationTime is how long a delegation can be relied on. It counts from the sending of the request that granted the
// delegation, or that last renewed it without a recall.
const DelegationTime = 2 * time.Second

// UnlessAudited returns a Client whose delegations hide no open from an audit log. While the leader writes such a log,
// Delegate fails with ErrConflict. RenewDelegation reports a recall once the log is on.
func (c Client) UnlessAudited() Client {
	c.unlessAudited = true
	return c
}

func (c Client) delegationQuery() url.Values {
	query := make(url.Values)
	if c.unlessAudited {
		query.Set(protocol.QueryUnlessAudited, "true")
	}
	return query
}

// Delegate asks for a delegation on the subtree dir, for the session of ActAs. Nobody else changes the subtree while
// the delegation lasts. With write, nobody else reads it either, and the cluster reserves inodes inode numbers.
// Errors: ErrLocked if this subtree cannot be delegated, ErrUnavailable if it cannot just now.
func (c Client) Delegate(ctx context.Context, dir string, write bool, inodes int) (protocol.Delegation, error) {
	var reply protocol.Delegation
	request := protocol.DelegateRequest{Path: dir, Write: write, Inodes: inodes}
	err := c.call(ctx, protocol.Delegate, leader.Request{Query: c.delegationQuery(), Body: request, Out: &reply})
	return reply, err
}

// RenewDelegation renews a delegation, and waits up to a second for its recall. Errors: ErrConflict when it has
// ended.
func (c Client) RenewDelegation(ctx context.Context, token uint64, wait time.Duration) (recalled bool, _ error) {
	query := c.delegationQuery()
	setNumber(query, protocol.QueryDelegation, token)
	setNumber(query, protocol.QueryWait, uint64(max(0, wait.Milliseconds())))
	var reply protocol.DelegationState
	err := c.call(ctx, protocol.RenewDelegation, leader.Request{Query: query, Out: &reply})
	return reply.Recalled, err
}

// The kinds of an Operation.
const (
	OperationCreate  = "create" // of a file that is about to be written: see MakeOptions.Unfinished
	OperationMkdir   = "mkdir"
	OperationUnlink  = "unlink"
	OperationRmdir   = "rmdir"
	OperationSetattr = "setattr"
)

// MaxOperations is how many fit into one Operations.
const MaxOperations = 128

// Operation is a change under a write delegation. At.Inode is required. For a new file or directory it is a reserved
// number that is higher than those used before.
type Operation struct {
	Kind       string // OperationCreate or one of the constants after it
	At         dfs.Ref
	Attributes client.Attributes
	Session    uint64 // pins a file that is made or unlinked, if it can

	// These count only with Operations.Replay.
	Time     time.Time         // unless zero, the time of the change, to the millisecond
	Version  uint64            // unless 0, the version that the file's content must still have after a revocation
	Previous client.Attributes // the values that Attributes replace; after a revocation they must still be set
}

// Operations is a batch of consecutive operations of one delegation. Sending a batch again does no harm.
type Operations struct {
	Delegation uint64 // its token
	After      uint64 // how many operations of the delegation come before List
	List       []Operation
	// Replay has the operations applied even after a revocation, unless another client has changed their inodes. An
	// error then concerns the first operation in List. To skip that operation, count it in After of the next batch.
	Replay bool
}

// request converts operations to their wire form. It returns nil if there are none.
func (c Client) request(o Operations) *protocol.Operations {
	if len(o.List) == 0 {
		return nil
	}
	r := &protocol.Operations{Delegation: o.Delegation, After: o.After, Replay: o.Replay}
	for _, op := range o.List {
		sent := protocol.Operation{Kind: op.Kind, At: op.At, Attributes: c.pack(op.Attributes), Session: op.Session}
		if o.Replay {
			sent.Version, sent.Previous = op.Version, c.pack(op.Previous)
			sent.Time = max(0, op.Time.UnixMilli()) // the zero time becomes 0
		}
		r.Operations = append(r.Operations, sent)
	}
	return r
}

// Apply applies a batch up to the first operation that fails, and returns how many operations of the delegation have
// been applied so far. It returns an error only if the batch's first new operation fails, or ErrConflict if the
// delegation has ended.
func (c Client) Apply(ctx context.Context, operations Operations) (applied uint64, _ error) {
	var reply protocol.OperationsReply
	err := c.call(ctx, protocol.ApplyOperations, leader.Request{Body: c.request(operations), Out: &reply})
	return reply.Applied, err
}

// Committed is the result of a request that has committed changes of a write buffer.
type Committed struct {
	Applied uint64 // as from Client.Apply; 0 if it is not known
	File    Inode  // zero if it is not known
}

// Around converts a wrapper of commits, written with this package's types, for writebuffer.Buffer.Around. The wrapper
// calls send to make the commit. The operations that it passes, if any, are applied first and in the same commit.
func (c Client) Around(around func(ctx context.Context, send func(before Operations) (Committed, error)) error) upload.Around {
	return func(ctx context.Context, send func(*protocol.Operations) (*protocol.WriteReply, error)) error {
		return around(ctx, func(before Operations) (Committed, error) {
			reply, err := send(c.request(before))
			if err != nil {
				return Committed{}, c.public(err)
			}
			committed := Committed{Applied: reply.Applied}
			if reply.File != nil && len(reply.File.Inodes) > 0 {
				committed.File = c.inodesOf(reply.File)[0]
			}
			return committed, nil
		})
	}
}
