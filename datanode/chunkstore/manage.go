package chunkstore

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file adds and removes data directories while the store is open. AddDir takes effect at once. RemoveDir
// checks that the other disks have enough space and begins a drain, which drain.go carries out.

// DirSettings is what the owner of a store knows of its directories besides their names.
type DirSettings struct {
	Kinds    map[string]disk.Kind // by directory; the kernel is asked about the others
	Draining []string             // directories whose removal has begun
	MetaDir  string               // on the disk where a NameNode of this machine keeps its log; may be ""
	Registry Registry             // nil: the directories cannot be changed while the store is open
}

// Registry remembers the directories of a store for its next start. A change is durable when its
// method returns, and may be repeated.
type Registry interface {
	// Prepare may refuse a new directory. It is called before the store makes a file there.
	Prepare(dir string) error
	// Add notes that a directory is in service. If kind is "", the kind that was noted earlier stays.
	Add(ctx context.Context, dir string, kind disk.Kind) error
	Drain(ctx context.Context, dir string) error  // notes that its removal has begun
	Remove(ctx context.Context, dir string) error // notes that it is removed
	WasRemoved(ctx context.Context, dir string) (bool, error)
}

// beginChange takes the lock for a change of the directories, which end releases. It fails if the store has no
// Registry or is not Ready.
func (s *Store) beginChange(ctx context.Context) (end func(), err error) {
	if s.config.Registry == nil {
		return nil, dfs.Errorf(dfs.Invalid, "this DataNode is not part of a 'dfs server', so only its -data-dir says which disks it has")
	}
	if err := s.Ready(); err != nil {
		return nil, err
	}
	if err := s.managing.Acquire(ctx, 1); err != nil {
		return nil, dfs.Errorf(dfs.Unavailable, "another change of the disks has not ended; try again")
	}
	return func() { s.managing.Release(1) }, nil
}

// AddDir takes an empty directory into service, which this process's user must own.
//
// If the store has the directory already, AddDir cancels its drain, sets its kind (unless kind is ""), and tries to
// reattach it if it is out of service. AddDir fails with Invalid for a directory that is not suitable, Conflict
// for one that has failed, and else like Ready.
func (s *Store) AddDir(ctx context.Context, dir string, kind disk.Kind) error {
	end, err := s.beginChange(ctx)
	if err != nil {
		return err
	}
	defer end()
	if v := s.find(dir); v != nil {
		return s.addKnownDir(ctx, v, kind)
	}
	if len(s.volumes()) == MaxDirs {
		return dfs.Errorf(dfs.Conflict, "this DataNode has had %d data directories since its start, which is the limit; restart it if some were removed", MaxDirs)
	}
	v := newVolume(dir, s.config, s.catalog)
	v.setKind(kind)
	if err := s.attachNew(ctx, v, kind); err != nil {
		v.Close(v.segments.Close) // releases the lock; a repeated call takes over what was made
		return err
	}
	v.Log.Info("the data directory is added", "kind", v.Kind())
	s.announceDirs()
	return nil
}

// attachNew prepares a new directory and adds its volume to the set. It records the directory in the Registry
// first, so that no chunk is written to a directory that the next start would not know.
func (s *Store) attachNew(ctx context.Context, v *volume, kind disk.Kind) error {
	mine := s.Identity()
	v.Index = uint8(len(s.volumes()))
	v.id = dfs.RandomHex()
	v.instance = mine.Instance
	v.files.Incarnation = mine.Incarnation
	err := v.Within(disk.LoadTimeout, "make the directory ready", func() error {
		if err := s.checkNewDir(v.Dir); err != nil {
			return dfs.Errorf(dfs.Invalid, "%s cannot be added: %w", v.Dir, err)
		}
		if err := s.config.Registry.Prepare(v.Dir); err != nil {
			return dfs.Errorf(dfs.Invalid, "%w", err)
		}
		if err := v.removeIfThere(v.identityPath()); err != nil { // an interrupted AddDir may have left one
			return disk.Unreadable(v.Dir, err)
		}
		return v.prepare(asNewDir)
	})
	if errors.As(err, new(*disk.NoResponse)) {
		return dfs.Errorf(dfs.Invalid, "%s cannot be added: its disk does not respond", v.Dir)
	}
	if err != nil {
		return err
	}
	records, err := recordsOf(append(s.listed(), v))
	if err != nil {
		return err
	}
	if err := v.saveIdentity(mine, records); err != nil {
		return err
	}
	if err := s.config.Registry.Add(ctx, v.Dir, kind); err != nil {
		return err
	}
	s.extend(v)
	return nil
}

// addKnownDir is AddDir for a directory that the store has already. It reattaches the directory if that is out of
// service, and cancels its drain.
func (s *Store) addKnownDir(ctx context.Context, v *volume, kind disk.Kind) error {
	if v.Serves() && v.Failure() != nil {
		return dfs.Errorf(dfs.Conflict, "the data directory %s has failed to write; to write to it again, repair it and restart the server; to put an empty disk in its place, remove it first", v.Dir)
	}
	if !v.Serves() {
		v.absence.away.Store(true) // lets reattach try even a directory that has failed
		if err := s.reattach(ctx, v); err != nil {
			advice := "to put an empty disk in its place, remove it first"
			if !s.anyServes() { // so the removal would be refused
				advice = "add the new disk at another path, or restart the server with both --drop-data-dir and --data-dir for this one"
			}
			return dfs.Errorf(dfs.Conflict, "the data directory %s has failed (%w); %s; to use its chunks again, mount it", v.Dir, err, advice)
		}
		v = s.volumes()[len(s.volumes())-1] // reattach has added a new volume in its place
	}
	if err := s.config.Registry.Add(ctx, v.Dir, kind); err != nil {
		return err
	}
	if kind != "" {
		v.setKind(kind)
	}
	s.unseal(v.Index)
	v.SetDraining(false)
	v.drain.reset()
	s.announceDirs()
	return nil
}

// announceDirs writes the current list of directories to each identity.json, and asks for an early heartbeat.
func (s *Store) announceDirs() {
	s.recordKinds()
	if err := s.recordDirs(); err != nil {
		s.log.Warn("the list of data directories is written to them later", "error", err)
	}
	s.Hurry()
}

// RemoveDir begins to drain a directory: DrainDirs moves its chunks to the other directories, and then removes it.
// A directory that is out of service has nothing to move: it is removed at once if abandon is set, and else left
// alone. RemoveDir fails with Conflict when the other directories cannot take the chunks, and else like Dir and Ready.
func (s *Store) RemoveDir(ctx context.Context, dir string, abandon bool) error {
	return s.RemoveDirWith(ctx, dir, abandon, nil)
}

// RemoveDirWith is RemoveDir for a directory whose chunks may not fit on the other disks. While they do not fit,
// the drain deletes chunks of which a peer has a copy. It deletes nothing if even the remaining chunks would not
// fit, or if peers is nil. After a restart, the drain continues without peers.
func (s *Store) RemoveDirWith(ctx context.Context, dir string, abandon bool, peers Peers) error {
	end, err := s.beginChange(ctx)
	if err != nil {
		return err
	}
	defer end()
	v := s.find(dir)
	switch {
	case v == nil: // removed already (no error), or unknown
		_, _, err := s.Dir(ctx, dir)
		return err
	case v.Serves() && v.Draining() && peers == nil: // the drain is running, and this call adds no peers to it
		return nil
	case !v.Serves() && !abandon:
		return nil
	case len(s.listed()) == 1:
		return dfs.Errorf(dfs.Conflict, "%s is the only data directory; add another one first", dir)
	case !v.Serves():
		return s.abandon(ctx, v)
	}
	if err := s.checkSpaceFor(v); err != nil {
		mayShed := peers != nil && isNoSpace(err) // the drain can delete what does not fit
		if !mayShed {
			return err
		}
	}
	if err := s.checkSpaceForPairs(ctx, v); err != nil {
		return err
	}
	// The checks have passed, and the drain begins.
	if err := s.config.Registry.Drain(ctx, dir); err != nil {
		return err
	}
	v.Log.Info("the data directory is being drained", "may_reduce_redundancy", peers != nil)
	if peers != nil {
		v.drain.peers = shardKeepingPeers{peers, s}
	}
	v.SetDraining(true)
	s.wakeDrain()
	s.Hurry()
	return nil
}

// abandon forgets a directory that is out of service, and does not touch it.
func (s *Store) abandon(ctx context.Context, v *volume) error {
	if !s.anyServes() { // no directory would be left that has the node's identity
		return dfs.Errorf(dfs.Conflict, "no data directory works; add a new one before %s is removed", v.Dir)
	}
	if err := s.config.Registry.Remove(ctx, v.Dir); err != nil {
		return err
	}
	s.retire(v)
	v.Log.Warn("the failed data directory is removed; its files are not touched")
	return nil
}

func (set *volumeSet) anyServes() bool { return slices.ContainsFunc(set.listed(), (*volume).Serves) }

// retire ends the use of a directory. The returned channel is closed when the directory's lock is released.
func (s *Store) retire(v *volume) <-chan struct{} {
	v.retired.Store(true)
	v.Leave(dfs.Errorf(dfs.Unavailable, "the data directory %s has been removed", v.Dir))
	s.announceDirs()
	return v.Close(v.segments.Close)
}

// makeRoom is the advice in the errors of a drain that lacks space. It names both remedies, because a DataNode
// cannot tell whether its disks are full of garbage or of live chunks.
const makeRoom = "if `dfs df` shows deleted data that is held back, run `dfs admin release-garbage` and wait until the space returns; otherwise add a disk"

// checkSpaceFor refuses to drain a volume if the other disks cannot take its chunks, together with those of the
// running drains, and still have space for new chunks.
func (s *Store) checkSpaceFor(leaving *volume) error {
	freeSpace, err := s.freeSpaceWithout(leaving)
	if err != nil {
		return err
	}
	if s.staysOnItsDisk(leaving) {
		return nil
	}
	var needed int64
	for _, v := range s.leavingTheirDisks(leaving) {
		needed += s.tally(v.Index).Used
	}
	if freeSpace < needed {
		return noSpaceError{dfs.Errorf(dfs.Conflict, "%s of chunks would have to move, and the other disks have room for %s before they are too full for uploads; %s, or remove this one with --reduce-redundancy, which gives up replicas that have a verified copy on another server",
			health.Size(needed), health.Size(freeSpace), makeRoom)}
	}
	return nil
}

// freeSpaceWithout measures the directories that stay, and returns how many bytes a drain may put into them.
func (s *Store) freeSpaceWithout(leaving *volume) (int64, error) {
	var others []*disk.Disk
	for _, v := range s.listed() {
		if v.canTakeOverFrom(leaving) && v.Within(disk.HangTimeout, "measure the free space", v.Measure) == nil {
			others = append(others, v.Disk)
		}
	}
	if len(others) == 0 {
		return 0, dfs.Errorf(dfs.Conflict, "no other data directory works and could take the chunks of %s; add one first", leaving.Dir)
	}
	space, err := disk.SpaceOf(others)
	forNewChunks := min(drainHeadroomBytes, space.Capacity/100*drainHeadroomPercent)
	return max(0, space.Free-forNewChunks), err
}

// canTakeOverFrom tells whether v is a possible target for the drain of leaving, given enough space.
func (v *volume) canTakeOverFrom(leaving *volume) bool {
	return v != leaving && !v.Draining() && v.Steady() == nil
}

// leavingTheirDisks returns the draining volumes whose chunks need space on other disks. The volume aboutToDrain,
// which may be nil, counts as draining already.
func (set *volumeSet) leavingTheirDisks(aboutToDrain *volume) []*volume {
	return slices.DeleteFunc(set.listed(), func(v *volume) bool {
		drains := v == aboutToDrain || v.Draining()
		return !drains || set.staysOnItsDisk(v)
	})
}

// staysOnItsDisk tells whether the chunks of a volume can move to another directory on the same file system. Its
// drain then frees as much space as it takes.
func (set *volumeSet) staysOnItsDisk(leaving *volume) bool {
	leavingStatus := leaving.Status()
	return slices.ContainsFunc(set.listed(), func(v *volume) bool {
		return v.canTakeOverFrom(leaving) && sameFileSystem(leavingStatus, v.Status())
	})
}

// noSpaceError says that the chunks of a directory do not fit on the others.
type noSpaceError struct{ error }

func (e noSpaceError) Unwrap() error { return e.error }

func isNoSpace(err error) bool {
	return errors.As(err, new(noSpaceError)) || dfs.CodeOf(err) == dfs.NoSpace
}

// Dir tells how a directory is doing, or that it has been removed. It probes a directory that is in
// service first, so that it does not vouch for a disk that has just failed. It fails with NotFound.
func (s *Store) Dir(ctx context.Context, dir string) (status VolumeStatus, removed bool, err error) {
	if v := s.find(dir); v != nil {
		if v.Responds() && !v.Draining() {
			_ = v.Within(disk.HangTimeout, "probe", func() error { // a failure shows in the status
				v.probe(s.catchUp, withTestFile)
				return nil
			})
		}
		return s.statusOf(v), false, nil
	}
	if v := s.erasing.Load(); v != nil && v.isAt(dir) { // drained, but still in the Registry
		return VolumeStatus{ID: v.id, Kind: v.Kind(), Draining: true, DrainProblem: v.drain.problem.Load().(string)}, false, nil
	}
	if s.config.Registry != nil {
		removed, err = s.config.Registry.WasRemoved(ctx, dir)
	}
	if err == nil && !removed {
		err = dfs.Errorf(dfs.NotFound, "%.300q is none of its data directories; 'dfs admin disk ls' lists them", dir)
	}
	return VolumeStatus{}, removed, err
}

// find returns the volume of an absolute path, or nil.
func (set *volumeSet) find(dir string) *volume {
	for _, v := range set.listed() {
		if v.isAt(dir) {
			return v
		}
	}
	return nil
}

func (v *volume) isAt(dir string) bool {
	path, err := filepath.Abs(v.Dir)
	return err == nil && path == dir
}
