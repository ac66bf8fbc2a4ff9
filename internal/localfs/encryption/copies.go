package encryption

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/dfs-go/dfs-go/internal/auth/agekey"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// The wrapped key of a directory is its key, encrypted to the master key. A bad sector or 'rsync -X' can destroy the
// extended attribute that holds it, so it is also kept in files outside the directory. These are named by the
// kernel's identifier of the key, which stays the same when the directory is renamed.

// copiesDir is the directory of these files. There is one beside each encrypted directory, and one
// in the directory of a server for its other disks.
const copiesDir = "dfs-keys"

// keyCopy is one copy of a directory's wrapped key: the extended attribute, or one of the files.
type keyCopy struct {
	file    string // "" for the attribute
	wrapped []byte // nil if it is missing or cannot be read
	label          // zero if the copy has no label, or has that of another directory's key
}

// copyFiles returns the files that should hold a copy of a directory's key: one beside the directory, and one in
// the server's directory. The second is left out if it would lie inside d, where it is unreadable while d is locked.
func (k *Keyring) copyFiles(d *directory) []string {
	files := []string{filepath.Join(filepath.Dir(d.Name()), copiesDir, d.keyID)}
	if shared := k.serverCopies(); shared != "" && !strings.HasPrefix(shared, d.Name()+"/") {
		files = append(files, filepath.Join(shared, d.keyID))
	}
	return slices.Compact(files)
}

// serverCopies returns the copiesDir of the server, or "". A server's directory that is still plain
// has none, because it must be empty to be encrypted.
func (k *Keyring) serverCopies() string {
	if k.serverDir == "" || !k.Report(k.serverDir).Encrypted() {
		return ""
	}
	return filepath.Join(resolve(k.serverDir), copiesDir)
}

// readCopies returns the copies of a directory's key: first the attribute, then the files. A copy that cannot be
// read counts as missing; mend then tries to write it, and reports any error.
func (d *directory) readCopies(files []string) []keyCopy {
	attribute, _ := getAttribute(d.File)
	copies := []keyCopy{{wrapped: attribute}}
	for _, file := range files {
		wrapped, _ := owner.ReadFile(file, maxAttribute)
		copies = append(copies, keyCopy{file: file, wrapped: wrapped})
	}
	for i := range copies {
		if found, _ := labelOf(copies[i].wrapped); found.keyID == d.keyID {
			copies[i].label = found
		}
	}
	return copies
}

// isCurrent tells whether the copy has this key, encrypted to the first identity of master.
func (c keyCopy) isCurrent(master *agekey.Key, key []byte) bool {
	if c.fingerprint != master.Fingerprints[0] {
		return false
	}
	found, err := unwrapKey(master, c.wrapped)
	defer clear(found)
	return err == nil && bytes.Equal(found, key)
}

// mend rewrites each copy of a directory's key that is missing, damaged, or encrypted to a previous master key. Each
// write is atomic. One file besides the attribute is enough, so a failure to create a missing file is an error only
// if it happens to all files. A failure to replace a file is always an error, because a previous master key may still
// open that file.
func (d *directory) mend(master *agekey.Key, key []byte, copies []keyCopy) error {
	var failures, notCreated []error
	for _, c := range copies {
		if c.isCurrent(master, key) {
			continue
		}
		err := d.writeCopy(master, key, c.file)
		isMissingFile := c.file != "" && c.wrapped == nil
		if err != nil && isMissingFile {
			notCreated = append(notCreated, err)
		} else if err != nil {
			failures = append(failures, err)
		}
	}
	if len(notCreated) == len(copies)-1 { // all files; copies[0] is the attribute
		failures = append(failures, notCreated[0])
	}
	return errors.Join(failures...)
}

// writeCopy writes the key to a file, or to the attribute if file is "".
func (d *directory) writeCopy(master *agekey.Key, key []byte, file string) error {
	wrapped, err := wrapKey(master, key, d.keyID)
	if err != nil {
		return err
	}
	if file == "" {
		if err := setAttribute(d.File, wrapped, replaceAttribute); err != nil {
			return fmt.Errorf("its attribute %s cannot be written: %w", attribute, err)
		}
		return d.Sync()
	}
	err = d.makeCopiesDir(filepath.Dir(file))
	if err == nil {
		err = replaceCopy(file, wrapped)
	}
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathErr.Err // drop the random name of the temporary file, or Watch would log each attempt anew
	}
	if err != nil {
		return fmt.Errorf("%s cannot be written: %w", filepath.Dir(file), err)
	}
	return nil
}

// makeCopiesDir makes a copiesDir if it is missing. If this process is root, it gives the new directory to the owner
// of d, who has to replace the files in a rotation.
func (d *directory) makeCopiesDir(path string) error {
	if err := os.Mkdir(path, 0o755); errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	made, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer made.Close() // nothing is written through it
	info, err := d.Stat()
	if err != nil {
		return err
	}
	if stat, known := info.Sys().(*syscall.Stat_t); known && os.Geteuid() == 0 {
		if err := made.Chown(int(stat.Uid), int(stat.Gid)); err != nil {
			return err
		}
	}
	return errors.Join(made.Chmod(0o755), durable.SyncDir(filepath.Dir(path)))
}

// replaceCopy replaces a file atomically and durably. The temporary name is random, because several processes may
// write the file at once. Everybody may read the file, since root may write it for a server that runs as another
// user, and it is of no use without the master key.
func replaceCopy(file string, wrapped []byte) error {
	temporary := filepath.Join(filepath.Dir(file), ".tmp-"+dfs.RandomHex())
	return durable.ReplaceVia(temporary, file, wrapped, func(f *os.File) error { return f.Chmod(0o644) })
}

// rewrapCopies encrypts the files in the copiesDir of a server to the first identity of master. So a
// disk that is away during a rotation can be unlocked with the new master key when it returns.
func rewrapCopies(dir string, master *agekey.Key) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		err = errors.Join(err, rewrapCopy(filepath.Join(dir, entry.Name()), master))
	}
	return err
}

// rewrapCopy encrypts the key in one file to the first identity of master. It skips a file that master cannot open.
func rewrapCopy(file string, master *agekey.Key) error {
	wrapped, _ := owner.ReadFile(file, maxAttribute) // an unreadable file has no label, and is skipped
	found, _ := labelOf(wrapped)
	isKeyCopy := found.keyID == filepath.Base(file)
	if !isKeyCopy || found.fingerprint == master.Fingerprints[0] {
		return nil
	}
	key, err := unwrapKey(master, wrapped)
	defer clear(key)
	if err != nil {
		return nil
	}
	if wrapped, err = wrapKey(master, key, found.keyID); err != nil {
		return err
	}
	return replaceCopy(file, wrapped)
}
