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

// checkDirs returns the identity that the directories agree on. Like a start, it accepts the loss
// of a disk that another directory has a record of.
func checkDirs(id dfs.NodeID, dirs []string) (chunkstore.Identity, error) {
	var found []chunkstore.FoundIdentity
	faults := make([]error, len(dirs))
	for i, dir := range dirs {
		document, err := readDir(dir)
		switch {
		case err == nil:
			found = append(found, chunkstore.FoundIdentity{Dir: dir, IdentityDocument: document})
		case dfs.CodeOf(err) == dfs.Conflict:
			return chunkstore.Identity{}, err
		case !errors.Is(err, errNewDir):
			faults[i] = err
		}
	}
	own, known, err := chunkstore.AgreeOnIdentity(id, found)
	if err != nil {
		return own, err
	}
	for i, fault := range faults {
		path, _ := filepath.Abs(dirs[i]) // "" is in no record
		if fault != nil && !slices.ContainsFunc(known, func(r chunkstore.VolumeRecord) bool { return r.Dir == path }) {
			return own, fault
		}
	}
	return own, nil
}

var errNewDir = errors.New("the data directory is new")

func readDir(dir string) (document chunkstore.IdentityDocument, err error) {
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
	switch document, err = chunkstore.ReadIdentity(dir); {
	case !errors.Is(err, fs.ErrNotExist):
		return document, err
	case content.HasChunks():
		return document, dfs.Errorf(dfs.Invalid, "the data directory %s has chunks but no %s; put that file back, or choose another -data-dir (on a server, give it up with --drop-data-dir)", dir, chunkstore.IdentityFile)
	}
	return document, errNewDir
}
