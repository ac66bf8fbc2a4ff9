package datanode

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Check returns what Open would refuse in the data directories, the secret and the list of
// NameNodes. It only reads and takes no lock, so it may run beside a DataNode that uses the directories.
func (d *DataNode) Check() error {
	if _, err := d.unlockDirs(); err != nil {
		return err
	}
	own, err := checkDirs(d.config.ID, d.config.DataDirs)
	if err != nil {
		return err
	}
	if _, err := dfs.ModeOf(d.config.SecretFile != "", d.config.Insecure, own.Trust); err != nil {
		return err
	}
	caller, err := leader.New(leader.Config{Endpoints: d.config.NameNodes, Setting: "-namenode", Network: d.config.Network})
	if err == nil {
		caller.Close()
	}
	return err
}

// checkDirs returns the identity that the directories agree on. Like Open, it tolerates a faulty directory if
// another directory has it on record: that is a failed disk, and the node can run without it.
func checkDirs(id dfs.NodeID, dirs []string) (chunkstore.Identity, error) {
	var found []chunkstore.FoundIdentity
	faults := make([]error, len(dirs))
	for i, dir := range dirs {
		document, err := examineDir(dir)
		switch {
		case err == nil:
			found = append(found, chunkstore.FoundIdentity{Dir: dir, IdentityDocument: document})
		case dfs.CodeOf(err) == dfs.Conflict:
			return chunkstore.Identity{}, err
		case errors.Is(err, errNewDir): // no fault, and no identity yet
		default:
			faults[i] = err
		}
	}
	own, records, err := chunkstore.AgreeOnIdentity(id, found)
	if err != nil {
		return own, err
	}
	for i, fault := range faults {
		if fault != nil && !isRecorded(records, dirs[i]) {
			return own, fault
		}
	}
	return own, nil
}

// isRecorded tells whether one of the records has the absolute path of dir.
func isRecorded(records []chunkstore.VolumeRecord, dir string) bool {
	path, _ := filepath.Abs(dir) // a failure gives "", which no record has
	return slices.ContainsFunc(records, func(r chunkstore.VolumeRecord) bool { return r.Dir == path })
}

var errNewDir = errors.New("the data directory is new")

// examineDir checks that a DataNode may use a directory, and returns the identity that is stored there. It returns
// errNewDir if the directory has neither an identity nor chunks.
func examineDir(dir string) (document chunkstore.IdentityDocument, err error) {
	content, err := owner.Look(dir)
	if err != nil {
		return document, disk.Unreadable(dir, err)
	}
	if err := content.ForDataNode(); err != nil {
		return document, err
	}
	if err := owner.CanUseDir(dir); err != nil {
		return document, disk.Unreadable(dir, err)
	}
	document, err = chunkstore.ReadIdentity(dir)
	if !errors.Is(err, fs.ErrNotExist) {
		return document, err // the identity, or why it cannot be read
	}
	if content.HasChunks() {
		return document, dfs.Errorf(dfs.Invalid, "the data directory %s has chunks but no %s; put that file back, or choose another -data-dir (on a server, give it up with --drop-data-dir)", dir, chunkstore.IdentityFile)
	}
	return document, errNewDir
}
