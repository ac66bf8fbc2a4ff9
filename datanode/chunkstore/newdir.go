package chunkstore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
)

// leftDirs and leftFiles match what an interrupted AddDir may have left. Such a directory still counts as empty.
var (
	leftDirs  = regexp.MustCompile(`^(\.|chunks|chunks/[0-9a-f]{2}|segments|tmp|quarantine|trash)$`)
	leftFiles = regexp.MustCompile(`^(lock|identity\.json|\.probe)(\.tmp)?$`)
)

// checkNewDir accepts only an empty directory that belongs to this process's user, and changes nothing. Somebody
// with access to the machine must have created such a directory. So an admin of the cluster cannot make this
// process write to any path that it has the rights for.
func (s *Store) checkNewDir(dir string) error {
	resolved, err := filepath.EvalSymlinks(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(disk.CheckSuffix(dir), errors.New("it does not exist on that machine; create it there, for the user that runs the server"))
	}
	if err != nil {
		return disk.Cause(err)
	}
	if resolved != dir {
		return errors.New("its path has a symbolic link; give the path that 'realpath' prints")
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return disk.Cause(err)
	}
	stat, known := info.Sys().(*syscall.Stat_t)
	switch {
	case !info.IsDir():
		return errors.New("it is not a directory")
	case !known || int(stat.Uid) != os.Geteuid():
		return fmt.Errorf("it does not belong to the user that runs the server (ID %d); use chown, or if it is a mount point, create a directory in it for that user", os.Geteuid())
	case info.Mode().Perm()&0o002 != 0:
		return errors.New("everybody may write to it; use 'chmod o-w'")
	}
	for above := dir; above != "/"; {
		above = filepath.Dir(above)
		if _, err := os.Lstat(filepath.Join(above, IdentityFile)); err == nil {
			return fmt.Errorf("it lies in %s, which is the directory of a node", above)
		}
	}
	if err := checkEmpty(dir); err != nil {
		return err
	}
	return s.checkLeftIdentity(dir)
}

// checkEmpty fails if a directory contains anything but lost+found and the leftovers of an interrupted AddDir.
func checkEmpty(dir string) error {
	return fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return disk.Cause(err)
		case name == "lost+found" && entry.IsDir():
			return fs.SkipDir
		case entry.IsDir() && leftDirs.MatchString(name), entry.Type().IsRegular() && leftFiles.MatchString(name):
			return nil
		}
		return errors.New("it is not empty; if it has chunks of this server, start that with --data-dir to bring them back")
	})
}

// checkLeftIdentity accepts a directory that has no identity.json, or has one left by an interrupted AddDir: the
// file names this node, and a volume that is not in use.
func (s *Store) checkLeftIdentity(dir string) error {
	left, err := ReadIdentity(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil || left.Instance != s.Identity().Instance:
		return fmt.Errorf("it is not empty: it has the %s of another node", IdentityFile)
	case slices.ContainsFunc(s.listed(), func(v *volume) bool { return v.id == left.Volume }):
		return errors.New("it is one of the data directories under another name")
	}
	return nil
}
