package server

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// This file decides which data directories a server starts with; start reading at changeDisks. Each directory holds
// a store, whose identity file also lists the other directories (volumes) of the DataNode. The main danger is that
// the empty mount point of a disk that is not mounted is taken for a new disk.

// diskTimeout is how long a disk may take to show its identity. A sleeping one must spin up.
const diskTimeout = 20 * time.Second

// checkPaths refuses paths that a shell was meant to expand. It replaces the values of --data-dir and --drop-data-dir
// by lists of absolute paths.
func (f *Config) checkPaths() (err error) {
	for name, path := range map[string]string{"--dir": f.dir, "--config": f.Config, "--secret-file": f.SecretFile, "--join-file": f.joinFile} {
		if err := settings.CheckPath(path); err != nil {
			return arguments.Errorf("%s: %s", name, err)
		}
	}
	f.DataDirs, f.DataDirKinds, err = directoryList("--data-dir", f.DataDirs)
	if err != nil {
		return err
	}
	for _, dir := range f.DataDirs {
		if err := disk.CheckSuffix(dir); err != nil {
			return arguments.Errorf("--data-dir: %s", err)
		}
	}
	f.dropDirs, _, err = directoryList("--drop-data-dir", f.dropDirs)
	return err
}

// directoryList parses the values of a flag into absolute paths, each once, and the kinds that a suffix :ssd or :hdd
// gives them. A value is split at commas, unless it exists as one path.
func directoryList(flag string, values []string) (dirs []string, kinds map[string]string, err error) {
	kinds = make(map[string]string)
	for _, value := range values {
		items := []string{value}
		whole, _ := disk.SplitKind(value)
		if _, err := os.Lstat(whole); err != nil {
			items = arguments.SplitList(value)
		}
		if len(items) == 0 {
			return nil, nil, arguments.Empty(flag)
		}
		for _, item := range items {
			path, kind := disk.SplitKind(item)
			dir, err := filepath.Abs(path)
			if err := cmp.Or(err, settings.CheckPath(path)); err != nil {
				return nil, nil, arguments.Errorf("%s: %s", flag, err)
			}
			if len(items) > 1 && filepath.IsAbs(path) != filepath.IsAbs(items[0]) { // as in /mnt/a,b
				return nil, nil, arguments.Errorf("%s: %.200q has full and relative paths; write each in full, or create the directory if the comma is part of its name", flag, value)
			}
			if !slices.Contains(dirs, dir) {
				dirs = append(dirs, dir)
			}
			if kind != "" {
				kinds[dir] = string(kind)
			}
		}
	}
	return dirs, kinds, nil
}

// without returns the directories that are not among others.
func without(dirs, others []string) []string {
	return slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return slices.Contains(others, dir) })
}

// sortedUnique returns a sorted copy of list without duplicates.
func sortedUnique(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

// dataDisk is a data directory, and the store that was found in it.
type dataDisk struct {
	chunkstore.FoundIdentity
	fault error // why no store was found; nil if one was
}

// lookAtDisks reads the identity files of all directories concurrently, and returns the disks in the order of dirs. A
// directory that hangs has a fault, like a directory that is missing.
func lookAtDisks(dirs []string) []dataDisk {
	responses := make([]chan dataDisk, len(dirs))
	for i, dir := range dirs {
		responses[i] = make(chan dataDisk, 2) // the response and the timeout
		timer := time.AfterFunc(diskTimeout, func() {
			responses[i] <- dataDisk{Dir: dir, fault: fmt.Errorf("it has not responded for %s", diskTimeout)}
		})
		defer timer.Stop()
		go func() { // on a disk that hangs, it ends with the process
			document, err := chunkstore.ReadIdentity(dir)
			responses[i] <- dataDisk{Dir: dir, IdentityDocument: document, fault: err}
		}()
	}
	disks := make([]dataDisk, len(dirs))
	for i := range disks {
		disks[i] = <-responses[i]
	}
	return disks
}

// storesOn returns the stores that were found.
func storesOn(disks []dataDisk) (stores []chunkstore.FoundIdentity) {
	for _, d := range disks {
		if d.fault == nil {
			stores = append(stores, d.FoundIdentity)
		}
	}
	return stores
}

// missingVolumes returns the directories that the stores list, but whose own store is on none of the disks. The
// DataNode keeps these directories out of service. In any other empty directory it creates a new store.
func (s *serverSetup) missingVolumes(disks []dataDisk) (dirs []string, err error) {
	stores := storesOn(disks)
	_, volumes, err := chunkstore.AgreeOnIdentity(s.record.DataNodeID, stores)
	for _, volume := range volumes {
		if !slices.ContainsFunc(stores, func(store chunkstore.FoundIdentity) bool { return store.Volume == volume.ID }) {
			dirs = append(dirs, volume.Dir)
		}
	}
	return dirs, err
}

// adoptDisks is for a first start on existing stores. It adds to the record the other directories that these stores
// list, except those of --drop-data-dir.
func (s *serverSetup) adoptDisks() error {
	given := s.dataDirs(s.record.Settings)
	missing, err := s.missingVolumes(lookAtDisks(given))
	if err != nil {
		return err
	}
	drop := s.flags.dropDirs
	if unknown := without(drop, missing); len(unknown) > 0 {
		return arguments.Errorf("--drop-data-dir: this server has no data directory %s; leave the flag out", unknown[0])
	}
	s.record.Dropped = drop
	if more := without(missing, slices.Concat(given, drop)); len(more) > 0 {
		s.logger.Info("these data directories belong to the same DataNode, and are used too", "dirs", more)
		s.record.DataDirs = slices.Concat(given, more)
	}
	return nil
}

// changeDisks applies --drop-data-dir and then --data-dir to the remembered directories, and makes the plan. A
// dropped directory that still works is drained first; any other is dropped at once. To drop and add the same path
// replaces a dead disk. The record is saved later, once the DataNode has started with the new directories.
func (s *serverSetup) changeDisks() error {
	s.forgetErased()
	r := s.record
	before := s.dataDirs(r.Settings)
	if err := s.forgetDrops(); err != nil {
		return err
	}
	// Ignore the flag for a directory that an earlier start has dropped, or that was removed and not added again.
	removed := without(r.Removed, before)
	drop := without(s.flags.dropDirs, slices.Concat(r.Dropped, removed))
	if unknown := without(drop, before); len(unknown) > 0 {
		return arguments.Errorf("--drop-data-dir: %s is none of the data directories of this server (%s)", unknown[0], strings.Join(before, ", "))
	}
	wanted := s.wantedDisks() // those of --data-dir
	remaining := slices.Concat(without(before, drop), wanted)
	draining := s.drainable(without(drop, wanted), remaining) // are dropped once they are empty
	dropNow := without(drop, draining)
	kept := without(before, dropNow) // includes draining
	added := without(wanted, kept)
	r.Draining = slices.Concat(without(r.Draining, drop), draining)
	staying := len(without(kept, r.Draining)) + len(added) // once all drains are complete
	if len(drop) > 0 && staying == 0 {
		return arguments.Errorf("--drop-data-dir would leave no data directory; name the new one with --data-dir, which may be the same")
	}
	if len(drop) > 0 || len(added) > 0 {
		r.DataDirs = slices.Concat(kept, added)
		r.Dropped = s.flags.dropDirs
	}
	r.Removed = without(r.Removed, added)
	setKinds(r, s.flags.DataDirKinds)
	if err := s.makePlan(); err != nil {
		return err
	}
	disks := lookAtDisks(slices.Concat(kept, added))
	if err := s.checkDisks(disks, kept); err != nil {
		return err
	}
	stores := storesOn(disks)
	if len(stores) == 0 && len(storesOn(lookAtDisks(dropNow))) > 0 {
		return arguments.Errorf("--drop-data-dir would drop every working disk at once; add the new one first and drop the old one at a later start, or copy the old one into it")
	}

	// All checks have passed. From here on, directories are created and changed.
	addedDisks := disks[len(kept):]
	if err := s.prepareDisks(addedDisks); err != nil {
		return err
	}
	if err := s.releaseReplaced(disks, dropNow); err != nil {
		return err
	}
	isEnrolled := func(store chunkstore.FoundIdentity) bool { return store.ClusterID != "" }
	if len(dropNow) > 0 && r.ClusterID != "" && !slices.ContainsFunc(stores, isEnrolled) {
		// The DataNode's key was only on the dropped disks, so it has to take its own place like a reinstalled server.
		r.Replaces = true
	}
	s.logDiskChanges(disks, dropNow, draining, added)
	return nil
}

// logDiskChanges logs what changeDisks has decided. disks are those that the server starts with.
func (s *serverSetup) logDiskChanges(disks []dataDisk, dropped, draining, added []string) {
	for _, dir := range dropped {
		s.logger.Warn("this data directory is dropped; its chunks are re-replicated from other servers", "dir", dir)
	}
	for _, dir := range draining {
		s.logger.Info("this data directory works, so it is dropped when its chunks have moved to the other disks", "dir", dir)
	}
	for _, dir := range added {
		s.logger.Info("this data directory is added", "dir", dir)
	}
	notDropped := without(s.flags.dropDirs, dropped)
	for _, d := range disks {
		if d.fault != nil && slices.Contains(notDropped, d.Dir) {
			s.logger.Warn("--drop-data-dir is ignored, because the last start applied it; to replace this disk again, start once without the flag, and then with it", "dir", d.Dir)
		}
	}
}

// forgetErased completes the removal of a directory that the previous process had drained and erased. Such a
// directory looks like a disk that is not mounted, but the other stores no longer list it.
func (s *serverSetup) forgetErased() {
	if len(s.record.Draining) == 0 {
		return
	}
	disks := lookAtDisks(s.dataDirs(s.record.Settings))
	missing, err := s.missingVolumes(disks)
	// Trust the list only if exactly one directory lacks its store. If more do, the stores that are here may be
	// outdated, and checkDisks says what is wrong.
	found := len(storesOn(disks))
	allButOne := found > 0 && found == len(disks)-1
	if err != nil || !allButOne {
		return
	}
	for _, d := range disks {
		erased := errors.Is(d.fault, fs.ErrNotExist) && !slices.Contains(missing, d.Dir)
		if erased && slices.Contains(s.record.Draining, d.Dir) {
			recordRemoved(s.record, d.Dir, s.flags)
			s.dir.Keyring.Forget(d.Dir)
		}
	}
}

// wantedDisks returns the directories of --data-dir, except those that were removed while the flag named them
// (Record.IgnoredDataDirs). A directory leaves that list here, once the flag no longer names it.
func (s *serverSetup) wantedDisks() []string {
	r := s.record
	r.IgnoredDataDirs = slices.DeleteFunc(r.IgnoredDataDirs, func(dir string) bool { return !slices.Contains(s.flags.DataDirs, dir) })
	for _, dir := range r.IgnoredDataDirs {
		s.logger.Warn("--data-dir is ignored, because 'dfs admin disk remove' has removed this directory; leave the flag out, or use 'dfs admin disk add'", "dir", dir)
	}
	return without(s.flags.DataDirs, r.IgnoredDataDirs)
}

// drainable returns the dropped directories that still work, and so may hold the last replica of a chunk. It leaves
// out a directory of another DataNode or cluster, and one that has a copy among the remaining directories.
func (s *serverSetup) drainable(drop, remaining []string) (dirs []string) {
	if len(drop) == 0 {
		return nil
	}
	stores := storesOn(lookAtDisks(sortedUnique(remaining)))
	for _, dropped := range storesOn(lookAtDisks(drop)) {
		together := append(slices.Clip(stores), dropped)
		agreed, _, err := chunkstore.AgreeOnIdentity(s.record.DataNodeID, together)
		if err != nil { // it is of another DataNode, or a copy
			continue
		}
		otherCluster := agreed.ClusterID != "" && s.record.ClusterID != "" && agreed.ClusterID != s.record.ClusterID
		if !otherCluster {
			stores = together
			dirs = append(dirs, dropped.Dir)
		}
	}
	return dirs
}

// forgetDrops removes from Record.Dropped the directories that --drop-data-dir no longer names, so that the flag
// has an effect again if it is given later. It saves that at once, in case this start is refused.
func (s *serverSetup) forgetDrops() error {
	gone := without(s.record.Dropped, s.flags.dropDirs)
	if len(gone) == 0 {
		return nil
	}
	s.record.Dropped = without(s.record.Dropped, gone)
	saved, err := s.dir.Load() // not s.record: that has the flags of this start, which may not work
	if err != nil {
		return err
	}
	saved.Dropped = s.record.Dropped
	return s.dir.Save(saved)
}

// checkDisks refuses a start at which the DataNode would take a remembered directory for a new one. That happens if
// the directory has no store, and no other store lists it.
func (s *serverSetup) checkDisks(disks []dataDisk, remembered []string) error {
	if !s.record.HasStore && !s.record.Welcomed { // no directory has had a store yet
		return nil
	}
	missing, err := s.missingVolumes(disks)
	if err != nil {
		return err
	}
	for _, d := range disks {
		looksNew := d.fault != nil && !slices.Contains(missing, d.Dir)
		if looksNew && slices.Contains(remembered, d.Dir) {
			return s.missingDisk(d, len(storesOn(disks)) == 0)
		}
	}
	return nil
}

// missingDisk returns the error for a remembered disk without a store. noneLeft means that no other disk has one.
func (s *serverSetup) missingDisk(d dataDisk, noneLeft bool) error {
	dir := dfs.ShellQuote(d.Dir)
	if errors.Is(d.fault, fs.ErrPermission) {
		return fmt.Errorf("the data directory %s cannot be read by this user; nothing was changed; mount its disk, or take it back: chown -R %d %s", d.Dir, os.Geteuid(), dir)
	}
	state := "is missing or empty: its disk may not be mounted"
	if !errors.Is(d.fault, fs.ErrNotExist) {
		state = fmt.Sprintf("cannot be read (%s)", d.fault)
	}
	advice := "start with --drop-data-dir " + dir
	if noneLeft {
		advice += " --data-dir NEW, which may be the same path"
	}
	if slices.Contains(s.record.Dropped, d.Dir) {
		advice = "note that --drop-data-dir was applied at an earlier start: start once without it, and then with it"
	}
	return fmt.Errorf("the data directory %s %s; nothing was changed; mount it and start again; if the disk is dead or has moved, %s", d.Dir, state, advice)
}

// prepareDisks checks and creates the directories that are to get a new store. It skips directories that have a
// store, because they may be full, which Prepare would refuse.
func (s *serverSetup) prepareDisks(disks []dataDisk) error {
	for _, d := range disks {
		if d.fault == nil {
			continue
		}
		if err := s.dir.Prepare(d.Dir); err != nil {
			return err
		}
	}
	return nil
}

// releaseReplaced has the other stores forget a directory that is dropped and added at one start.
// Otherwise the DataNode would take the new disk there for the old one, not mounted.
func (s *serverSetup) releaseReplaced(disks []dataDisk, drop []string) error {
	var others []string
	for _, d := range disks {
		replaced := d.fault != nil && slices.Contains(drop, d.Dir)
		if !replaced {
			others = append(others, d.Dir)
		}
	}
	if len(others) == len(disks) || len(storesOn(disks)) == 0 { // nothing to forget, or no store that remembers it
		return nil
	}
	// Opening the stores without that directory makes them forget it.
	planned := &s.plan.dataNode
	store, err := chunkstore.Open(chunkstore.Config{Dirs: others, NodeID: s.record.DataNodeID, Reserve: planned.Reserve, TrashKeep: planned.TrashKeep})
	if err != nil {
		return err
	}
	return store.Close()
}
