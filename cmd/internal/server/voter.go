package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/daemon"
	"github.com/dfs-go/dfs-go/cmd/internal/server/entry"
	"github.com/dfs-go/dfs-go/cmd/internal/server/serverdir"
	"github.com/dfs-go/dfs-go/cmd/internal/server/votes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/namenode/metadir"
)

const (
	reviewPause  = 5 * time.Second  // between two looks at where the votes are
	restartPause = 15 * time.Second // before a NameNode that has failed is started again
)

// voter owns the NameNode of a server: it starts and stops it, and has it join and leave the Raft
// group. The server's lock guards all but the atomic fields.
type voter struct {
	dir      *serverdir.Dir
	plan     *serverPlan
	record   *serverdir.Record
	logger   hclog.Logger
	client   *client.Client
	members  func() []string // base URLs
	freePort func() error    // of the NameNode
	end      func(error)     // the whole server

	node     *namenode.NameNode // nil while this machine has none
	close    func() error       // of node; it may be called again
	ended    chan error         // gets why node has ended, once it is closed
	watching sync.WaitGroup

	trouble  trouble
	standing standing
	observer votes.Observer
	reviewed time.Time
	joinUpTo int // from the last review

	running  atomic.Pointer[namenode.NameNode] // node, for those without the lock
	staysOut atomic.Bool                       // an operator has removed it from the group
	problem  atomic.Pointer[string]            // for the status; nil for none
}

// open starts the NameNode with the server. A damaged meta-dir does not keep the other roles from
// starting; a wrong setting does.
func (v *voter) open(ctx context.Context) error {
	v.staysOut.Store(v.plan.wasRemoved() && !v.mayRejoin())
	if !v.plan.hasNameNode(v.record) {
		return nil
	}
	v.setMayRejoin(v.record.Welcomed) // its vote may have moved while it was away
	err := v.start(ctx)
	if dfs.CodeOf(err) != dfs.Corrupt || v.indispensable() {
		return err
	}
	v.noteFailure(err, true)
	return nil
}

// indispensable tells whether the server is of no use without its NameNode.
func (v *voter) indispensable() bool {
	return !v.record.Welcomed || slices.Equal(v.members(), []string{v.plan.self.URL()})
}

func (v *voter) start(ctx context.Context) error {
	if err := v.freePort(); err != nil {
		return err
	}
	node, err := v.plan.newNameNode(v.record, v.members())
	if err == nil {
		err = node.Open(ctx)
	}
	if err != nil {
		return fmt.Errorf("start the NameNode: %w", err)
	}
	closeOnce := sync.OnceValue(func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), daemon.StopTimeout)
		defer cancel()
		return node.Close(ctx)
	})
	var closing iolock.Mutex // a second caller that waits inside closeOnce would stop a virtual clock
	closeNode := func() error {
		closing.Lock()
		defer closing.Unlock()
		return closeOnce()
	}
	ended := make(chan error, 1)
	v.node, v.close, v.ended = node, closeNode, ended
	v.clearFailure()
	v.running.Store(node)
	v.watching.Go(func() {
		failure := node.Wait()
		if failure == nil {
			return
		}
		// One that hangs on its disk keeps its ports and its lock, which only the end of the process frees.
		hanging := time.AfterFunc(2*daemon.StopTimeout, func() { v.end(fmt.Errorf("the NameNode: %w", failure)) })
		defer hanging.Stop()
		_ = closeNode() // stop returns the same
		ended <- failure
	})
	return nil
}

// doubtsLeader is datanode.Config.DoubtsLeader.
func (v *voter) doubtsLeader() bool {
	node := v.running.Load()
	return node != nil && node.DoubtsLeader()
}

func (v *voter) stop() error {
	if v.node == nil {
		return nil
	}
	err := v.close()
	v.watching.Wait()
	v.node, v.ended = nil, nil
	v.running.Store(nil)
	return err
}

// reap takes note of a NameNode that has ended by itself. It needs no leader.
func (v *voter) reap() error {
	select {
	case failure := <-v.ended:
		err := v.stop()
		switch code := dfs.CodeOf(failure); {
		case v.plan.wasRemoved():
		case v.indispensable():
			v.end(fmt.Errorf("the NameNode: %w", failure))
		default:
			v.noteFailure(failure, code == dfs.Conflict || code == dfs.Corrupt)
		}
		return err
	default:
		return nil
	}
}

// restart tries a NameNode again that has failed. It needs no leader, as the quorum may depend on it.
func (v *voter) restart(ctx context.Context) {
	if v.trouble.failure == nil || time.Since(v.trouble.at) < restartPause || !v.plan.hasNameNode(v.record) {
		return
	}
	if err := v.start(ctx); err != nil {
		v.noteFailure(err, dfs.CodeOf(err) == dfs.Corrupt)
	}
}

func (v *voter) isListed(group admin.Group) bool {
	return slices.ContainsFunc(group.Members, func(m admin.Member) bool { return m.ID == string(v.record.NameNodeID) })
}

// follow acts on the Raft group as its leader describes it.
func (v *voter) follow(ctx context.Context, group admin.Group) error {
	if ready, err := v.tendState(ctx, group); !ready {
		return err
	}
	var err error
	if time.Since(v.reviewed) >= reviewPause {
		err = v.review(ctx)
	}
	return errors.Join(err, v.join(ctx, group))
}

// review makes this server's part of moving the votes to where they belong.
func (v *voter) review(ctx context.Context) error {
	v.reviewed, v.joinUpTo = time.Now(), 0
	if !v.record.Welcomed {
		return nil
	}
	status, err := admin.New(v.client).Status(ctx)
	if err != nil {
		return err
	}
	name := string(v.record.DataNodeID)
	step := votes.Next(name, v.observer.Servers(&status, time.Now()))
	v.joinUpTo = step.JoinUpTo
	for _, s := range status.ServerList() {
		if s.Name != step.Remove {
			continue
		}
		if s.Name == name {
			v.standing.yielded = time.Now()
			v.setMayRejoin(true)
			v.logger.Info("this server gives up its vote, as the Raft group has a member too many")
		} else {
			v.logger.Warn("a server that does not respond loses its vote to another", "server", s.Name)
		}
		return entry.Remove(ctx, v.client, s.NameNode.ID, step.Keep)
	}
	return nil
}

// join adds a NameNode on this machine to a group that has too few, or whose votes it spreads over
// more racks. Of several servers that try at once, the leader accepts as many as are needed.
func (v *voter) join(ctx context.Context, group admin.Group) error {
	meta, _ := metadir.ReadIdentity(v.plan.nameNode.MetaDir) // the NameNode explains an error
	if meta.Removed || v.node != nil && meta.ClusterID != "" {
		return nil // it is a member, or finds out by itself that it is none any more
	}
	listed, limit := v.isListed(group), max(v.record.Voters, v.joinUpTo)
	v.joinUpTo = 0 // it holds only for the status that it came from
	if !listed && len(group.Members) >= limit {
		return v.stop() // if it has one, another server was quicker
	}
	if v.node == nil {
		if err := v.start(ctx); err != nil {
			return err
		}
	}
	if listed {
		return nil
	}
	v.logger.Debug("this server asks for a vote", "members", len(group.Members), "limit", limit)
	return entry.Volunteer(ctx, v.client, admin.Address{ID: string(v.record.NameNodeID), RaftAddr: v.plan.nameNode.RaftAdvertise, URL: v.plan.self.URL()}, limit)
}
