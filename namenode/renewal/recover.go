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

// maxAfter is the highest possible generation, and so the limit of RecoverConfig.After. A generation is a time in
// Unix milliseconds, and the clock of the kernel ends in the year 2262.
const maxAfter = math.MaxInt64 / uint64(time.Millisecond)

// RecoverConfig says which NameNode is to go on alone.
type RecoverConfig struct {
	ID      dfs.NodeID
	MetaDir string
	// Others are meta-dirs, or Raft addresses, of other NameNodes of the group:
	// Recover fails if one of them has a newer log.
	Others []string
	// After is a generation that the new one must exceed. It is needed if an abandoned history was begun on a
	// machine whose clock was ahead of this machine's.
	After uint64

	Reached func(step string) error // for tests; see RestoreConfig.Reached
}

// Recover makes a NameNode that does not run, and whose group has lost its
// majority, go on alone with what it has, in a new generation of the cluster.
// After an interruption, call Recover again: it finishes the recovery or starts it over.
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
	note, err := readNote(r.dir)
	switch {
	case err != nil:
		return Renewed{}, err
	case note == nil: // nothing was interrupted
	case note.Kind != kindRecover:
		return Renewed{}, halfDone(r.dir, config.ID, note.Kind)
	// Finish an interrupted recovery that has put the old log aside. If it has not got that far, start over below.
	case r.exists(note.Renewed.Kept):
		if err := refuseIfRunning(ctx, config.ID, note.Renewed.ClusterID, note.Renewed.Removed); err != nil {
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
	if err := os.RemoveAll(r.path(raftNewDir)); err != nil { // an interrupted recovery may have left it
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
	raftFSM := &metadir.StateMachine{Machine: machine, Dir: r.dir, OnState: func(dfs.ClusterID, uint64) {}}
	remains, err := cluster.Salvage(r.path(raftDir), raftFSM)
	if err == nil {
		err = machine.Halted()
	}
	if err != nil {
		return nil, Renewed{}, err
	}
	state := machine.Freeze()
	clusterID := state.ClusterID()
	switch {
	case clusterID == "":
		return nil, Renewed{}, dfs.Errorf(dfs.Invalid, "%s has no state of any cluster: there is nothing to recover", config.ID)
	case own.ClusterID != "" && own.ClusterID != clusterID:
		return nil, Renewed{}, dfs.Errorf(dfs.WrongCluster, "the meta-dir %s belongs to cluster %s, but the log is of cluster %s", r.dir, own.ClusterID, clusterID)
	}
	members := allMembers(state, remains)
	self := slices.IndexFunc(members, func(m backup.Member) bool { return m.ID == config.ID })
	if self < 0 {
		return nil, Renewed{}, dfs.Errorf(dfs.Conflict, "NameNode %s is no longer in the Raft group, so another one has newer state: recover that one", config.ID)
	}
	member := fsm.Member{ID: config.ID, Instance: own.Instance, URL: members[self].URL, RaftAddr: members[self].RaftAddr}
	removed := slices.Delete(slices.Clone(members), self, self+1)
	if err := refuseIfRunning(ctx, config.ID, clusterID, removed); err != nil {
		return nil, Renewed{}, err
	}
	for _, other := range config.Others {
		if err := refuseNewer(ctx, config, clusterID, remains, other); err != nil {
			return nil, Renewed{}, err
		}
	}
	renewed := r.renew(kindRecover, state, member, config.After)
	renewed.Removed = removed
	renewed.Index = remains.Index
	renewed.Term = remains.Current + termJump
	renewed.Kept = keptPrefix + strconv.FormatUint(renewed.Generation, 10)
	return state, renewed, nil
}

// allMembers returns the members in the Raft configuration, with their URLs from the state. It adds the members
// that only the state lists, because their join or removal was under way.
func allMembers(s *fsm.State, remains cluster.Remains) []backup.Member {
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
func refuseNewer(ctx context.Context, config RecoverConfig, clusterID dfs.ClusterID, own cluster.Remains, other string) error {
	if info, err := os.Stat(other); err == nil && info.IsDir() {
		return refuseNewerDir(config, clusterID, own, other)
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
	if info.ClusterID != clusterID {
		return dfs.Errorf(dfs.WrongCluster, "-others: %s at %s belongs to cluster %q, %s to %s", info.ID, addr, info.ClusterID, config.ID, clusterID)
	}
	return dfs.Errorf(dfs.Conflict, "%s runs at %s, with log entries up to %d in term %d; %s has them up to %d in term %d; stop it, and recover the one with the newer log", info.ID, addr, info.LastIndex, info.Term, config.ID, own.Index, own.Term)
}

// refuseNewerDir is refuseNewer for the meta-dir of a stopped NameNode.
func refuseNewerDir(config RecoverConfig, clusterID dfs.ClusterID, own cluster.Remains, dir string) error {
	identity, err := metadir.ReadIdentity(dir)
	if err != nil {
		return dfs.Errorf(dfs.Invalid, "-others: %s is not the meta-dir of a NameNode: %w", dir, err)
	}
	if identity.ClusterID != clusterID {
		return dfs.Errorf(dfs.WrongCluster, "-others: %s in %s belongs to cluster %q, %s to %s", identity.NodeID, dir, identity.ClusterID, config.ID, clusterID)
	}
	theirs, err := cluster.Look(filepath.Join(dir, raftDir))
	if err != nil {
		return dfs.Errorf(dfs.CodeOf(err), "-others: cannot read the state of %s: %w", identity.NodeID, err)
	}
	if !theirs.NewerThan(own) {
		return nil
	}
	return dfs.Errorf(dfs.Conflict, "%s has a newer log: it extends to entry %d of term %d, that of %s to entry %d of term %d; nothing was changed; recover %s instead: dfs namenode recover -id %s -meta-dir %s", identity.NodeID, theirs.Index, theirs.Term, config.ID, own.Index, own.Term, identity.NodeID, identity.NodeID, dir)
}

// replaceLog puts the new log in the place of the old one, which it keeps under the name renewed.Kept. Then it
// updates the identity of the meta-dir and removes the note. An interrupted recovery may have taken any of these
// steps already, so each can be repeated.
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
