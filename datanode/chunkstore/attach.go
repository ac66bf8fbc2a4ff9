package chunkstore

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// attachment is what Open finds out about the directories before it changes
// anything in them.
type attachment struct {
	known      map[*volume]bool  // volumes with an identity.json; the others are new, or not mounted
	identities []FoundIdentity   // the identities of the known volumes
	faults     map[*volume]error // volumes whose identity could not be read
}

// attach finds out which directories are this node's, makes the new ones ready,
// and begins a new incarnation in all that serve. It returns what it has written to
// identity.json.
func (set *volumeSet) attach(node dfs.NodeID) (mine Identity, records []VolumeRecord, err error) {
	found, err := set.readIdentities()
	if err != nil {
		return mine, nil, err
	}
	mine = NewIdentity(node)
	var lastStart []VolumeRecord
	if len(found.identities) > 0 {
		if mine, lastStart, err = AgreeOnIdentity(node, found.identities); err != nil {
			return mine, nil, err
		}
	}
	if err := set.excludeMissing(found, lastStart); err != nil {
		return mine, nil, err
	}
	mine.Role = dfs.RoleDataNode
	mine.Incarnation++
	records, err = set.beginIncarnation(mine, found)
	set.recordKinds()
	return mine, records, err
}

// readIdentities locks each directory that has an identity.json, and reads that file. A directory without one is
// not touched, so that no lock file is left in the mount point of a missing disk.
func (set *volumeSet) readIdentities() (attachment, error) {
	found := attachment{known: make(map[*volume]bool), faults: make(map[*volume]error)}
	for _, v := range set.volumes() {
		var doc IdentityDocument
		err := v.Within(disk.LoadTimeout, "look at the directory", func() (err error) {
			doc, err = v.lockAndIdentify()
			return err
		})
		err = explainHang(v, err)
		switch {
		case err == nil:
			v.id = doc.Volume
			found.known[v] = true
			found.identities = append(found.identities, FoundIdentity{Dir: v.Dir, IdentityDocument: doc})
		case errors.Is(err, fs.ErrNotExist):
			// The directory is new, or its disk is not mounted. excludeMissing finds out which.
		case dfs.CodeOf(err) == dfs.Conflict, // the directory is in use
			disk.IsShortage(err),    // the process lacks file descriptors or memory
			len(set.volumes()) == 1: // there is no other directory to start with
			return found, err
		default:
			found.faults[v] = err
		}
	}
	return found, nil
}

// explainHang adds the volume's directory and some advice to the error of a disk that does not respond. It returns
// other errors unchanged.
func explainHang(v *volume, err error) error {
	if errors.As(err, new(*disk.NoResponse)) {
		return dfs.Errorf(dfs.Internal, "the data directory %s cannot be used: %w; repair or exchange the disk, and start this DataNode again", v.Dir, err)
	}
	return err
}

// lockAndIdentify locks the directory and reads its identity. It does not change a directory that is not a
// DataNode's. It fails with fs.ErrNotExist if the directory has no identity.
func (v *volume) lockAndIdentify() (IdentityDocument, error) {
	found, err := v.inspect()
	if err != nil {
		return IdentityDocument{}, err
	}
	if !found.Identified {
		return IdentityDocument{}, fs.ErrNotExist
	}
	if err := v.TakeLock(); err != nil {
		return IdentityDocument{}, err
	}
	return ReadIdentity(v.Dir)
}

// inspect returns what the directory contains. It fails if no DataNode may use the directory, as with a NameNode's.
func (v *volume) inspect() (*owner.Directory, error) {
	found, err := owner.Look(v.Dir)
	if err != nil {
		return nil, disk.Unreadable(v.Dir, err)
	}
	return found, found.ForDataNode()
}

// excludeMissing takes out of service each directory that the last start listed but whose identity is missing or
// unreadable now. Otherwise a new directory would be made where a disk should be mounted.
func (set *volumeSet) excludeMissing(found attachment, lastStart []VolumeRecord) error {
	unseen := make(map[string]string) // IDs of the last start's volumes that were not found, by directory
	for _, record := range lastStart {
		here := func(v *volume) bool { return found.known[v] && v.id == record.ID }
		if !slices.ContainsFunc(set.volumes(), here) {
			unseen[record.Dir] = record.ID
		}
	}
	for _, v := range set.volumes() {
		if found.known[v] {
			continue
		}
		path, err := filepath.Abs(v.Dir)
		if err != nil {
			return disk.Unreadable(v.Dir, err)
		}
		fault := found.faults[v]
		id := unseen[path]
		delete(unseen, path)
		switch {
		case id == "" && fault != nil: // unreadable, and not listed at the last start
			return fault
		case id == "":
			continue // it is new
		case fault == nil: // listed, but without identity.json
			fault = dfs.Errorf(dfs.Internal, "the data directory %s has lost its %s: the disk may not be mounted; mount it, or abandon it: start a server with --drop-data-dir, a separate daemon once without this directory", v.Dir, IdentityFile)
		}
		v.id = id
		v.absence.away.Store(true) // take it back when it returns
		v.Leave(fault)             // out of service
		v.Log.Error("a data directory is out of service", "error", fault)
	}
	for dir, id := range unseen {
		set.log.Warn("a data directory of the last start is not configured any more; its chunks are not held", "dir", dir, "volume", id)
	}
	return nil
}

// beginIncarnation prepares the directories and writes the identity to each. It returns the list of volumes that
// it has written with the identity.
//
// No identity.json may list a directory that has no identity yet: after a crash, the next start would take that
// directory for an unmounted disk. So the new directories get their identity before the old ones.
func (set *volumeSet) beginIncarnation(mine Identity, found attachment) ([]VolumeRecord, error) {
	ready, err := set.prepareAll(found)
	if err != nil {
		return nil, err
	}
	for _, v := range set.volumes() {
		v.files.Incarnation = mine.Incarnation
		v.instance = mine.Instance
	}
	records, err := recordsOf(set.volumes())
	if err != nil {
		return nil, err
	}
	if len(ready.fresh)+len(ready.old) == 0 {
		return nil, ready.lastFailure
	}
	if err := identifyNew(ready.fresh, mine, records); err != nil {
		return nil, err
	}
	err = updateOld(ready.old, mine, records)
	if err != nil && len(ready.fresh) == 0 { // no directory at all has the new identity
		return nil, err
	}
	return records, nil
}

// preparedVolumes is the volumes that are ready to get the identity.
type preparedVolumes struct {
	fresh       []*volume // without an identity.json so far
	old         []*volume // with the identity.json of an earlier start
	lastFailure error     // why the last of the remaining volumes is out of service
}

// prepareAll prepares each directory that is in service. An old directory that cannot be prepared is taken out of
// service. The start fails instead if the directory is new or the only one, or if the process is short of resources.
func (set *volumeSet) prepareAll(found attachment) (preparedVolumes, error) {
	var ready preparedVolumes
	for _, v := range set.volumes() {
		if !v.Serves() {
			ready.lastFailure = v.Writable()
			continue
		}
		isNew := !found.known[v]
		err := v.Within(disk.LoadTimeout, "make the directory ready", func() error { return v.prepare(isNew) })
		if err != nil {
			err = explainHang(v, err)
			if isNew || len(set.volumes()) == 1 || disk.IsShortage(err) {
				return ready, err
			}
			ready.lastFailure = err
			v.Leave(err)
			v.Log.Error("a data directory is out of service", "error", err)
			continue
		}
		if v.id == "" { // the directory is new, or was made by a release without volume IDs
			v.id = dfs.RandomHex()
		}
		if isNew {
			ready.fresh = append(ready.fresh, v)
		} else {
			ready.old = append(ready.old, v)
		}
	}
	return ready, nil
}

// identifyNew writes the first identity.json of each new directory, and fails at the first error.
//
// Several new directories are written twice, because the full list of volumes may only be written when all of them
// have an identity. In the first round, each list omits the directories whose turn has not come yet. The second
// round completes the lists.
func identifyNew(fresh []*volume, mine Identity, records []VolumeRecord) error {
	if len(fresh) > 1 {
		for i, v := range fresh {
			comesLater := func(r VolumeRecord) bool {
				return slices.ContainsFunc(fresh[i+1:], func(later *volume) bool { return later.id == r.ID })
			}
			partial := slices.DeleteFunc(slices.Clone(records), comesLater)
			if err := v.saveIdentity(mine, partial); err != nil {
				return err
			}
		}
	}
	for _, v := range fresh {
		if err := v.saveIdentityMakingSpace(mine, records); err != nil {
			return err
		}
	}
	return nil
}

// updateOld replaces identity.json in each old directory. It succeeds if one directory takes the file. It also
// succeeds if all are read-only: they still serve their chunks, and the NameNodes correct the incarnation.
func updateOld(old []*volume, mine Identity, records []VolumeRecord) error {
	var failure error
	written, readOnly := 0, 0
	for _, v := range old {
		err := v.saveIdentityMakingSpace(mine, records)
		if err == nil {
			written++
			continue
		}
		failure = err
		switch disk.Scarcity(err) { // a full or read-only disk does not fail: a later probe writes the file
		case disk.ReadOnly:
			readOnly++
		case "": // neither full nor read-only
			v.Fail("write "+IdentityFile, err)
		}
	}
	if written > 0 || readOnly == len(old) {
		return nil
	}
	return failure
}

// saveIdentityMakingSpace is saveIdentity that discards the trash and tries again if the disk is full.
func (v *volume) saveIdentityMakingSpace(mine Identity, records []VolumeRecord) error {
	err := v.saveIdentity(mine, records)
	if disk.IsFull(err) && v.DiscardTrash() {
		return v.saveIdentity(mine, records)
	}
	return err
}

// The values of isNew in volume.prepare.
const asNewDir, asOldDir = true, false

// prepare makes a directory ready for chunks. It also creates and locks a new directory; an old one is locked
// already.
func (v *volume) prepare(isNew bool) error {
	if isNew {
		if err := v.MakeDataDir(); err != nil {
			return disk.Unreadable(v.Dir, err)
		}
		if err := v.TakeLock(); err != nil {
			return err
		}
		if _, err := v.inspect(); err != nil { // a NameNode may have been quicker to lock it
			return err
		}
	}
	if err := v.makeDirectories(isNew); err != nil {
		return err
	}
	if isNew {
		if err := v.checkUnused(); err != nil {
			return err
		}
	}
	if err := disk.UnlessReadOnly(v.files.EmptyTemp()); err != nil {
		return err
	}
	if err := v.Measure(); err != nil {
		return disk.Unreadable(v.Dir, err)
	}
	return nil
}

// recordsOf lists volumes, those out of service included, so that they are looked for at the next start.
func recordsOf(volumes []*volume) (records []VolumeRecord, err error) {
	for _, v := range volumes {
		path, err := filepath.Abs(v.Dir)
		if err != nil {
			return nil, disk.Unreadable(v.Dir, err)
		}
		if v.id != "" {
			records = append(records, VolumeRecord{ID: v.id, Dir: path})
		}
	}
	return records, nil
}

// makeDirectories creates the missing subdirectories, and makes them durable before a file can be put there. A new
// directory is synced even if nothing was missing: an earlier start may have died between creating and syncing.
func (v *volume) makeDirectories(isNew bool) error {
	dirs := []string{v.files.Dir(), v.segments.Dir(), v.files.TempDir(), v.files.QuarantineDir(), v.TrashDir()}
	dirs = append(dirs, v.files.Shards()...)
	mustSync := isNew
	for _, dir := range dirs {
		switch err := v.Mkdir(dir); {
		case err == nil:
			mustSync = true
		case errors.Is(err, fs.ErrExist):
			if info, err := os.Stat(dir); err != nil || !info.IsDir() {
				return disk.Strange(dir, errors.New("it is not a directory"))
			}
		case isNew || disk.UnlessReadOnly(err) != nil: // only an old directory may be read-only
			return disk.Unreadable(v.Dir, err)
		}
	}
	if !mustSync {
		return nil
	}
	for _, dir := range []string{v.files.Dir(), v.Dir} {
		if err := v.SyncDir(dir); err != nil {
			return disk.Unreadable(v.Dir, err)
		}
	}
	if !isNew {
		return nil
	}
	dir, err := filepath.Abs(v.Dir)
	if err == nil {
		err = v.Settle(dir) // fsyncs the parent
	}
	if err != nil {
		return disk.Unreadable(v.Dir, err)
	}
	return nil
}

// checkUnused refuses a seemingly new directory if another process has just given it an identity, or if it has
// chunks but has lost its identity. Under a new identity, those chunks would be taken for another node's.
func (v *volume) checkUnused() error {
	if _, err := os.Stat(v.identityPath()); !errors.Is(err, fs.ErrNotExist) {
		return dfs.Errorf(dfs.Conflict, "the data directory %s is being made ready by another process; stop that DataNode, or give this one its own directory", v.Dir)
	}
	for _, dir := range append(v.files.Shards(), v.segments.Dir()) {
		entries, err := disk.ReadDir(dir)
		if err != nil {
			return disk.Unreadable(v.Dir, err)
		}
		if len(entries) > 0 {
			return dfs.Errorf(dfs.Invalid, "the data directory %s has chunks but no %s; put that file back, or choose another -data-dir (on a server, give it up with --drop-data-dir)", v.Dir, IdentityFile)
		}
	}
	return nil
}
