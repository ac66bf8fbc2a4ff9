package namespace

import (
	"cmp"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

// delegate grants a mount a delegation, a lease on a subtree (see mount/internal/delegation/doc.go). It checks the
// request before it proposes, so that a rejection costs no log entry.
func (n *Namespace) delegate(c *api.Request) (api.Reply, error) {
	var r protocol.DelegateRequest
	if err := c.Decode(&r); err != nil {
		return api.Reply{}, err
	}
	dir, err := c.ParsePath(r.Path)
	audited, bad := n.yieldsToAudit(c)
	command := &fsm.Delegate{Dir: dir, Write: r.Write, Inodes: r.Inodes}
	if err := cmp.Or(err, bad); err != nil {
		return api.Reply{}, err
	}
	l := n.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	result, err, known := n.State.Remembered(c.RequestInfo(), command)
	if !known { // not a retry whose result is remembered
		if audited {
			return api.Reply{}, dfs.Errorf(dfs.Conflict, "%s is not delegated: the audit log would lack its opens; mount with --delegations to accept that", dir)
		}
		if err := n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error { return v.MayDelegate(command) }); err != nil {
			return api.Reply{}, err
		}
		if err := l.Delegations.Admit(dir); err != nil {
			return api.Reply{}, member.Final{Err: err}
		}
		result, err = n.State.Propose(c.Context(), command, c.RequestInfo())
	} else if err == nil { // the reply to a retry renews the delegation, which only a confirmed leader may do
		err = n.State.ReadIndex(c.Context())
	}
	if err != nil {
		return api.Reply{}, err
	}
	token := result.ID
	recalled := l.Delegations.Renew(token)
	reply := protocol.Delegation{Token: token, Index: result.Index, Recalled: isClosed(recalled)}
	err = n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error {
		if r.Write {
			reply.FirstInode = token + 1 // the inode numbers that are reserved for the mount follow the token
			conditions := v.DelegationConditions(dir)
			reply.Quota, reply.Snapshots, reply.Replay = conditions.Quota, conditions.Snapshots, conditions.Replay
		}
		_, err := v.OperationsApplied(token) // fails if the delegation has ended meanwhile
		return err
	})
	return api.OK(reply), err
}

// yieldsToAudit tells whether the audit log is on, and the caller wants no delegation in that case.
func (n *Namespace) yieldsToAudit(c *api.Request) (bool, error) {
	yields, err := c.Flag(protocol.QueryUnlessAudited)
	return yields && n.Guard.Audits(), err
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// checkDelegation fails if a delegation has ended.
func (n *Namespace) checkDelegation(c *api.Request, token uint64) error {
	return n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error {
		_, err := v.OperationsApplied(token)
		return err
	})
}

// renewDelegation renews a delegation as the request arrives, and then long-polls for a recall.
func (n *Namespace) renewDelegation(c *api.Request) (api.Reply, error) {
	token, err := c.Index(protocol.QueryDelegation)
	wait, bad := c.Index(protocol.QueryWait)
	audited, badFlag := n.yieldsToAudit(c)
	if err := cmp.Or(err, bad, badFlag); err != nil {
		return api.Reply{}, err
	}
	if err := n.checkDelegation(c, token); err != nil {
		return api.Reply{}, err
	}
	if audited {
		return api.OK(protocol.DelegationState{Recalled: true}), nil
	}
	l := n.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	recalled := l.Delegations.Renew(token)
	waiting, cancel := waitingFor(c, wait)
	defer cancel()
	select {
	case <-recalled:
	case <-waiting.Done():
	}
	reply := protocol.DelegationState{Recalled: isClosed(recalled)}
	err = n.checkDelegation(c, token) // it may have ended during the wait
	return api.OK(reply), err
}

var operationKinds = map[string]fsm.OperationKind{
	"create": fsm.OperationCreate, "mkdir": fsm.OperationMkdir, "unlink": fsm.OperationUnlink, "rmdir": fsm.OperationRmdir, "setattr": fsm.OperationSetattr,
}

// operationsCommand turns the queued operations of a mount into a command, and notes their paths for the audit log.
func (n *Namespace) operationsCommand(c *api.Request, r *protocol.Operations) (*fsm.ApplyOperations, error) {
	command := &fsm.ApplyOperations{Delegation: r.Delegation, After: r.After}
	var conditions []fsm.OperationConditions
	for _, o := range r.Operations {
		kind, known := operationKinds[o.Kind]
		if !known {
			return nil, dfs.Errorf(dfs.Invalid, "an operation is create, mkdir, unlink, rmdir or setattr, not %.40q", o.Kind)
		}
		if len(o.At.Name) > dfs.MaxNameLength {
			return nil, dfs.CheckName(o.At.Name)
		}
		command.Operations = append(command.Operations, fsm.Operation{Kind: kind, At: o.At, Attributes: o.Attributes, Session: o.Session})
		conditions = append(conditions, fsm.OperationConditions{Time: o.Time, Version: o.Version, Previous: o.Previous})
	}
	if r.Replay { // apply them even after a revocation, on these conditions
		command.Conditions = &conditions
	}
	return command, n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error {
		// Find the path of each operation for the audit log. Errors are ignored here, and left for Apply to report.
		dirs := make(map[uint64]dfs.Path) // by inode; zero if it is not found
		for _, o := range command.Operations {
			if _, known := dirs[o.At.Dir]; !known {
				dirs[o.At.Dir], _ = v.Locate(dfs.Ref{Dir: o.At.Dir})
			}
			path := dirs[o.At.Dir]
			if !path.IsZero() && o.At.Name != "" {
				path, _ = path.Join(o.At.Name)
			}
			if o.Kind == fsm.OperationMkdir { // the state lacks this directory yet, but later operations may name it
				dirs[o.At.Inode] = path
			}
			if !path.IsZero() {
				c.Paths = append(c.Paths, path)
			}
		}
		return nil
	})
}

func (n *Namespace) applyOperations(c *api.Request) (api.Reply, error) {
	var r protocol.Operations
	if err := c.Decode(&r); err != nil {
		return api.Reply{}, err
	}
	command, err := n.operationsCommand(c, &r)
	if err != nil {
		return api.Reply{}, err
	}
	result, err := n.State.Propose(c.Context(), command, c.RequestInfo())
	if err == nil {
		n.recordProgress(r.Delegation)
	}
	return api.OK(protocol.OperationsReply{Applied: result.ID}), err
}

// recordProgress tells the leader that the holder of a lease has stored something. If the lease is a recalled
// delegation, the leader then waits longer for the rest of its queue. A token of 0 means no lease.
func (n *Namespace) recordProgress(token uint64) {
	if l := n.Leading(); l != nil && token != 0 {
		l.Delegations.Progress(token)
	}
}

// proposeAfter proposes a write together with the queued operations that come before it, which may be nil. They share
// a log entry. It returns only the result of the write, which does not depend on that of the operations. The mount
// learns how many of them were applied from the reply (see completeForMount).
func (n *Namespace) proposeAfter(c *api.Request, before *protocol.Operations, write *fsm.Write) (_ fsm.Result, err error) {
	defer func() {
		if err == nil {
			n.recordProgress(write.Session)
		}
	}()
	if before == nil {
		return n.State.Propose(c.Context(), write, c.RequestInfo())
	}
	operations, err := n.operationsCommand(c, before)
	if err != nil {
		return fsm.Result{}, err
	}
	both := []*member.Proposal{{Command: operations, Request: fsm.RequestInfo{By: c.By}}, {Command: write, Request: c.RequestInfo()}}
	n.State.ProposeAll(c.Context(), both)
	return both[1].Result, both[1].Err
}

// completeForMount adds to the reply of a write what a mount needs: the file's inode, and how many of its queued
// operations have been applied.
func completeForMount(c *api.Request, v fsm.View, s *fsm.State, request *protocol.WriteRequest, target fsm.Target, reply *protocol.WriteReply) {
	if request.Before != nil {
		// After an error, Applied is 0. The mount then sends the operations again, and gets the error there.
		reply.Applied, _ = v.OperationsApplied(request.Before.Delegation)
	}
	ref := fsm.RefOf(target.Path)
	ref.Inode = target.Inode
	if found, err := v.Inode(ref); err == nil {
		reply.File = &protocol.Inodes{Inodes: []protocol.Inode{inodeOf(c, found)}, Index: s.AppliedIndex()}
	}
}
