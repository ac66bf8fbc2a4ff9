package client

import (
	"context"
	"net/url"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Fork returns a Client with the same Config and its own connections. The caller must close it.
func (c *Client) Fork() (*Client, error) { return New(c.config) }

// ActAs has all later requests of the Client count as those of a session, whose delegations they do not recall.
// A Client that is bound to an exclusive session stays so.
func (i Inodes) ActAs(session uint64) { i.c.session.NameNodes.SetSession(dfs.Session{Token: session}) }

// DelegationTime is how long a delegation can be relied on, from when the request was sent that has granted or
// renewed it without a recall.
const DelegationTime = 2 * time.Second

// Delegation is a subtree that nobody else changes while it lasts. Nobody else reads a subtree that is delegated
// for writing. Client.Release returns it.
type Delegation struct {
	Token      uint64
	Index      uint64 // of the change that has granted it: see Inode.Index
	FirstInode uint64 // of those that are reserved
	Quota      bool   // one on bytes applies
	Snapshots  bool   // some directory in it has one, so that removing it may fail
	Recalled   bool   // already
	Replay     bool   // Operations.Replay may be set
}

// UnlessAudited returns an Inodes whose delegations hide no open from an audit log. While the leader writes such a log,
// Delegate fails with ErrConflict. RenewDelegation reports a recall once the log is on.
func (i Inodes) UnlessAudited() Inodes {
	i.unlessAudited = true
	return i
}

func (i Inodes) delegationQuery() url.Values {
	query := make(url.Values)
	if i.unlessAudited {
		query.Set(protocol.QueryUnlessAudited, "true")
	}
	return query
}

// Delegate asks for a delegation for the session of ActAs. One for writing reserves so many inode numbers.
// Errors: ErrLocked where none is granted, ErrUnavailable if none is just now.
func (i Inodes) Delegate(ctx context.Context, dir string, write bool, inodes int) (Delegation, error) {
	var reply protocol.Delegation
	request := protocol.DelegateRequest{Path: dir, Write: write, Inodes: inodes}
	err := i.c.names.Call(ctx, protocol.Delegate, leader.Call{Query: i.delegationQuery(), Body: request, Out: &reply})
	return Delegation(reply), outcome(err)
}

// RenewDelegation renews one, and waits up to a second for its recall. Errors: ErrConflict when it has ended.
func (i Inodes) RenewDelegation(ctx context.Context, token uint64, wait time.Duration) (recalled bool, _ error) {
	query := i.delegationQuery()
	setNumber(query, protocol.QueryDelegation, token)
	setNumber(query, protocol.QueryWait, uint64(max(0, wait.Milliseconds())))
	var reply protocol.DelegationState
	err := i.c.names.Call(ctx, protocol.RenewDelegation, leader.Call{Query: query, Out: &reply})
	return reply.Recalled, outcome(err)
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

// Operation is a change under a write delegation. The Inode of At is required: for something new, a reserved one
// that is higher than those used before.
type Operation struct {
	Kind       string
	At         Ref
	Attributes Attributes
	Session    uint64 // pins a file that is made or unlinked, if it can

	// These count only with Operations.Replay.
	Time     time.Time  // unless zero, that of the change, to the millisecond
	Version  uint64     // unless 0, what the content of the file must still be after a revocation
	Previous Attributes // the values that Attributes replace, which must still be there then
}

// Operations are consecutive ones of a delegation. Sending them again does no harm.
type Operations struct {
	Delegation uint64
	After      uint64 // how many come before these
	List       []Operation
	// Replay has them applied also after a revocation, unless another client has changed their inodes. An error
	// is then that of the first in the List, which is given up by counting it in After.
	Replay bool
}

// request returns nil for none.
func (o Operations) request() *protocol.Operations {
	if len(o.List) == 0 {
		return nil
	}
	r := &protocol.Operations{Delegation: o.Delegation, After: o.After, Replay: o.Replay}
	for _, op := range o.List {
		sent := protocol.Operation{Kind: op.Kind, At: dfs.Ref(op.At), Attributes: op.Attributes.packed, Session: op.Session}
		if o.Replay {
			sent.Version, sent.Previous = op.Version, op.Previous.packed
			sent.Time = max(0, op.Time.UnixMilli())
		}
		r.Operations = append(r.Operations, sent)
	}
	return r
}

// Apply applies operations up to the first that fails, and returns how many of the delegation were applied in all.
// An error is that of the first which was not applied before, or ErrConflict when the delegation has ended.
func (i Inodes) Apply(ctx context.Context, operations Operations) (applied uint64, _ error) {
	var reply protocol.OperationsReply
	err := i.c.names.Call(ctx, protocol.ApplyOperations, leader.Call{Body: operations.request(), Out: &reply})
	return reply.Applied, outcome(err)
}

// Committed is the outcome of a request that has committed changes of a draft.
type Committed struct {
	Applied uint64 // as from Inodes.Apply; 0 if it is not known
	File    Inode  // zero if it is not known
}

// Around has every request that commits changes of a shared draft made by a function, which must call send or
// return an error. It may call send again after a refusal. The operations, which may be none, are applied before the changes and in the same commit.
func (d *Draft) Around(around func(ctx context.Context, send func(before Operations) (Committed, error)) error) {
	d.around = func(ctx context.Context, send func(*protocol.Operations) (*protocol.WriteReply, error)) error {
		return around(ctx, func(before Operations) (Committed, error) {
			reply, err := send(before.request())
			if err != nil {
				return Committed{}, outcome(err)
			}
			committed := Committed{Applied: reply.Applied}
			if reply.File != nil && len(reply.File.Inodes) > 0 {
				committed.File = inodesOf(reply.File)[0]
			}
			return committed, nil
		})
	}
}
