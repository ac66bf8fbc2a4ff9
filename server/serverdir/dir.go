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

// Dir is a directory that this process has locked, unless it comes from Inspect.
type Dir struct {
	Path    string              // absolute
	Keyring *encryption.Keyring // encrypts new directories; at first one without a master key

	lock    *os.File // the directory itself, with flock
	created []string // for Undo: new directories, the outermost first
	written []string // for Undo: new files
}

// Open locks a directory. With create it makes one that is missing. Otherwise it changes nothing.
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
		err = d.mkdirAll(path)
	}
	if err == nil {
		d.lock, err = os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	}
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

// Inspect returns a directory, given by its absolute path, that is only to be read. A server may be
// running in it.
func Inspect(path string) *Dir { return &Dir{Path: path, Keyring: new(encryption.Keyring)} }

// IsServer tells whether a server has completed its setup in a directory.
func IsServer(path string) bool {
	_, err := os.Stat(filepath.Join(path, recordFile))
	return err == nil
}

// checkFirstStart keeps a new server off the system disk while the disk of its directory is not mounted.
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

func unusable(dir string, cause error) error {
	if path, ok := errors.AsType[*fs.PathError](cause); ok {
		cause = path.Err
	}
	return fmt.Errorf("the directory %s cannot be used: %w", dir, cause)
}

// unwritable is unusable for a new directory, which root may have to create for the server's user.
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

func (d *Dir) mkdirAll(path string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.mkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); errors.Is(err, fs.ErrExist) { // a server beside this one shares a parent
		return nil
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
	if dir != d.Path || !d.hasRoleState() { // a server's directory with adopted state is not new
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

// hasRoleState tells whether the directory has a meta-dir or a data directory that is in use, so
// that it is not new although it has no record.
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
