package encryption

import (
	"os"
	"path/filepath"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
)

// A node must refuse an unencrypted directory even before it has reached its cluster, or it would write there first.
// So each directory records that the cluster requires encryption. The record is a plain file, so that a copy of the
// directory has it too.

// RequiredFile is the file in a directory that records that the cluster requires encryption.
const RequiredFile = "encryption-required"

func isMarked(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, RequiredFile))
	return err == nil
}

// Require notes that the cluster requires encryption, in memory and in these directories. It
// passes over one that is not known to be encrypted, such as the mount point of a missing disk.
func (k *Keyring) Require(dirs ...string) error {
	k.SetRequired()
	return eachWithin(diskTimeout, dirs, func(dir string) error {
		if !k.Report(dir).Encrypted() || isMarked(dir) {
			return nil
		}
		return durable.Replace(filepath.Join(dir, RequiredFile), []byte("This cluster refuses directories that are not encrypted.\n"))
	}).join()
}

// SetRequired records in memory only that the cluster requires encryption.
func (k *Keyring) SetRequired() { k.required.Store(true) }

// Required tells whether the cluster is known to require encryption.
func (k *Keyring) Required() bool { return k.required.Load() }

// CheckRequired refuses a directory that was found to be plain, if the cluster requires encryption.
func (k *Keyring) CheckRequired(dirs ...string) error {
	for _, dir := range dirs {
		if k.Required() && k.Report(dir).Method == health.Plain {
			return dfs.Errorf(dfs.Invalid, "%s is not encrypted, and this cluster requires encryption; use an empty directory and --master-key FILE, or LUKS; see docs/encryption.md", dir)
		}
	}
	return nil
}
