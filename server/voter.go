package server

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/namenode/backup/bucket"
	"github.com/dfs-go/dfs-go/namenode/metadir"
	"github.com/dfs-go/dfs-go/server/daemon"
	"github.com/dfs-go/dfs-go/server/internal/entry"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

const (
	restartPause = 15 * time.Second // before a NameNode that has failed is started again
	loadTimeout  = time.Second      // for which a start of the NameNode holds up the rest of the server
)

// voter owns the NameNode of a server: it starts and stops it, and has it join the Raft
// group when the leader invites it. rejoin.go lists its states. The server's lock guards all but the atomic fields.
//
// A NameNode first loads (start sets load), then runs (finishLoad clears load and sets node), and is then closed (stop
// clears node). A load that ends, or a NameNode that fails, is noticed by the next round, in reapLoad or reap.
type voter struct {
	dir      *serverdir.Dir
	plan     *serverPlan
	record   *serverdir.Record
	logger   hclog.Logger
	client   *client.Client
	members  func() []string // base URLs
	freePort func() error    // stops the relay, which has the port of the NameNode
	end      func(error)     // ends the whole server
	wake     func()          // has the next round begin at once

	load     *pendingLoad       // nil unless a NameNode is being opened; node is nil then
	node     *namenode.NameNode // nil while this machine has none
	close    func() error       // closes node; it may be called more than once
	ended    chan error         // receives the failure of node, after node was closed
	watching sync.WaitGroup     // the goroutine that waits for that failure

	trouble        trouble // why the NameNode does not run
	loggedKeptOut  bool    // stayOut has logged its advice
	backupsRetired bool    // retireBackups has run since the server last had a NameNode

	// For readers without the lock.
	running atomic.Pointer[namenode.NameNode] // the same as node
	loading atomic.Bool                       // there is a load
	keptOut atomic.Bool                       // an operator, a recovery or a restore has removed it from the group
	problem atomic.Pointer[string]            // for the status; nil for none
}

// open starts the NameNode with the server. A damaged meta-dir does not keep the other roles from
// starting; a wrong setting does.
func (v *voter) open(ctx context.Context) error {
	v.keptOut.Store(v.plan.wasRemoved())
	if !v.plan.startsWithNameNode(v.record) {
		v.rescueAuditLogs()
		if v.plan.wasRemoved() { // only then is there a meta-dir to put the link in
			v.linkAuditLog()
		}
		return nil
	}
	err := v.start(ctx)
	if v.load != nil {
		v.load.first = true // the load goes on; if it fails, reapLoad calls evaluateStart
	}
	return v.evaluateStart(err)
}

// evaluateStart judges the result of the NameNode's start in open, and returns the failure if the server must end
// for it. A corrupt meta-dir is only recorded, unless the NameNode is indispensable.
func (v *voter) evaluateStart(failure error) error {
	if dfs.CodeOf(failure) != dfs.Corrupt || v.indispensable() {
		return failure
	}
	const unusable = true
	v.recordFailure(failure, unusable)
	return nil
}

// indispensable tells whether the server is of no use without its NameNode: its first start is not complete, or it
// knows of no other NameNode.
func (v *voter) indispensable() bool {
	return !v.record.Welcomed || slices.Equal(v.members(), []string{v.plan.self.URL()})
}

// start starts the NameNode, and waits up to loadTimeout for it to load. If the load takes longer, start returns
// nil, and reapLoad takes the result in a later round.
func (v *voter) start(ctx context.Context) error {
	if err := v.freePort(); err != nil {
		return err
	}
	v.rescueAuditLogs()
	node, err := v.plan.newNameNode(v.record, v.members())
	if err != nil {
		return fmt.Errorf("start the NameNode: %w", err)
	}
	v.load = beginLoad(ctx, node, v.end, v.wake)
	v.loading.Store(true)
	select {
	case <-v.load.done:
		return v.finishLoad()
	case <-time.After(loadTimeout):
		v.problem.Store(nil) // the status shows no earlier failure while the NameNode loads
		return nil
	}
}

// finishLoad waits for the load, and takes over its NameNode.
func (v *voter) finishLoad() error {
	load := v.load
	<-load.done
	v.load = nil
	defer v.loading.Store(false)
	if load.err != nil {
		return fmt.Errorf("start the NameNode: %w", load.err)
	}
	v.adopt(load.ctx, load.node)
	return nil
}

// adopt takes over a NameNode that is open. If the NameNode fails later, a goroutine closes it, and passes the failure
// to reap.
func (v *voter) adopt(ctx context.Context, node *namenode.NameNode) {
	v.linkAuditLog()
	closeOnce := sync.OnceValue(func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), daemon.StopTimeout)
		defer cancel()
		return node.Close(ctx)
	})
	// A second caller waits on this lock, not on the sync.Mutex inside closeOnce, because a goroutine that waits on a
	// sync.Mutex stops the virtual clock of a simulation (testing/synctest).
	var closing iolock.Mutex
	closeNode := func() error {
		closing.Lock()
		defer closing.Unlock()
		return closeOnce()
	}
	ended := make(chan error, 1)
	v.node, v.close, v.ended = node, closeNode, ended
	v.backupsRetired = false
	v.clearFailure()
	v.running.Store(node)
	v.watching.Go(func() {
		failure := node.Wait()
		if failure == nil {
			return
		}
		// A NameNode that hangs on its disk keeps its ports and its lock, so the whole process has to end.
		hanging := time.AfterFunc(2*daemon.StopTimeout, func() { v.end(fmt.Errorf("the NameNode: %w", failure)) })
		defer hanging.Stop()
		_ = closeNode() // stop gets the same error, and returns it
		ended <- failure
		v.wake() // nobody answers on its port until a round has started the relay
	})
}

// doubtsLeader tells the DataNode whether the leader's state may have been rolled back. That is so until the NameNode
// has compared its log with the leader's, and so also while it loads.
func (v *voter) doubtsLeader() bool {
	if v.loading.Load() {
		return true
	}
	node := v.running.Load()
	return node != nil && node.DoubtsLeader()
}

// stop cancels a load, and closes the NameNode, if there is one.
func (v *voter) stop() error {
	if v.load != nil {
		v.load.cancel()
		if err := v.finishLoad(); err != nil && !errors.Is(err, context.Canceled) {
			return err
		}
	}
	if v.node == nil {
		return nil
	}
	err := v.close()
	v.watching.Wait()
	v.node, v.ended = nil, nil
	v.running.Store(nil)
	return err
}

// reapLoad handles a load that has ended. It takes over the NameNode, or records the failure, or ends the server.
func (v *voter) reapLoad() {
	if v.load == nil || !v.load.hasEnded() {
		return
	}
	first := v.load.first
	err := v.finishLoad()
	switch {
	case err == nil:
	case errors.Is(err, context.Canceled): // the server stops
	case first:
		if fatal := v.evaluateStart(err); fatal != nil {
			v.end(fatal)
		}
	default:
		v.recordFailure(err, dfs.CodeOf(err) == dfs.Corrupt)
	}
}

// reap cleans up after a NameNode that has ended by itself, and records the failure or ends the server. It returns
// only the error of closing the NameNode. It needs no leader.
func (v *voter) reap() error {
	select {
	case failure := <-v.ended:
		err := v.stop()
		switch code := dfs.CodeOf(failure); {
		case v.plan.wasRemoved(): // no failure: it was removed from the group
		case v.record.Peers != "" && code == dfs.Conflict:
			// This founder was refused by a cluster that exists already. learnCluster makes it join that cluster.
			const unusable = false
			v.recordFailure(failure, unusable)
		case v.indispensable():
			v.end(fmt.Errorf("the NameNode: %w", failure))
		default:
			unusable := code == dfs.Conflict || code == dfs.Corrupt
			v.recordFailure(failure, unusable)
		}
		return err
	default:
		return nil
	}
}

// restart starts a failed NameNode again, after restartPause. It does not wait for a leader, because the quorum may
// depend on this NameNode.
func (v *voter) restart(ctx context.Context) {
	due := v.trouble.failure != nil && time.Since(v.trouble.at) >= restartPause
	if !due || v.load != nil || !v.plan.startsWithNameNode(v.record) {
		return
	}
	if err := v.start(ctx); err != nil {
		v.recordFailure(err, dfs.CodeOf(err) == dfs.Corrupt)
	}
}

// rescueAuditLogs moves audit logs out of meta-dirs, which an operator may delete. It only logs a failure: a full disk
// must not keep the NameNode from voting.
func (v *voter) rescueAuditLogs() {
	if err := v.dir.RescueAuditLogs(v.plan.nameNode.AuditFile); err != nil {
		v.logger.Warn("an audit log cannot be moved out of a meta-dir; do not delete that directory", "error", err)
	}
}

func (v *voter) linkAuditLog() {
	if err := v.dir.LinkAuditLog(); err != nil {
		v.logger.Warn("meta/audit.log does not lead to the audit log", "path", v.dir.File(serverdir.Audit), "error", err)
	}
}

// current returns the NameNode that runs or loads; nil for none.
func (v *voter) current() *namenode.NameNode {
	if v.load != nil {
		return v.load.node
	}
	return v.node
}

func (v *voter) hasNameNode() bool { return v.current() != nil }

func (v *voter) isListed(group entry.Group) bool {
	return slices.ContainsFunc(group.Members, func(m admin.Member) bool { return m.ID == string(v.record.NameNodeID) })
}

// isInvited tells whether this server should ask to be added to the group.
func (v *voter) isInvited(group entry.Group) bool {
	return group.Plan.Invited == v.record.DataNodeID
}

// expectsChange tells whether this server may soon have to start or stop its NameNode.
func (v *voter) expectsChange(group entry.Group) bool {
	mayBeInvited := len(group.Members) < group.Plan.Voters && !v.isListed(group)
	return v.isInvited(group) || mayBeInvited
}

// follow acts on the Raft group as its leader describes it.
func (v *voter) follow(ctx context.Context, group entry.Group) error {
	if v.load != nil {
		return nil
	}
	mayJoin, err := v.reconcileMetaDir(ctx, group)
	if mayJoin {
		err = v.join(ctx, group)
	}
	if !v.hasNameNode() && !v.isListed(group) {
		err = errors.Join(err, v.retireBackups())
	}
	return err
}

// join starts the NameNode of a server that is invited or listed, and asks the leader to add it unless it is listed.
// On any other server, it stops a NameNode that still waits to be added.
func (v *voter) join(ctx context.Context, group entry.Group) error {
	meta, _ := metadir.ReadIdentity(v.plan.nameNode.MetaDir) // the NameNode explains an error
	runsWithState := v.node != nil && meta.ClusterID != ""
	if meta.Removed || runsWithState {
		return nil // the NameNode is a member, or was one and learns of its removal by itself
	}
	listed := v.isListed(group)
	if !listed && !v.isInvited(group) {
		v.clearFailure()
		return v.stop() // if it has one, the invitation was withdrawn
	}
	if v.node == nil {
		if err := v.start(ctx); err != nil {
			v.report(err.Error())
			return localFailure{err}
		}
	}
	if listed || v.load != nil {
		return nil
	}
	self := admin.Address{ID: string(v.record.NameNodeID), RaftAddr: v.plan.nameNode.RaftAdvertise, URL: v.plan.self.URL()}
	maxMembers := max(v.record.Voters, len(group.Members)+1) // it is not added if others have filled the group by now
	err := entry.Volunteer(ctx, v.client, self, maxMembers)
	if dfs.CodeOf(err) == dfs.Forbidden { // this meta-dir was removed before it got any state
		return errors.Join(v.stop(), v.setAside())
	}
	return err
}

// retireBackups moves the backups of a former voter aside. They only grow older, and must not be taken for current
// ones.
func (v *voter) retireBackups() error {
	dir := v.plan.nameNode.BackupDir
	if v.backupsRetired || dir == "" || bucket.IsURL(dir) { // a bucket is shared with the voters, who keep it current
		return nil
	}
	cluster, id := v.record.ClusterID, v.record.NameNodeID
	done := make(chan error, 1)
	go func() { // on a network file system that hangs, it ends with the process
		moved, err := serverdir.RetireBackups(dir, cluster, id)
		if moved > 0 {
			v.logger.Info("this server has no vote, so its backups were set aside; the voters have the current ones", "path", filepath.Join(dir, serverdir.OutdatedBackups))
		}
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil {
			return fmt.Errorf("set the backups of a former voter aside: %w", err)
		}
	case <-time.After(roundTimeout):
		v.logger.Warn("the backup-dir does not respond, so outdated backups may still be there", "path", dir)
	}
	v.backupsRetired = true
	return nil
}
