package encryption

import (
	"errors"
	"fmt"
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
	"github.com/dfs-go/dfs-go/internal/iolock"
)

// diskTimeout is how long a disk may take to respond. A sleeping one must spin up.
const diskTimeout = 20 * time.Second

var errTimeout = errors.New("the disk does not respond")

// Keyring has the master key of a process, and knows how the directories that it has seen are
// encrypted. It is safe for concurrent use. The zero value has no master key: it unlocks and
// encrypts nothing, and still refuses a locked directory.
type Keyring struct {
	file      string // the key file; "" for none
	serverDir string // see NewServerKeyring; "" otherwise
	master    atomic.Pointer[agekey.Key]
	required  atomic.Bool // the cluster admits no plain directory

	mending iolock.Mutex // one Mend at a time
	busy    sync.Map     // the directories on which work by Mend has begun and not ended, perhaps because it hangs

	mu           sync.Mutex
	reports      map[string]health.Encryption // by the path that the caller gave
	unresponsive map[string]bool              // directories whose disk has not responded
}

// NewKeyring returns a keyring for a key file, or for none if that is "". Load must come first.
func NewKeyring(file string) *Keyring { return &Keyring{file: file} }

// NewServerKeyring is NewKeyring for a server, whose directory keeps copies of the keys of its other
// disks. That directory must be unlocked first, under this name.
func NewServerKeyring(file, serverDir string) *Keyring {
	return &Keyring{file: file, serverDir: serverDir}
}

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

// Report returns how a directory was encrypted when it was last checked. It does not touch the disk.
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

// updateReport is setReport, unless the directory has been forgotten.
func (k *Keyring) updateReport(dir string, report health.Encryption) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, known := k.reports[filepath.Clean(dir)]; known {
		k.reports[filepath.Clean(dir)] = report
	}
}

// Forget drops what the keyring knows of a directory that is no longer in use. A rotation of the master key then
// neither waits for that directory nor changes it.
func (k *Keyring) Forget(dir string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.reports, filepath.Clean(dir))
	delete(k.unresponsive, dir)
}

// Unlock makes sure that a directory is not locked, and records for Report how it is encrypted. It writes nothing.
// The directory may be missing. One that cannot be opened is no error here: the code that uses it will report the
// cause. Errors: dfs.Corrupt for a directory that no key can unlock, and dfs.Invalid for a missing or wrong key.
func (k *Keyring) Unlock(dir string) error {
	d, err := openDirectory(dir)
	if err != nil {
		k.setReport(dir, health.Encryption{})
		return nil
	}
	defer d.close()
	report, err := k.describe(d)
	if err != nil && d.locked { // a directory that was unlocked already gets its report despite the error
		return err
	}
	k.setReport(dir, report)
	if isMarked(dir) { // it has the record that encryption is required; see required.go
		k.SetRequired()
	}
	return err
}

// describe unlocks a directory, and says how it is encrypted. It fails like Unlock.
func (k *Keyring) describe(d *directory) (report health.Encryption, err error) {
	master := k.Master()
	report = health.Encryption{Method: health.Plain, HasMasterKey: master != nil}
	if !d.encrypted {
		if systemSysfs().DMCrypt(devicesOf(d.File)...) == Encrypted {
			report.Method = health.DMCrypt
		}
		return report, nil
	}
	report.Method = health.Fscrypt
	key, fingerprint, err := d.unlock(master, d.readCopies(k.copyFiles(d)))
	clear(key)
	report.Key = fingerprint
	if errors.As(err, new(wrongKeyError)) {
		report.KeyFileProblem = lacksKey(k.file, fingerprint)
	}
	if err != nil {
		return report, err
	}
	report.ExternalKey = report.Key == "" && d.hasExternalKey()
	report.KeyOnSameDisk, err = k.checkKeyFile(d)
	return report, err
}

func systemSysfs() Sysfs { return Sysfs{ReadFile: os.ReadFile, ReadDir: os.ReadDir} }

// checkKeyFile tells whether the key file lies unencrypted on a disk of the encrypted directory d. It returns an
// error if the key file lies inside d.
func (k *Keyring) checkKeyFile(d *directory) (exposed bool, err error) {
	if k.file == "" {
		return false, nil
	}
	keyDir, err := openDirectory(filepath.Dir(resolve(k.file)))
	if err != nil {
		return false, nil // the key was read, and where it lies is unknown
	}
	defer keyDir.close()
	if keyDir.encrypted && keyDir.keyID == d.keyID {
		return false, dfs.Errorf(dfs.Invalid, "the master key %s lies in %s, which cannot be unlocked without it; move the key elsewhere", k.file, d.Name())
	}
	return !keyDir.encrypted && systemSysfs().exposes(devicesOf(keyDir.File), devicesOf(d.File)), nil
}

// UnlockDisks calls Unlock for the data directories of a node. A directory that hangs, or that no key in the key
// file can unlock, counts as a failed disk: it is logged, and the node may go on with the others. UnlockDisks fails
// if the key file can unlock none of the directories, and for any other error.
func (k *Keyring) UnlockDisks(dirs []string, logger hclog.Logger) error {
	k.mu.Lock()
	// Do not wait a second time for a directory that has timed out before.
	dirs = slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return k.unresponsive[dir] })
	k.mu.Unlock()
	errs := eachWithin(diskTimeout, dirs, k.Unlock)
	lost := 0 // directories that the key file cannot unlock
	for i, err := range errs {
		switch {
		case errors.Is(err, errTimeout):
			k.recordUnresponsive(dirs[i])
		case dfs.CodeOf(err) == dfs.Corrupt, errors.As(err, new(wrongKeyError)):
			lost++
		case err != nil:
			return err
		}
	}
	if lost == len(dirs) { // no directory is left to go on with
		return errs.join()
	}
	if err := errs.join(); err != nil {
		logger.Error("a data directory has failed", "error", err)
	}
	return nil
}

func (k *Keyring) recordUnresponsive(dir string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.unresponsive == nil {
		k.unresponsive = make(map[string]bool)
	}
	k.unresponsive[dir] = true
}

// Encrypt encrypts an empty directory, which it makes if it is missing, and leaves it unlocked.
// It completes an attempt that was interrupted. The keyring must have a master key. If no copy of the
// directory's key can be written, Report says so.
func (k *Keyring) Encrypt(dir string) error {
	if err := encryptPath(dir, k.Master()); err != nil {
		return err
	}
	if err := k.Unlock(dir); err != nil {
		return err
	}
	_ = k.mendDirectory(dir) // the directory can be used, and its report has the problem
	return nil
}

// Prepare unlocks a new directory and, with a master key, encrypts it unless it is on dm-crypt. Without a master
// key it calls CheckRequired instead. It must be called before the first file is made in the directory.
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

// Reload reads the key file again, and then calls Mend to rewrap the keys. It keeps the previous keys if
// the file is bad, or lacks a key that a directory needs.
func (k *Keyring) Reload() error {
	master, err := readMasterKey(k.file)
	if err != nil {
		return err
	}
	for _, dir := range k.encryptedDirs() {
		// Refuse the new file only if it drops a master key that this process has and that the directory still needs.
		needed := k.Report(dir).Key
		if needed == "" || slices.Contains(master.Fingerprints, needed) {
			continue
		}
		if !slices.Contains(k.Master().Fingerprints, needed) {
			continue // the previous file lacked that key too
		}
		// Unlock renews the report. If it succeeds and the report names no key, the directory's disk is gone.
		diskGone := k.Unlock(dir) == nil && k.Report(dir).Key == ""
		if !diskGone {
			return dfs.Errorf(dfs.Invalid, "%s, which %s needs; put that key back, below the new one", lacksKey(k.file, needed), dir)
		}
	}
	k.master.Store(master)
	return k.Mend()
}

// faults has an error or nil for each directory.
type faults []error

func (f faults) join() error { return errors.Join(f...) }

// eachWithin calls work for all directories concurrently, and returns their errors in order. A directory whose work
// has not ended within timeout gets errTimeout.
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
