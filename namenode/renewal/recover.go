package renewal

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/metadir"
)

// maxAfter is the last generation that a clock can have begun. A generation is a time in Unix
// milliseconds, and the clock of the kernel ends in the year 2262.
const maxAfter = math.MaxInt64 / uint64(time.Millisecond)

// RecoverConfig says which NameNode is to go on alone.
type RecoverConfig struct {
	ID      dfs.NodeID
	MetaDir string
	// Others are meta-dirs, or Raft addresses, of other NameNodes of the group:
	// Recover fails if one of them has a newer log.
	Others []string
	// After is a generation that the new one must exceed: that of an abandoned history
	// which was begun under a clock that was ahead of this one.
	After uint64

	Reached func(step string) error // as that of RestoreConfig
}

// Recover makes a NameNode that does not run, and whose group has lost its
// majority, go on alone with what it has, in a new generation of the cluster.
// When it is interrupted, it is to be called again.
func Recover(ctx context.Context, config RecoverConfig) (Renewed, error) {
	r := newRenewal(config.ID, config.MetaDir, config.Reached)
	if _, err := dfs.ParseNodeID(string(config.ID)); err != nil {
		return Renewed{}, err
	}
	if config.After > maxAfter {
		return Renewed{}, dfs.Errorf(dfs.Invalid, "-after %d cannot be a generation: that is a time in milliseconds, like %d for now, and it can never be lowered again; copy the number from the NameNode's log; nothing was changed", config.After, time.Now().UnixMilli())
	}
	if _, err := os.Stat(r.path(owner.IdentityFile)); err != nil {
		return Renewed{}, dfs.Errorf(dfs.Invalid, "%s is not the meta-dir of a NameNode: %w", r.dir, err)
	}
	m, err := metadir.Open(r.dir, config.ID)
	if err != nil {
		return Renewed{}, err
	}
	defer m.Close() // nothing more is written
	note, err := noteIn(r.dir)
	switch {
	case err != nil:
		return Renewed{}, err
	case note != nil && note.Kind != kindRecover:
		return Renewed{}, halfDone(r.dir, config.ID, note.Kind)
	case note != nil && r.exists(note.Renewed.Kept): // an interrupted recovery has put the old log aside: finish it
		if err := refuseLiving(ctx, config.ID, note.Renewed.ClusterID, note.Renewed.Removed); err != nil {
			return Renewed{}, err
		}
		return note.Renewed, r.replaceLog(m, note.Renewed)
	}
	state, renewed, err := r.salvage(ctx, config, m.Current())
	if err != nil {
		return Renewed{}, err
	}
	// All checks have passed. The changes begin here.
	if err := r.begin(kindRecover, renewed); err != nil {
		return Renewed{}, err
	}
	if err := r.reached("the note is written"); err != nil {
		return Renewed{}, err
	}
	if err := os.RemoveAll(r.path(raftNewDir)); err != nil { // of a try that came no further
		return Renewed{}, err
	}
	if err := r.seed(raftNewDir, state, renewed); err != nil {
		return Renewed{}, err
	}
	if err := r.reached("the log is begun"); err != nil {
		return Renewed{}, err
	}
	return renewed, r.replaceLog(m, renewed)
}

func (r *renewal) exists(name string) bool {
	_, err := os.Lstat(r.path(name))
	return err == nil
}

// salvage replays the NameNode's log, checks that no other member runs or has a newer log, and returns the state
// renewed for the new generation.
func (r *renewal) salvage(ctx context.Context, config RecoverConfig, own metadir.Identity) (*fsm.State, Renewed, error) {
	machine := fsm.New(nil)
	remains, err := cluster.Salvage(r.path(raftDir), &metadir.StateMachine{Machine: machine, Dir: r.dir, OnState: func(dfs.ClusterID, uint64) {}})
	if err == nil {
		err = machine.Halted()
	}
	if err != nil {
		return nil, Renewed{}, err
	}
	state := machine.Freeze()
	group := state.ClusterID()
	switch {
	case group == "":
		return nil, Renewed{}, dfs.Errorf(dfs.Invalid, "%s has no state of any cluster: there is nothing to recover", config.ID)
	case own.ClusterID != "" && own.ClusterID != group:
		return nil, Renewed{}, dfs.Errorf(dfs.WrongCluster, "the meta-dir %s belongs to cluster %s, but the log is of cluster %s", r.dir, own.ClusterID, group)
	}
	members := everybody(state, remains)
	self := slices.IndexFunc(members, func(m backup.Member) bool { return m.ID == config.ID })
	if self < 0 {
		return nil, Renewed{}, dfs.Errorf(dfs.Conflict, "NameNode %s is no longer in the Raft group, so another one has newer state: recover that one", config.ID)
	}
	member := fsm.Member{ID: config.ID, Instance: own.Instance, URL: members[self].URL, RaftAddr: members[self].RaftAddr}
	rest := slices.Delete(slices.Clone(members), self, self+1)
	if err := refuseLiving(ctx, config.ID, group, rest); err != nil {
		return nil, Renewed{}, err
	}
	for _, other := range config.Others {
		if err := refuseNewer(ctx, config, group, remains, other); err != nil {
			return nil, Renewed{}, err
		}
	}
	renewed := r.renew(kindRecover, state, member, config.After)
	renewed.Removed = rest
	renewed.Index, renewed.Term = remains.Index, remains.Current+termJump
	renewed.Kept = keptPrefix + strconv.FormatUint(renewed.Generation, 10)
	return state, renewed, nil
}

// everybody returns the members in the Raft configuration, with their URLs from the state. It adds the members
// that only the state lists, because their join or removal was under way.
func everybody(s *fsm.State, remains cluster.Remains) []backup.Member {
	members := make([]backup.Member, len(remains.Members))
	for i, peer := range remains.Members {
		members[i] = backup.Member{ID: peer.ID, RaftAddr: peer.RaftAddr}
	}
	for _, known := range backup.MembersOf(s) {
		i := slices.IndexFunc(members, func(m backup.Member) bool { return m.ID == known.ID })
		if i < 0 {
			members = append(members, known)
			continue
		}
		members[i].URL = known.URL
	}
	return members
}

// refuseNewer returns an error if another NameNode has a newer log or cannot be checked. other is its meta-dir or
// its Raft address. An address always gives an error, since a NameNode that responds is still running.
func refuseNewer(ctx context.Context, config RecoverConfig, group dfs.ClusterID, own cluster.Remains, other string) error {
	if info, err := os.Stat(other); err == nil && info.IsDir() {
		return refuseNewerDir(config, group, own, other)
	}
	addr, err := dfs.ParseHostPort(other)
	if err != nil {
		return dfs.Errorf(dfs.Invalid, "-others: %q is neither a directory nor HOST:PORT", other)
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	info, err := cluster.Ask(ctx, config.ID, addr)
	if err != nil {
		return dfs.Errorf(dfs.CodeOf(err), "-others: cannot read the state of the NameNode at %s; name its meta-dir, or leave it out if it is lost: %w", addr, err)
	}
	if info.ClusterID != group {
		return dfs.Errorf(dfs.WrongCluster, "-others: %s at %s belongs to cluster %q, %s to %s", info.ID, addr, info.ClusterID, config.ID, group)
	}
	return dfs.Errorf(dfs.Conflict, "%s runs at %s, with log entries up to %d in term %d; %s has them up to %d in term %d; stop it, and recover the one with the newer log", info.ID, addr, info.LastIndex, info.Term, config.ID, own.Index, own.Term)
}

func refuseNewerDir(config RecoverConfig, group dfs.ClusterID, own cluster.Remains, dir string) error {
	whose, err := metadir.ReadIdentity(dir)
	if err != nil {
		return dfs.Errorf(dfs.Invalid, "-others: %s is not the meta-dir of a NameNode: %w", dir, err)
	}
	if whose.ClusterID != group {
		return dfs.Errorf(dfs.WrongCluster, "-others: %s in %s belongs to cluster %q, %s to %s", whose.NodeID, dir, whose.ClusterID, config.ID, group)
	}
	theirs, err := cluster.Look(filepath.Join(dir, raftDir))
	if err != nil {
		return dfs.Errorf(dfs.CodeOf(err), "-others: cannot read the state of %s: %w", whose.NodeID, err)
	}
	if !theirs.NewerThan(own) {
		return nil
	}
	return dfs.Errorf(dfs.Conflict, "%s has a newer log: it extends to entry %d of term %d, that of %s to entry %d of term %d; nothing was changed; recover %s instead: dfs namenode recover -id %s -meta-dir %s", whose.NodeID, theirs.Index, theirs.Term, config.ID, own.Index, own.Term, whose.NodeID, whose.NodeID, dir)
}

// replaceLog puts the new log in the place of the old one, which is kept. Each
// step may have been taken already.
func (r *renewal) replaceLog(m *metadir.Dir, renewed Renewed) error {
	if !r.exists(renewed.Kept) {
		if err := r.rename(raftDir, renewed.Kept); err != nil {
			return err
		}
	}
	if err := r.reached("the old log is put aside"); err != nil {
		return err
	}
	if err := r.rename(raftNewDir, raftDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := r.reached("the new log is in its place"); err != nil {
		return err
	}
	if !r.exists(raftDir) {
		return dfs.Errorf(dfs.Corrupt, "the Raft log is gone from %s; rename %s to %s and remove %s, and it is as before the recovery", r.dir, renewed.Kept, raftDir, renewalFile)
	}
	if err := m.SetClusterID(renewed.ClusterID); err != nil {
		return err
	}
	if err := m.RaiseGeneration(renewed.Generation); err != nil {
		return err
	}
	return r.end()
}

func (r *renewal) rename(from, to string) error {
	if err := os.Rename(r.path(from), r.path(to)); err != nil {
		return fmt.Errorf("rename %s: %w", from, err)
	}
	return durable.SyncDir(r.dir)
}
