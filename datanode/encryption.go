package datanode

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/encryption"
)

// This file unlocks and sets up the encryption at rest of the data directories, before the chunk store uses them.

// unlockDirs unlocks the encrypted data directories, and must run before anything else looks at them. It writes
// nothing. It returns the new directories, which need Keyring.Prepare.
func (d *DataNode) unlockDirs() (fresh []string, err error) {
	keyring := d.config.Keyring
	if err := keyring.UnlockDisks(d.config.DataDirs, d.log); err != nil {
		return nil, err
	}
	if keyring.Master() == nil && !keyring.Required() {
		return nil, nil // encryption is neither configured nor required
	}
	identified, unidentified := d.readIdentities()
	_, lastVolumes, err := chunkstore.AgreeOnIdentity(d.config.ID, identified) // the volumes of the last start
	if err != nil {
		return nil, err
	}
	for _, found := range identified {
		if err := keyring.CheckRequired(found.Dir); err != nil {
			return nil, err
		}
	}
	// A volume of the last start is missing unless it was found, at its old path or at another.
	missing := slices.DeleteFunc(lastVolumes, func(volume chunkstore.VolumeRecord) bool {
		return slices.ContainsFunc(identified, func(f chunkstore.FoundIdentity) bool { return f.Volume == volume.ID })
	})
	// A directory without an identity is new, unless it is the empty mount point of a missing volume.
	fresh = slices.DeleteFunc(unidentified, func(dir string) bool { return isRecorded(missing, dir) })
	for _, dir := range fresh {
		if !d.isUnlocked(dir) {
			return nil, dfs.Errorf(dfs.Invalid, "the data directory %s cannot be opened or unlocked; check its disk, and that this user may read it", dir)
		}
	}
	return fresh, nil
}

// isUnlocked tells whether the keyring has opened a directory, be it encrypted or plain.
func (d *DataNode) isUnlocked(dir string) bool { return d.config.Keyring.Report(dir).Method != "" }

// readIdentities returns the identities in the data directories, and the directories that have none or are not
// unlocked. A directory with an unreadable identity is in neither list: the store reports that fault when it opens.
func (d *DataNode) readIdentities() (identified []chunkstore.FoundIdentity, unidentified []string) {
	for _, dir := range d.config.DataDirs {
		if !d.isUnlocked(dir) { // reading its identity might hang
			unidentified = append(unidentified, dir)
			continue
		}
		document, err := chunkstore.ReadIdentity(dir)
		switch {
		case err == nil:
			identified = append(identified, chunkstore.FoundIdentity{Dir: dir, IdentityDocument: document})
		case errors.Is(err, fs.ErrNotExist):
			unidentified = append(unidentified, dir)
		}
	}
	return identified, unidentified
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

// admitDir unlocks a data directory whose disk may have returned. It fails if the directory is plain although
// encryption is required.
func (d *DataNode) admitDir(dir string) error {
	if err := d.config.Keyring.Unlock(dir); err != nil {
		return err
	}
	if _, err := chunkstore.ReadIdentity(dir); err != nil {
		// This may be the mount point of a missing disk, which is rightly plain. The store reports the fault.
		return nil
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

// encryptionOf describes the encryption of a data directory for a heartbeat. It returns the zero value for a broken
// directory that seems plain, because that may be just the mount point of an encrypted disk.
func encryptionOf(keyring *encryption.Keyring, dir string, obstacle disk.Reason) health.Encryption {
	report := keyring.Report(dir)
	if obstacle == disk.Broken && !report.Encrypted() {
		return health.Encryption{}
	}
	return report
}
