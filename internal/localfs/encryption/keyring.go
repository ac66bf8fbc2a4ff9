package encryption

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/agekey"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// diskTimeout is how long a disk may take to respond. A sleeping one must spin up.
const diskTimeout = 20 * time.Second

var errTimeout = errors.New("the disk does not respond")

// Keyring has the master key of a process, and knows how the directories that it has seen are
// encrypted. It is safe for concurrent use. The zero value has no master key: it unlocks and
// encrypts nothing, and still refuses a locked directory.
type Keyring struct {
	file     string
	master   atomic.Pointer[agekey.Key]
	required atomic.Bool

	mu      sync.Mutex
	reports map[string]health.Encryption // by the path that the caller gave
	silent  map[string]bool              // directories whose disk has not responded
}

// NewKeyring returns a keyring for a key file, or for none if that is "". Load must come first.
func NewKeyring(file string) *Keyring { return &Keyring{file: file} }

// Load reads the key file, unless there is none or it has been read. Errors: dfs.Invalid.
func (k *Keyring) Load() error {
	if k.file == "" || k.Master() != nil {
		return nil
	}
	master, err := readMasterKey(k.file)
	if err != nil {
		return err
	}
	k.master.Store(master)
	return nil
}

// Master returns the master key, or nil.
func (k *Keyring) Master() *agekey.Key { return k.master.Load() }

// Report says how a directory was last found. It waits for no disk.
func (k *Keyring) Report(dir string) health.Encryption {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.reports[filepath.Clean(dir)]
}

func (k *Keyring) setReport(dir string, report health.Encryption) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.reports == nil {
		k.reports = make(map[string]health.Encryption)
	}
	k.reports[filepath.Clean(dir)] = report
}

// Forget is for a directory that is no longer in use: a rotation neither waits for it nor changes it.
func (k *Keyring) Forget(dir string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.reports, filepath.Clean(dir))
	delete(k.silent, dir)
}

// Unlock makes sure that a directory is not locked, and notes how it is encrypted. It writes
// nothing. The directory may be missing. If it cannot be opened, its user is left to say why.
// Errors: dfs.Corrupt for a directory that no key can unlock, and dfs.Invalid for a missing or
// wrong key.
func (k *Keyring) Unlock(dir string) error {
	d, err := openDirectory(dir)
	if err != nil {
		k.setReport(dir, health.Encryption{})
		return nil
	}
	defer d.close()
	report := health.Encryption{Method: health.Plain, HasMasterKey: k.Master() != nil}
	if d.encrypted {
		report.Method = health.Fscrypt
		if report.Key, err = d.unlock(k.Master()); err != nil {
			return err
		}
		report.ExternalKey = report.Key == "" && d.hasExternalKey()
		if report.KeyOnSameDisk, err = k.checkKeyFile(d); err != nil {
			return err
		}
	} else if systemSysfs().DMCrypt(devicesOf(d.File)...) == Encrypted {
		report.Method = health.DMCrypt
	}
	k.setReport(dir, report)
	if isMarked(dir) {
		k.SetRequired()
	}
	return nil
}

func systemSysfs() Sysfs { return Sysfs{ReadFile: os.ReadFile, ReadDir: os.ReadDir} }

// checkKeyFile tells whether the key file shares a disk with an encrypted directory, and refuses
// one that lies in it.
func (k *Keyring) checkKeyFile(d *directory) (exposed bool, err error) {
	if k.file == "" {
		return false, nil
	}
	home, err := openDirectory(filepath.Dir(resolve(k.file)))
	if err != nil {
		return false, nil // the key was read, and where it lies is unknown
	}
	defer home.close()
	if home.encrypted && home.keyID == d.keyID {
		return false, dfs.Errorf(dfs.Invalid, "the master key %s lies in %s, which cannot be unlocked without it; move the key elsewhere", k.file, d.Name())
	}
	return !home.encrypted && systemSysfs().exposes(devicesOf(home.File), devicesOf(d.File)), nil
}

// UnlockDisks is Unlock for the data directories of a node. One that hangs, or that no key can
// unlock, is a failed disk: it is logged, and the node may go on with the others.
func (k *Keyring) UnlockDisks(dirs []string, logger hclog.Logger) error {
	k.mu.Lock()
	dirs = slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return k.silent[dir] }) // one wait is enough
	k.mu.Unlock()
	faults := eachWithin(diskTimeout, dirs, k.Unlock)
	lost := 0
	for i, err := range faults {
		switch {
		case errors.Is(err, errTimeout):
			k.noteSilent(dirs[i])
		case dfs.CodeOf(err) == dfs.Corrupt:
			lost++
		case err != nil:
			return err
		}
	}
	if lost == len(dirs) {
		return faults.join()
	}
	if err := faults.join(); err != nil {
		logger.Error("a data directory has failed", "error", err)
	}
	return nil
}

func (k *Keyring) noteSilent(dir string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.silent == nil {
		k.silent = make(map[string]bool)
	}
	k.silent[dir] = true
}

// Encrypt encrypts an empty directory, which it makes if it is missing, and leaves it unlocked.
// It completes an attempt that was interrupted. The keyring must have a master key.
func (k *Keyring) Encrypt(dir string) error {
	if err := encryptPath(dir, k.Master()); err != nil {
		return err
	}
	return k.Unlock(dir)
}

// Prepare comes before the first file is made in a new directory. With a master key it encrypts
// the directory, unless that is on dm-crypt. Without one it only refuses what CheckRequired does.
func (k *Keyring) Prepare(dir string) error {
	if err := k.Unlock(dir); err != nil {
		return err
	}
	if k.Master() == nil {
		return k.CheckRequired(dir)
	}
	if k.Report(dir).Method == health.DMCrypt {
		return nil
	}
	return k.Encrypt(dir)
}

// Reload reads the key file again, and then does what Rewrap does. It keeps the previous keys if
// the file is bad, or lacks a key that a directory needs.
func (k *Keyring) Reload() error {
	master, err := readMasterKey(k.file)
	if err != nil {
		return err
	}
	for _, dir := range k.wrappedWith(func(key string) bool { return !slices.Contains(master.Fingerprints, key) }) {
		if k.Unlock(dir) != nil || k.Report(dir).Key != "" { // else its disk is gone
			return dfs.Errorf(dfs.Invalid, "%s lacks the master key %s, which %s needs; put that key back, below the new one", k.file, k.Report(dir).Key, dir)
		}
	}
	k.master.Store(master)
	return k.Rewrap()
}

// Rewrap encrypts the keys of all directories to the first master key. Each attribute is replaced
// atomically, so after a crash each directory has the old or the new master key.
func (k *Keyring) Rewrap() error {
	master := k.Master()
	if master == nil {
		return nil
	}
	outdated := k.wrappedWith(func(key string) bool { return key != master.Fingerprints[0] })
	return eachWithin(diskTimeout, outdated, func(dir string) error {
		d, err := openDirectory(dir)
		if err != nil {
			return err
		}
		defer d.close()
		if d.encrypted { // else its disk is gone
			if err := d.rewrap(master); err != nil {
				return fmt.Errorf("%s keeps its previous master key: %w", dir, err)
			}
		}
		return k.Unlock(dir)
	}).join()
}

// wrappedWith returns the directories that have a master key whose fingerprint matches.
func (k *Keyring) wrappedWith(matches func(fingerprint string) bool) []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(k.reports)), func(dir string) bool {
		return k.reports[dir].Key == "" || !matches(k.reports[dir].Key)
	})
}

// faults has an error or nil for each directory.
type faults []error

func (f faults) join() error { return errors.Join(f...) }

// eachWithin works on all directories at once, and gives up on those whose disk hangs.
func eachWithin(timeout time.Duration, dirs []string, work func(dir string) error) faults {
	results := make([]chan error, len(dirs))
	for i, dir := range dirs {
		results[i] = make(chan error, 2) // the result and the timeout
		timer := time.AfterFunc(timeout, func() { results[i] <- fmt.Errorf("%s: %w", dir, errTimeout) })
		defer timer.Stop()
		go func() { results[i] <- work(dir) }() // on a disk that hangs, it ends with the process
	}
	all := make(faults, len(dirs))
	for i := range all {
		all[i] = <-results[i]
	}
	return all
}
