package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/namenode/metadir"
	"github.com/dfs-go/dfs-go/server/internal/entry"
)

// The states of a server's vote. The leader decides who votes (namenode/internal/leader); a server
// derives its state in each round from its meta-dir and from the Raft group. In every state without
// a NameNode, the relay answers on its port. While a NameNode loads, the state does not change.
// "Listed" means that the Raft group has a member with the ID of this server's NameNode.
//
//	state      NameNode  listed  meta-dir
//	spare      no        no      none, or one without state
//	invited    runs      no      without state
//	member     runs      yes     it gets its vote from the leader when it has caught up
//	failed     no        either  as it was, damaged or lost; the status shows voter.trouble
//	removed    no        no      marked as removed
//	kept out   no        no      marked as removed, or of an earlier generation; the status names the server
//	witness    either    either  has commits that the group has lost in a rollback; it is never touched
//
//	spare    -> invited   the leader names this server
//	invited  -> member    the leader has added it
//	invited  -> spare     the leader has withdrawn the invitation
//	member   -> failed    the NameNode ends with an error
//	failed   -> member    a start succeeds; one is tried every restartPause
//	failed   -> spare     its state is outdated, damaged or lost, and the group has a leader: see rejoin
//	member   -> removed   the leader tells the NameNode that it is no member
//	removed  -> spare     the leader has replaced it; the meta-dir is set aside
//	removed  -> kept out  otherwise: an operator has removed it, or the group is of a later generation
//	kept out -> spare     an operator runs 'dfs admin join', which sets the meta-dir aside, or deletes it

// rejoinPause is the least time between two rejoins after a failure. Each rejoin sets a meta-dir aside, so a disk
// that damages every meta-dir would otherwise fill up with them.
const rejoinPause = time.Hour

// trouble is why the NameNode does not run although it should.
type trouble struct {
	failure  error     // nil for none
	at       time.Time // of the failure
	unusable bool      // the meta-dir is damaged or outdated, so a restart will hardly help
	rejoined time.Time // when rejoin last succeeded; zero for never
}

// recordFailure logs and reports that the NameNode has failed, and has restart try it again after restartPause.
func (v *voter) recordFailure(failure error, unusable bool) {
	v.trouble.failure, v.trouble.at, v.trouble.unusable = failure, time.Now(), unusable
	v.logger.Error("this server continues without its NameNode, and retries", "error", failure)
	v.report(failure.Error())
}

func (v *voter) clearFailure() {
	v.trouble.failure = nil
	v.problem.Store(nil)
}

// report sets the problem that the status shows for this server's NameNode.
func (v *voter) report(problem string) {
	problem = fmt.Sprintf("%.1000s", problem)
	v.problem.Store(&problem)
}

// reconcileMetaDir compares the meta-dir with the Raft group, and makes the transitions of the table above that set
// a meta-dir aside. It returns true if the meta-dir is not in the way, so that the caller may go on to join.
func (v *voter) reconcileMetaDir(ctx context.Context, group entry.Group) (mayJoin bool, err error) {
	dir := v.plan.nameNode.MetaDir
	listed := v.isListed(group)
	// The state "witness": the meta-dir is the proof of a rollback. Leave it alone also if that cannot be ruled out.
	if proof, err := cluster.HoldsConflict(filepath.Join(dir, "raft")); err != nil || proof {
		if proof {
			v.report("its meta-dir has acknowledged changes that the other NameNodes have lost in a rollback; do not wipe it")
		}
		return false, err
	}
	meta, readErr := metadir.ReadIdentity(dir)
	hasState := meta.ClusterID != ""
	running := v.node != nil
	noMetaDir := errors.Is(readErr, fs.ErrNotExist) && !running

	// A restore or a recovery begins a new generation. A meta-dir of an earlier one may have changes that the new group
	// never had.
	sameGeneration := string(meta.ClusterID) == group.ClusterID && meta.Generation == group.Generation
	sameHistory := !hasState || sameGeneration

	// A former member is kept out, unless the leader itself has replaced it. A NameNode that runs with state, but is
	// not listed, is a former member that has not learnt of its removal yet.
	wasMember := meta.Removed || !sameHistory || (running && hasState)
	mayReturn := sameHistory && group.HasReplaced(v.record.NameNodeID)
	keptOut := wasMember && !listed && !mayReturn
	v.keptOut.Store(keptOut)

	switch {
	case noMetaDir && !listed: // a spare
		v.clearFailure()
		return true, nil
	case noMetaDir && v.record.Welcomed: // failed -> spare
		v.report("its meta-dir is lost")
		return false, v.rejoin(ctx, listed)
	case keptOut && group.Readmits(v.record.DataNodeID): // kept out -> spare
		return false, v.comeBack()
	case meta.Removed && (running || listed):
		return false, nil // the NameNode is just ending, or group was read before the removal
	case meta.Removed && mayReturn: // removed -> spare
		v.clearFailure()
		return false, v.setAside()
	case meta.Removed: // removed -> kept out
		v.stayOut()
		return false, nil
	case v.trouble.failure == nil: // invited, or a member
		return true, nil
	case v.trouble.unusable && sameHistory && v.trouble.rejoinPauseIsOver(): // failed -> spare
		return false, v.rejoin(ctx, listed)
	}
	return false, nil // any other failure is left to voter.restart
}

func (t *trouble) rejoinPauseIsOver() bool {
	return t.rejoined.IsZero() || time.Since(t.rejoined) > rejoinPause
}

// stayOut clears the failure of a NameNode that is kept out, and logs once how the operator can readmit it.
func (v *voter) stayOut() {
	v.clearFailure()
	if !v.loggedKeptOut {
		v.loggedKeptOut = true
		v.logger.Info("this server continues without a NameNode; to let it vote again, run 'dfs admin join "+string(v.record.DataNodeID)+"'", "meta_dir", v.plan.nameNode.MetaDir)
	}
}

// comeBack makes a server that was kept out a spare.
func (v *voter) comeBack() error {
	if err := v.stop(); err != nil {
		return err
	}
	if err := v.setAside(); err != nil {
		v.report(err.Error())
		return err
	}
	v.clearFailure()
	v.loggedKeptOut = false
	return nil
}

// rejoin sets the meta-dir aside and removes this NameNode from the Raft group, so that it can join as a new
// member. No commit is lost: a leader that was elected without this NameNode has them all. The exception is a
// rollback, so rejoin refuses while the status reports one.
func (v *voter) rejoin(ctx context.Context, listed bool) error {
	operator, id := admin.New(v.client), string(v.record.NameNodeID)
	status, err := operator.Status(ctx)
	if err != nil {
		return err
	}
	if status.Leader == "" || status.Has(health.RolledBack) {
		return dfs.Errorf(dfs.Unavailable, "the NameNode rejoins once there is a leader that has all changes; see 'dfs status'")
	}
	for _, n := range status.NameNodes {
		if n.ID == id && n.Reachable {
			return dfs.Errorf(dfs.Unavailable, "the NameNode does not rejoin while %s responds at %s", id, n.URL)
		}
	}
	if err := v.setAside(); err != nil {
		v.report(err.Error())
		return err
	}
	if listed {
		if err := operator.RemoveMember(entry.ByItself(ctx), id); err != nil {
			return err
		}
	}
	v.logger.Info("the NameNode has left the Raft group, to join it as a new member")
	v.trouble.rejoined = time.Now()
	v.clearFailure()
	return nil
}

// setAside renames the meta-dir to DIR.old-TIME, unless it is missing or empty.
func (v *voter) setAside() error {
	dir := filepath.Clean(v.plan.nameNode.MetaDir)
	info, err := os.Lstat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if entries, unread := os.ReadDir(dir); unread == nil && len(entries) == 0 {
		return nil // it may be a mount point
	}
	if err == nil && !info.IsDir() {
		err = errors.New("it is a link, and a new one would be on another disk")
	}
	aside := dir + ".old-" + time.Now().UTC().Format("20060102T150405")
	if err == nil {
		err = os.Rename(dir, aside)
	}
	if err != nil {
		return fmt.Errorf("%s cannot be set aside (%w); move its content away, and the NameNode rejoins", dir, err)
	}
	v.rescueAuditLogs()
	v.logger.Warn("the old meta-dir was set aside; delete it once the cluster is healthy", "path", aside)
	return durable.SyncDir(filepath.Dir(dir))
}
