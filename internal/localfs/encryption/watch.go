package encryption

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// watchInterval is how often a running process checks its keys. The check reads from the kernel's
// caches, so it wakes no disk.
const watchInterval = 5 * time.Second

// Watch calls Mend until ctx ends, and logs each new problem.
func (k *Keyring) Watch(ctx context.Context, logger hclog.Logger) {
	logged := ""
	for dfs.Sleep(ctx, watchInterval) == nil {
		problem := ""
		if err := k.Mend(); err != nil {
			problem = err.Error()
		}
		if problem != "" && problem != logged {
			logger.Warn("the key of an encrypted directory needs attention", "error", problem)
		}
		logged = problem
	}
}

// Mend checks that each encrypted directory could be unlocked again, and records the result for Report. It restores
// missing or damaged copies of a directory's key from a good one, and encrypts all copies to the first master key.
// That is also how a master key is rotated. Without a master key, Mend does nothing.
func (k *Keyring) Mend() error {
	master := k.Master()
	if master == nil {
		return nil
	}
	k.mending.Lock()
	defer k.mending.Unlock()
	var err error
	// Rewrap the server's copies first: the old master key may be deleted once all directories report the new one.
	if shared := k.serverCopies(); shared != "" {
		err = k.eachResponsive([]string{shared}, func(dir string) error { return rewrapCopies(dir, master) })
	}
	return errors.Join(err, k.eachResponsive(k.encryptedDirs(), k.mendDirectory))
}

func (k *Keyring) encryptedDirs() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(k.reports)), func(dir string) bool {
		return k.reports[dir].Method != health.Fscrypt
	})
}

// eachResponsive is eachWithin for repeated work. It skips a directory while the last work on it hangs.
func (k *Keyring) eachResponsive(dirs []string, work func(dir string) error) error {
	return eachWithin(diskTimeout, dirs, func(dir string) error {
		if _, hangs := k.busy.LoadOrStore(dir, true); hangs {
			return fmt.Errorf("%s: %w", dir, errTimeout)
		}
		defer k.busy.Delete(dir)
		return work(dir)
	}).join()
}

// mendDirectory is Mend for one directory. If the directory's disk is gone, its last report stays as it is.
func (k *Keyring) mendDirectory(dir string) error {
	d, err := openDirectory(dir)
	if err != nil {
		return nil // the code that uses the directory reports that
	}
	defer d.close()
	if d.keyID == "" { // plain, or encrypted by another tool with a policy of version 1
		return nil
	}
	master := k.Master()
	copies := d.readCopies(k.copyFiles(d))
	key, _, err := d.unlock(master, copies)
	defer clear(key)
	var copyErr error
	if key != nil {
		copyErr = d.mend(master, key, copies)
	} else if err != nil && d.locked {
		return err
	}
	// describe reads the copies again, so the report shows them as mended. It also repeats any error of unlock.
	report, err := k.describe(d)
	if copyErr != nil {
		report.CopyProblem = strings.ReplaceAll(copyErr.Error(), "\n", "; ")
		err = errors.Join(err, fmt.Errorf("the copies of the key of %s are not complete: %s", dir, report.CopyProblem))
	}
	if report.Key != "" && report.KeyFileProblem == "" {
		report.KeyFileProblem = k.keyFileProblem(report.Key)
	}
	k.updateReport(dir, report)
	return err
}

// keyFileProblem reads the key file again, and says why the next start would not find the master key with this
// fingerprint there. It returns "" if there is no problem.
func (k *Keyring) keyFileProblem(fingerprint string) string {
	master, err := parseMasterKey(k.file)
	switch {
	case err != nil && isFetchedAtBoot(k.file): // the next boot must fetch it anyway
		return ""
	case err != nil:
		return dfs.MessageOf(err)
	case !slices.Contains(master.Fingerprints, fingerprint):
		return lacksKey(k.file, fingerprint)
	}
	return ""
}

func lacksKey(file, fingerprint string) string {
	return fmt.Sprintf("%s lacks the master key %s", file, fingerprint)
}

// isFetchedAtBoot tells whether a key file is missing from a file system in memory. Such a file has to be fetched
// at each boot, so its absence now does not endanger the next start.
func isFetchedAtBoot(file string) bool {
	if _, err := os.Lstat(file); err == nil {
		return false
	}
	parent, err := openDirectory(filepath.Dir(file))
	if err != nil {
		return false
	}
	defer parent.close()
	return isInMemory(parent.File)
}
