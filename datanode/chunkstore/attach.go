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
	known  map[*volume]bool  // volumes with an identity.json; the others are new, or not mounted
	say    []FoundIdentity   // the identities of the known volumes
	faults map[*volume]error // volumes whose identity could not be read
}

// attach finds out which directories are this node's, makes the new ones ready,
// and begins a new incarnation in all that serve. It returns what it has written to
// identity.json.
func (set *volumeSet) attach(node dfs.NodeID) (mine Identity, records []VolumeRecord, err error) {
	found, err := set.lookAt()
	if err != nil {
		return mine, nil, err
	}
	mine, before := NewIdentity(node), []VolumeRecord(nil)
	if len(found.say) > 0 {
		if mine, before, err = AgreeOnIdentity(node, found.say); err != nil {
			return mine, nil, err
		}
	}
	if err := set.setAside(found, before); err != nil {
		return mine, nil, err
	}
	mine.Role = dfs.RoleDataNode
	mine.Incarnation++
	records, err = set.begin(mine, found)
	set.recordKinds() // tells each disk whether there is a hard disk
	return mine, records, err
}

// lookAt locks each directory that has an identity.json, and reads that file. A directory without one is not
// touched, so that no lock file is left in the mount point of a missing disk.
func (set *volumeSet) lookAt() (attachment, error) {
	found := attachment{known: make(map[*volume]bool), faults: make(map[*volume]error)}
	for _, v := range set.volumes() {
		var doc IdentityDocument
		err := v.Within(disk.LoadTimeout, "look at the directory", func() (err error) {
			doc, err = v.lookAt()
			return err
		})
		err = named(v, err)
		switch {
		case err == nil:
			v.id = doc.Volume
			found.known[v] = true
			found.say = append(found.say, FoundIdentity{Dir: v.Dir, IdentityDocument: doc})
		case errors.Is(err, fs.ErrNotExist): // no identity.json
		// The directory is new, or its disk is not mounted: setAside decides. These fail the start: the directory is
		// in use, the process lacks resources, or there is no other directory.
		case dfs.CodeOf(err) == dfs.Conflict, disk.IsShortage(err), len(set.volumes()) == 1:
			return found, err
		default:
			found.faults[v] = err
		}
	}
	return found, nil
}

// named adds the volume's directory to the error of a disk that does not respond. It returns other errors
// unchanged.
func named(v *volume, err error) error {
	if errors.As(err, new(*disk.NoResponse)) {
		return dfs.Errorf(dfs.Internal, "the data directory %s cannot be used: %w; repair or exchange the disk, and start this DataNode again", v.Dir, err)
	}
	return err
}

// lookAt locks the directory and reads its identity. It does not change a directory that is not a DataNode's.
// It fails with fs.ErrNotExist if the directory has no identity.
func (v *volume) lookAt() (IdentityDocument, error) {
	found, err := v.mayUse()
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

// mayUse refuses a directory that no DataNode may use, such as a NameNode's.
func (v *volume) mayUse() (*owner.Directory, error) {
	found, err := owner.Look(v.Dir)
	if err != nil {
		return nil, disk.Unreadable(v.Dir, err)
	}
	return found, found.ForDataNode()
}

// setAside takes out of service each directory that the last start listed (in before) but whose identity is
// missing or unreadable now. Otherwise a new directory would be made where a disk should be mounted.
func (set *volumeSet) setAside(found attachment, before []VolumeRecord) error {
	unseen := make(map[string]string) // IDs of the last start's volumes that were not found, by directory
	for _, record := range before {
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
		fault, id := found.faults[v], unseen[path]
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

// begin prepares the directories and writes identity.json to each. New directories get it first: if an old
// directory listed one that has no identity yet, the next start would take that for an unmounted disk.
//
// An error in a new directory fails the start, and so does a shortage (disk.IsShortage) while preparing any
// directory. Other errors are tolerated as long as one directory takes the identity, or all are read-only.
func (set *volumeSet) begin(mine Identity, found attachment) ([]VolumeRecord, error) {
	var failure error
	var fresh, old []*volume
	for _, v := range set.volumes() {
		if !v.Serves() {
			failure = v.Writable()
			continue
		}
		known := found.known[v]
		err := v.Within(disk.LoadTimeout, "make the directory ready", func() error { return v.prepare(!known) })
		err = named(v, err)
		if err == nil && v.id == "" {
			v.id = dfs.RandomHex()
		}
		if err != nil {
			if !known || len(set.volumes()) == 1 || disk.IsShortage(err) {
				return nil, err
			}
			failure = err
			v.Leave(err)
			v.Log.Error("a data directory is out of service", "error", err)
			continue
		}
		if known {
			old = append(old, v)
		} else {
			fresh = append(fresh, v)
		}
	}
	records, err := set.record(mine)
	if err != nil {
		return nil, err
	}
	if len(fresh) > 1 {
		if err := introduce(mine, records, fresh); err != nil {
			return nil, err
		}
	}
	written := false
	allReadOnly := len(old) > 0 // then they serve what they have, and the NameNodes correct the incarnation
	for _, v := range append(fresh, old...) {
		err := v.saveIdentity(mine, records)
		if disk.IsFull(err) && v.DiscardTrash() {
			err = v.saveIdentity(mine, records)
		}
		if err != nil {
			if !found.known[v] {
				return nil, err
			}
			failure = err
			allReadOnly = allReadOnly && disk.Scarcity(err) == disk.ReadOnly
			if disk.Scarcity(err) == "" { // a full or read-only disk gets it from a later probe
				v.Fail("write "+IdentityFile, err)
			}
			continue
		}
		written = true
	}
	if !written && !allReadOnly {
		return nil, failure
	}
	return records, nil
}

// introduce writes an identity to several new directories, one after the other. The list of volumes in each
// omits the directories that come later, so no list names a directory that has no identity yet.
func introduce(mine Identity, records []VolumeRecord, fresh []*volume) error {
	for i := range fresh {
		later := func(r VolumeRecord) bool {
			return slices.ContainsFunc(fresh[i+1:], func(v *volume) bool { return v.id == r.ID })
		}
		known := slices.DeleteFunc(slices.Clone(records), later)
		if err := fresh[i].saveIdentity(mine, known); err != nil {
			return err
		}
	}
	return nil
}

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
		if _, err := v.mayUse(); err != nil { // a NameNode may have been quicker to lock it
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

// record gives each volume the node's incarnation and instance, and returns the list of volumes for
// identity.json.
func (set *volumeSet) record(mine Identity) ([]VolumeRecord, error) {
	for _, v := range set.volumes() {
		v.files.Incarnation, v.instance = mine.Incarnation, mine.Instance
	}
	return recordsOf(set.volumes())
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

// makeDirectories makes what is missing inside, and makes it durable before a
// file can be put there. Without an identity nothing is known to be durable:
// an earlier start may have died between making and syncing.
func (v *volume) makeDirectories(isNew bool) error {
	dirs := []string{v.files.Dir(), v.segments.Dir(), v.files.TempDir(), v.files.QuarantineDir(), v.TrashDir()}
	dirs = append(dirs, v.files.Shards()...)
	made := isNew
	for _, dir := range dirs {
		err := v.Mkdir(dir)
		if errors.Is(err, fs.ErrExist) {
			if info, lost := os.Stat(dir); lost != nil || !info.IsDir() {
				return disk.Strange(dir, errors.New("it is not a directory"))
			}
		} else if err != nil && (isNew || disk.UnlessReadOnly(err) != nil) {
			return disk.Unreadable(v.Dir, err)
		}
		made = made || err == nil
	}
	if !made {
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

// checkUnused refuses a directory that has chunks but has lost its identity:
// under a new one they would be taken for another node's.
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
