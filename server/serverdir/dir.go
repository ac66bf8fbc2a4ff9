package serverdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/encryption"
	"github.com/dfs-go/dfs-go/internal/localfs/mounts"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// minFree is the space that a new server needs in each directory: a DataNode leaves 128 MiB free,
// and the Raft log needs some.
const minFree = 256 << 20

// Dir is the directory of a server. Open returns it locked, and Inspect without the lock.
type Dir struct {
	Path    string              // absolute
	Keyring *encryption.Keyring // encrypts new directories; it has no master key until the caller replaces it

	lock    *os.File // the directory itself, with flock
	created []string // for Undo: new directories, the outermost first
	written []string // for Undo: new files
}

// Open locks the directory of a server. If create is set, it makes a missing directory; otherwise it changes nothing.
func Open(path string, create bool) (*Dir, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	d := Inspect(path)
	if err := d.checkUser(os.Geteuid()); err != nil {
		return nil, err
	}
	if create {
		if err := d.checkFirstStart(); err != nil {
			return nil, err
		}
		if err := d.mkdirAll(path); err != nil {
			return nil, errors.Join(unusable(path, err), d.Undo())
		}
	}
	d.lock, err = os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, errors.Join(unusable(path, err), d.Undo())
	}
	if err := unix.Flock(int(d.lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		if errors.Is(err, unix.EWOULDBLOCK) {
			err = errors.New("another 'dfs server' is running in it")
		}
		return nil, errors.Join(unusable(path, err), d.Close())
	}
	return d, nil
}

// Inspect returns the Dir at an absolute path without locking it, for callers that only read it, or change the flags
// for the next start. A server may be running in it.
func Inspect(path string) *Dir { return &Dir{Path: path, Keyring: new(encryption.Keyring)} }

// IsServer tells whether a server has completed its setup in a directory.
func IsServer(path string) bool {
	_, err := os.Stat(filepath.Join(path, recordFile))
	return err == nil
}

// checkFirstStart refuses to set up a new server while the disk that is meant for its directory is not mounted.
// The server would otherwise end up on the system disk.
func (d *Dir) checkFirstStart() error {
	if IsServer(d.Path) {
		return nil
	}
	return checkMounted(d.Path)
}

func checkMounted(dir string) error {
	if err := mounts.Tables(os.ReadFile).Check(dir); err != nil {
		return unusable(dir, err)
	}
	return nil
}

// unusable returns the error that dir cannot be used. It strips the path from cause, since the message names dir.
func unusable(dir string, cause error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](cause); ok {
		cause = pathErr.Err
	}
	return fmt.Errorf("the directory %s cannot be used: %w", dir, cause)
}

// unwritable is like unusable, but if permission is denied, it adds how root can create dir for the server's user.
func unwritable(dir string, cause error) error {
	err := unusable(dir, cause)
	if !errors.Is(cause, fs.ErrPermission) {
		return err
	}
	return fmt.Errorf("%w; as root, run: install -d -o %s %s", err, userName(os.Geteuid()), dfs.ShellQuote(dir))
}

// Close unlocks the directory.
func (d *Dir) Close() error { return owner.UnlockAndClose(d.lock) }

// File returns the path of a name in the directory.
func (d *Dir) File(name string) string { return filepath.Join(d.Path, name) }

// mkdirAll makes a directory and its missing parents durably, and records them for Undo.
func (d *Dir) mkdirAll(path string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err // nil if path exists
	}
	if err := d.mkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); errors.Is(err, fs.ErrExist) {
		return nil // another server, which shares this parent directory, has just made it
	} else if err != nil {
		return err
	}
	d.created = append(d.created, path)
	return durable.SyncDir(filepath.Dir(path))
}

// Prepare makes a directory for a new server, and refuses one that is full or cannot be written,
// or whose disk is not mounted. With a master key, it encrypts the directory first.
func (d *Dir) Prepare(dir string) error {
	if err := checkMounted(dir); err != nil {
		return err
	}
	if err := d.mkdirAll(dir); err != nil {
		return unwritable(dir, err)
	}
	adopted := dir == d.Path && d.hasRoleState() // such a directory is not new, and is not encrypted now
	if !adopted {
		if err := d.Keyring.Prepare(dir); err != nil {
			return err
		}
	}
	probe := filepath.Join(dir, ".probe")
	if err := durable.Replace(probe, make([]byte, 4096)); err != nil {
		return unwritable(dir, err)
	}
	free, _, err := diskSpace(dir)
	if err := errors.Join(durable.Remove(probe), err); err != nil {
		return unusable(dir, err)
	}
	if free < minFree {
		return unusable(dir, fmt.Errorf("its disk is full: %s are free, and a new server needs %s", health.Size(free), health.Size(minFree)))
	}
	return nil
}

// hasRoleState tells whether a NameNode has already used meta/, or a DataNode data/. Such a directory is not new,
// even without server.json.
func (d *Dir) hasRoleState() bool {
	return slices.ContainsFunc([]string{Meta, Data}, func(name string) bool {
		_, err := os.Lstat(filepath.Join(d.File(name), owner.IdentityFile))
		return err == nil
	})
}

// Undo removes what this process has made, when a first start fails before Save.
func (d *Dir) Undo() (err error) {
	for _, file := range d.written {
		err = errors.Join(err, durable.Remove(file))
	}
	for _, dir := range slices.Backward(d.created) {
		_ = os.Remove(dir) // it stays if somebody else has put something there
	}
	d.created, d.written = nil, nil
	return err
}
