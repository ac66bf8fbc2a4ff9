package datanode

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/encryption"
)

// This file unlocks and sets up the encryption at rest of the data directories, before the chunk store uses them.

// unlockDirs unlocks the encrypted data directories, and must run before anything else looks at them. It writes
// nothing. It returns the new directories, which need Keyring.Prepare. A directory without an identity is not
// new if another directory lists its path: it is the mount point of a missing disk.
func (d *DataNode) unlockDirs() (fresh []string, err error) {
	keyring := d.config.Keyring
	if err := keyring.UnlockDisks(d.config.DataDirs, d.log); err != nil {
		return nil, err
	}
	if keyring.Master() == nil && !keyring.Required() {
		return nil, nil // encryption is neither configured nor required
	}
	var stores []chunkstore.FoundIdentity
	for _, dir := range d.config.DataDirs {
		if keyring.Report(dir).Method == "" { // not unlocked; reading its identity might hang
			fresh = append(fresh, dir)
			continue
		}
		document, err := chunkstore.ReadIdentity(dir)
		if errors.Is(err, fs.ErrNotExist) {
			fresh = append(fresh, dir)
		} else if err == nil { // else the store says what is wrong
			stores = append(stores, chunkstore.FoundIdentity{Dir: dir, IdentityDocument: document})
		}
	}
	_, known, err := chunkstore.AgreeOnIdentity(d.config.ID, stores) // known: the directories of the last start
	if err != nil {
		return nil, err
	}
	for _, store := range stores {
		if err := keyring.CheckRequired(store.Dir); err != nil {
			return nil, err
		}
	}
	known = slices.DeleteFunc(known, func(r chunkstore.VolumeRecord) bool { // a disk that has moved leaves its path to a new one
		return slices.ContainsFunc(stores, func(store chunkstore.FoundIdentity) bool { return store.Volume == r.ID })
	})
	fresh = slices.DeleteFunc(fresh, func(dir string) bool {
		path, _ := filepath.Abs(dir) // "" is in no record
		return slices.ContainsFunc(known, func(r chunkstore.VolumeRecord) bool { return r.Dir == path })
	})
	for _, dir := range fresh {
		if keyring.Report(dir).Method == "" {
			return nil, dfs.Errorf(dfs.Invalid, "the data directory %s cannot be opened or unlocked; check its disk, and that this user may read it", dir)
		}
	}
	return fresh, nil
}

// protectDirs unlocks the data directories, and encrypts the new ones.
func (d *DataNode) protectDirs() error {
	fresh, err := d.unlockDirs()
	if err != nil {
		return err
	}
	for _, dir := range fresh {
		if err := d.config.Keyring.Prepare(dir); err != nil {
			return err
		}
	}
	if err := d.config.Keyring.Mend(); err != nil { // repairs the copies of each directory's key
		d.log.Warn("the key of an encrypted directory needs attention", "error", err)
	}
	return nil
}

// admitDir unlocks a data directory whose disk may have returned.
func (d *DataNode) admitDir(dir string) error {
	if err := d.config.Keyring.Unlock(dir); err != nil {
		return err
	}
	if _, err := chunkstore.ReadIdentity(dir); err != nil {
		return nil // the store says what is wrong; the mount point of a missing disk is plain
	}
	return d.config.Keyring.CheckRequired(dir)
}

// recordRequired notes in the data directories that the cluster requires encryption.
func (d *DataNode) recordRequired() {
	var dirs []string
	for _, volume := range d.store.Volumes() {
		if volume.Obstacle != disk.Broken {
			dirs = append(dirs, volume.Dir)
		}
	}
	if err := d.config.Keyring.Require(dirs...); err != nil {
		d.log.Warn("a data directory cannot record that encryption is required; the next start tries again", "error", err)
	}
}

// encryptionOf describes a data directory for a heartbeat. A broken one that seems plain may be
// the mount point of an encrypted disk, so nothing is said of it.
func encryptionOf(keyring *encryption.Keyring, dir string, obstacle disk.Reason) health.Encryption {
	report := keyring.Report(dir)
	if obstacle == disk.Broken && !report.Encrypted() {
		return health.Encryption{}
	}
	return report
}
