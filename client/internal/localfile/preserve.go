package localfile

import (
	"io/fs"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The attributes that hold an Owner. The mount uses the same.
const (
	AttrUID = "uid"
	AttrGID = "gid"
)

// Owner is a user ID and a group ID in decimal, "" where unknown.
type Owner struct{ UID, GID string }

// OwnerOf returns the owner of a local file.
func OwnerOf(info fs.FileInfo) Owner {
	stat := info.Sys().(*syscall.Stat_t)
	return Owner{strconv.FormatUint(uint64(stat.Uid), 10), strconv.FormatUint(uint64(stat.Gid), 10)}
}

// StoredOwner returns the owner that the attributes of a file name.
func StoredOwner(attribute func(name string) (string, bool)) (owner Owner) {
	owner.UID, _ = attribute(AttrUID)
	owner.GID, _ = attribute(AttrGID)
	return owner
}

// Preserved is what a file gets of the one that it is a copy of.
type Preserved struct {
	MTime   time.Time
	Mode    fs.FileMode
	HasMode bool  // otherwise the permissions are as without Preserved
	Owner   Owner // of the original
}

// ModeFor returns the mode of a local copy.
func (p Preserved) ModeFor(copied fs.FileInfo) fs.FileMode {
	mode := p.Mode & dfs.ModeBits
	if copied.IsDir() || mode&(fs.ModeSetuid|fs.ModeSetgid) == 0 {
		return mode
	}
	owner := OwnerOf(copied)
	return dfs.CopiedMode(mode, owner.UID == p.Owner.UID, owner.GID == p.Owner.GID)
}

func (p Preserved) apply(f *os.File) error {
	if p.HasMode {
		info, err := f.Stat()
		if err == nil {
			err = f.Chmod(p.ModeFor(info))
		}
		if err != nil {
			return err
		}
	}
	return SetMTime(f.Name(), p.MTime)
}

// SetMTime sets the modification time of a file, or of a symbolic link itself. os.Chtimes
// counts nanoseconds in an int64, which reaches only from 1678 to 2262.
func SetMTime(name string, mtime time.Time) error {
	modified, err := unix.TimeToTimespec(mtime)
	if err != nil {
		return err
	}
	accessed := unix.NsecToTimespec(time.Now().UnixNano())
	return unix.UtimesNanoAt(unix.AT_FDCWD, name, []unix.Timespec{accessed, modified}, unix.AT_SYMLINK_NOFOLLOW)
}
