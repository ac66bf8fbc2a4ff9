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
	// Add notes that a directory is in service. The kind may be "", which keeps what was noted.
	Add(ctx context.Context, dir string, kind disk.Kind) error
	Drain(ctx context.Context, dir string) error  // notes that its removal has begun
	Remove(ctx context.Context, dir string) error // notes that it is removed
	WasRemoved(ctx context.Context, dir string) (bool, error)
}

// beginChange admits one change of the directories at a time, once they have been read.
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

// AddDir takes an empty directory into service, which this process's user must own. For one that
// is in use, it ends a drain and sets the kind, unless that is "". One that is out of service is
// tried again. It fails with Invalid for a
// directory that is not suitable, Conflict for one that has failed, and else like Ready.
func (s *Store) AddDir(ctx context.Context, dir string, kind disk.Kind) error {
	end, err := s.beginChange(ctx)
	if err != nil {
		return err
	}
	defer end()
	if v := s.find(dir); v != nil {
		return s.keepDir(ctx, v, kind)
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

// attachNew makes a directory ready, and has it remembered before it can get a chunk.
func (s *Store) attachNew(ctx context.Context, v *volume, kind disk.Kind) error {
	mine := s.Identity()
	v.Index, v.id, v.instance, v.files.Incarnation = uint8(len(s.volumes())), dfs.RandomHex(), mine.Instance, mine.Incarnation
	err := v.Within(disk.LoadTimeout, "make the directory ready", func() error {
		if err := s.checkNewDir(v.Dir); err != nil {
			return dfs.Errorf(dfs.Invalid, "%s cannot be added: %w", v.Dir, err)
		}
		if err := s.config.Registry.Prepare(v.Dir); err != nil {
			return dfs.Errorf(dfs.Invalid, "%w", err)
		}
		if err := v.Remove(v.identityPath()); err != nil && !disk.IsMissing(err) { // of an interrupted call
			return disk.Unreadable(v.Dir, err)
		}
		return v.prepare(true)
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

// keepDir is AddDir for a directory that the store has already. It reattaches the directory if that is out of
// service, and cancels its drain.
func (s *Store) keepDir(ctx context.Context, v *volume, kind disk.Kind) error {
	if v.Serves() && v.Failure() != nil {
		return dfs.Errorf(dfs.Conflict, "the data directory %s has failed to write; to write to it again, repair it and restart the server; to put an empty disk in its place, remove it first", v.Dir)
	}
	if !v.Serves() {
		v.absence.away.Store(true) // lets reattach try even a directory that has failed
		if err := s.reattach(ctx, v); err != nil {
			replace := "to put an empty disk in its place, remove it first"
			if !slices.ContainsFunc(s.listed(), (*volume).Serves) { // so the removal would be refused
				replace = "add the new disk at another path, or restart the server with both --drop-data-dir and --data-dir for this one"
			}
			return dfs.Errorf(dfs.Conflict, "the data directory %s has failed (%w); %s; to use its chunks again, mount it", v.Dir, err, replace)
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

// RemoveDir begins to drain a directory: DrainDirs moves its chunks to the others, and then
// removes it. One that is out of service has nothing to move. It is removed at once if abandon is
// set, and else left alone. RemoveDir fails with Conflict when the others cannot take the chunks,
// and else like Dir and Ready.
func (s *Store) RemoveDir(ctx context.Context, dir string, abandon bool) error {
	return s.RemoveDirWith(ctx, dir, abandon, nil)
}

// RemoveDirWith is RemoveDir for a directory whose chunks may not fit on the other disks. While they do not
// fit, the drain deletes chunks of which a peer has a copy, but only if the chunks that no peer has would fit.
// Nil peers means that nothing is deleted. After a restart, the drain continues without peers.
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
	// Nothing to do: the drain is running already, or the directory has failed and is not to be abandoned.
	case v.Serves() && v.Draining() && peers == nil, !v.Serves() && !abandon:
		return nil
	case len(s.listed()) == 1:
		return dfs.Errorf(dfs.Conflict, "%s is the only data directory; add another one first", dir)
	case !v.Serves():
		return s.abandon(ctx, v)
	}
	if err := s.checkSpaceFor(v); err != nil && (peers == nil || !isNoSpace(err)) { // peers make up for space
		return err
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
	if !slices.ContainsFunc(s.listed(), (*volume).Serves) { // the node's identity would be nowhere
		return dfs.Errorf(dfs.Conflict, "no data directory works; add a new one before %s is removed", v.Dir)
	}
	if err := s.config.Registry.Remove(ctx, v.Dir); err != nil {
		return err
	}
	s.retire(v)
	v.Log.Warn("the failed data directory is removed; its files are not touched")
	return nil
}

// retire ends the use of a directory. The channel is closed when its lock is released.
func (s *Store) retire(v *volume) <-chan struct{} {
	v.retired.Store(true)
	v.Leave(dfs.Errorf(dfs.Unavailable, "the data directory %s has been removed", v.Dir))
	s.announceDirs()
	return v.Close(v.segments.Close)
}

// makeRoom is the advice for a drain that lacks room. A DataNode cannot tell garbage from other chunks.
const makeRoom = "if `dfs df` shows deleted data that is held back, run `dfs admin release-garbage` and wait until the space returns; otherwise add a disk"

// checkSpaceFor refuses a drain that could not end, or would leave no room for new chunks.
func (s *Store) checkSpaceFor(leaving *volume) error {
	freeSpace, err := s.spaceBeside(leaving)
	if err != nil || s.staysOnItsDisk(leaving) {
		return err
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

// spaceBeside returns how many bytes a drain may put into the directories that stay.
func (s *Store) spaceBeside(leaving *volume) (int64, error) {
	var others []*disk.Disk
	for _, v := range s.listed() {
		if v != leaving && !v.Draining() && v.Steady() == nil && v.Within(disk.HangTimeout, "measure the free space", v.Measure) == nil {
			others = append(others, v.Disk)
		}
	}
	if len(others) == 0 {
		return 0, dfs.Errorf(dfs.Conflict, "no other data directory works and could take the chunks of %s; add one first", leaving.Dir)
	}
	space, err := disk.SpaceOf(others)
	return max(0, space.Free-min(drainSpareBytes, space.Capacity/100*drainSparePercent)), err
}

// leavingTheirDisks returns the volumes whose chunks need room on other disks: those that are
// draining, and one that is about to, which may be nil.
func (set *volumeSet) leavingTheirDisks(next *volume) []*volume {
	return slices.DeleteFunc(set.listed(), func(v *volume) bool { return v != next && !v.Draining() || set.staysOnItsDisk(v) })
}

// staysOnItsDisk tells whether another directory on the file system of a volume takes chunks. A drain
// then frees as much space as it takes.
func (set *volumeSet) staysOnItsDisk(leaving *volume) bool {
	leavingStatus := leaving.Status()
	return slices.ContainsFunc(set.listed(), func(v *volume) bool {
		return v != leaving && !v.Draining() && v.Steady() == nil && sameFileSystem(leavingStatus, v.Status())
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
			_ = v.Within(disk.HangTimeout, "probe", func() error { // the status tells what has come of it
				v.probe(s.catchUp, true)
				return nil
			})
		}
		return s.statusOf(v), false, nil
	}
	if v := s.erasing.Load(); v != nil && v.isAt(dir) {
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
