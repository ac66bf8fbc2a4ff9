package chunkstore

import (
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
)

// identityState owns the identity of the node, and keeps identity.json up to date in
// every volume.
type identityState struct {
	dirs    *volumeSet
	records atomic.Pointer[[]VolumeRecord] // all volumes, for identity.json

	changing iolock.Mutex // one change at a time
	current  atomic.Pointer[Identity]
}

func newIdentityState(dirs *volumeSet, mine Identity, records []VolumeRecord) *identityState {
	s := &identityState{dirs: dirs}
	s.records.Store(&records)
	s.current.Store(&mine)
	return s
}

// Identity returns the identity, with the incarnation that this Open began. It
// never waits for a disk.
func (s *identityState) Identity() Identity { return *s.current.Load() }

// SetClusterID binds the directories to a cluster, durably, the first time.
// From then on any other cluster is refused as WrongCluster.
func (s *identityState) SetClusterID(id dfs.ClusterID) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	bound := s.Identity()
	switch bound.ClusterID {
	case id:
		return nil
	case "": // not bound yet: bind it below
	default:
		return dfs.Errorf(dfs.WrongCluster, "the data directory %s belongs to cluster %s, the NameNode to cluster %s; correct the NameNode addresses, or choose another -data-dir (on a server, give it up with --drop-data-dir)",
			s.dirs.listed()[0].Dir, bound.ClusterID, id)
	}
	if _, err := dfs.ParseClusterID(string(id)); err != nil {
		return err
	}
	bound.ClusterID = id
	return s.changeIdentity(bound)
}

// RaiseTerm durably records the generation and term of the newest leader, so that commands of earlier leaders
// are refused even after a restart. A higher generation may have any term. It writes only if the values are
// new. It fails with Conflict if a later leader is recorded already, and with Internal when no disk takes the
// write.
func (s *identityState) RaiseTerm(generation, term uint64) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	raised := s.Identity()
	next := Era{Generation: generation, Term: term}
	switch {
	case next == raised.Era():
		return nil
	case next.Before(raised.Era()):
		return dfs.Errorf(dfs.Conflict, "%s is outdated: DataNode %s has heard from a leader of %s", next, raised.NodeID, raised.Era())
	}
	raised.Generation, raised.Term = generation, term
	return s.changeIdentity(raised)
}

// RaiseIncarnation durably raises the node's count of starts to at least incarnation. Read-only directories
// cannot record it, so the NameNodes raise it again after the next start.
func (s *identityState) RaiseIncarnation(incarnation uint64) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	raised := s.Identity()
	raised.Incarnation = max(raised.Incarnation, incarnation)
	if err := disk.UnlessReadOnly(s.changeIdentity(raised)); err != nil {
		return err
	}
	s.current.Store(&raised) // changeIdentity has not done so if the directories are read-only
	return nil
}

// SetTrust durably saves the node's key and the secrets that it trusts, for its next start. It writes, with a higher
// revision, only if they have changed. It fails with Internal when no disk takes it.
func (s *identityState) SetTrust(trust dfs.Trust) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	next := s.Identity()
	trust.Revision = next.TrustRevision() // so that the comparison ignores the revision
	if reflect.DeepEqual(&trust, next.Trust) {
		return nil
	}
	trust.Revision++
	next.Trust = &trust
	return s.changeIdentity(next)
}

// savePairs records Identity.Pairs, if it has changed.
func (s *identityState) savePairs(pairs bool) error {
	if s.Identity().Pairs == pairs {
		return nil
	}
	s.changing.Lock()
	defer s.changing.Unlock()
	next := s.Identity()
	next.Pairs = pairs
	return s.changeIdentity(next)
}

// recordDirs writes the list of the volumes to each of them, after one was added or removed.
func (s *identityState) recordDirs() error {
	s.changing.Lock()
	defer s.changing.Unlock()
	records, err := recordsOf(s.dirs.listed())
	if err != nil {
		return err
	}
	s.records.Store(&records)
	return s.changeIdentity(s.Identity())
}

// changeIdentity writes the identity to all directories that respond. It succeeds if one of them takes it,
// because the next start uses the highest values of all (AgreeOnIdentity). The others get it from a later
// probe.
func (s *identityState) changeIdentity(next Identity) error {
	failure := dfs.Errorf(dfs.Internal, "%s cannot be written: no data directory is in service", IdentityFile)
	written := false
	write := func(v *volume) error { return v.writeIdentity(next, *s.records.Load()) }
	for _, err := range s.dirs.onEach("write "+IdentityFile, write) {
		if err != nil {
			failure = err
			continue
		}
		written = true
	}
	if !written {
		return failure
	}
	s.current.Store(&next)
	return nil
}

// saveIdentity runs writeIdentity as a disk task, so it fails instead of hanging.
func (v *volume) saveIdentity(mine Identity, records []VolumeRecord) error {
	err := v.Within(disk.LoadTimeout, "write "+IdentityFile, func() error { return v.writeIdentity(mine, records) })
	return explainHang(v, err)
}

// writeIdentity takes v.saving and replaces identity.json. It blocks for as long as the disk does.
func (v *volume) writeIdentity(mine Identity, records []VolumeRecord) error {
	v.saving.Lock()
	defer v.saving.Unlock()
	return v.replaceIdentity(mine, records)
}

// catchUp rewrites the identity.json of a directory that has missed a change while its disk hung or was full. That
// directory may be the only one that is left at the next start.
func (s *identityState) catchUp(v *volume) error {
	v.saving.Lock()
	defer v.saving.Unlock()
	current := s.Identity()
	records := *s.records.Load()
	switch {
	case v.saved.Era().Before(current.Era()),
		v.saved.Incarnation < current.Incarnation,
		v.saved.ClusterID == "" && current.ClusterID != "",
		v.saved.TrustRevision() < current.TrustRevision(),
		v.saved.Pairs != current.Pairs,
		!slices.Equal(v.savedRecords, records):
		return v.replaceIdentity(current, records)
	}
	return nil
}

// replaceIdentity writes identity.json, and remembers what it has written. The caller holds v.saving.
func (v *volume) replaceIdentity(mine Identity, records []VolumeRecord) error {
	content, err := IdentityDocument{Identity: mine, Volume: v.id, Volumes: records}.Encode()
	if err != nil {
		return err
	}
	if err := v.WriteFile(v.identityPath(), content); err != nil {
		return dfs.Errorf(dfs.Internal, "%s in %s could not be written: %w", IdentityFile, v.Dir, disk.Cause(err))
	}
	v.saved, v.savedRecords = mine, records
	return nil
}
