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

// keyCopy is what one place has of a directory's wrapped key.
type keyCopy struct {
	file    string // "" for the attribute
	wrapped []byte // nil if it is missing or cannot be read
	label          // what it says in the clear; zero unless it claims to be the key of this directory
}

// copyFiles returns where the key of a directory belongs, besides its attribute.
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

// readCopies returns the attribute of a directory, and then the files. A place that cannot be read
// counts as empty: mend says what is wrong with it.
func (d *directory) readCopies(files []string) []keyCopy {
	attribute, _ := getAttribute(d.File)
	copies := []keyCopy{{wrapped: attribute}}
	for _, file := range files {
		wrapped, _ := owner.ReadFile(file, maxAttribute)
		copies = append(copies, keyCopy{file: file, wrapped: wrapped})
	}
	for i := range copies {
		if said, _ := labelOf(copies[i].wrapped); said.keyID == d.keyID {
			copies[i].label = said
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

// mend writes the key of a directory to each place that lacks it, or has it under a previous master key. Each place
// is replaced atomically. One file besides the attribute is enough, so a failure to create a missing file is an
// error only if it happens to all files. A failure to replace a file is always an error, because a previous master
// key may still open that file.
func (d *directory) mend(master *agekey.Key, key []byte, copies []keyCopy) error {
	var failures, unmade []error
	for _, c := range copies {
		if c.isCurrent(master, key) {
			continue
		}
		err := d.writeCopy(master, key, c.file)
		if err != nil && c.file != "" && c.wrapped == nil {
			unmade = append(unmade, err)
		} else if err != nil {
			failures = append(failures, err)
		}
	}
	if len(unmade) == len(copies)-1 { // all files; copies[0] is the attribute
		failures = append(failures, unmade[0])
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
		if err := setAttribute(d.File, wrapped, true); err != nil {
			return fmt.Errorf("its attribute %s cannot be written: %w", attribute, err)
		}
		return d.Sync()
	}
	err = d.makeCopiesDir(filepath.Dir(file))
	if err == nil {
		err = replaceCopy(file, wrapped)
	}
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		err = path.Err // the name of a temporary file would differ at each attempt
	}
	if err != nil {
		return fmt.Errorf("%s cannot be written: %w", filepath.Dir(file), err)
	}
	return nil
}

// makeCopiesDir makes a missing copiesDir. Root makes it for the owner of the encrypted directory,
// who has to replace the files in a rotation.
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
	defer made.Close() // the parent is synced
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

// replaceCopy is durable.Replace for a file that several processes may write at once. Everybody may
// read it, since root may write it for a server, and it is of no use without the master key.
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

// rewrapCopy leaves a file alone that master cannot open.
func rewrapCopy(file string, master *agekey.Key) error {
	wrapped, _ := owner.ReadFile(file, maxAttribute) // one that cannot be read has no label
	said, _ := labelOf(wrapped)
	if said.keyID != filepath.Base(file) || said.fingerprint == master.Fingerprints[0] { // not a key's file, or up to date
		return nil
	}
	key, err := unwrapKey(master, wrapped)
	defer clear(key)
	if err != nil {
		return nil
	}
	if wrapped, err = wrapKey(master, key, said.keyID); err != nil {
		return err
	}
	return replaceCopy(file, wrapped)
}
