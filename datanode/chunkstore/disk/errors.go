package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Cause returns err without its file path, so that messages to clients do not show local paths.
func Cause(err error) error {
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return path.Err
	}
	if link, ok := errors.AsType[*os.LinkError](err); ok {
		return link.Err
	}
	return err
}

// IsFull tells whether err says that the disk is full, or that this user's quota is used up.
func IsFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// failedToOpen tells whether err comes from opening a file, for lack of a file descriptor for instance.
func failedToOpen(err error) bool {
	var path *fs.PathError
	return errors.As(err, &path) && path.Op == "open"
}

// mayHaveLostData tells whether an fsync that failed with err leaves it unknown what is on the disk.
func mayHaveLostData(err error) bool {
	if isBroken(err) {
		return true
	}
	harmless := IsFull(err) || failedToOpen(err) // the disk was merely full, or the fsync never began
	return !harmless
}

// isBroken tells whether err is an I/O error of the device.
func isBroken(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENXIO)
}

// IsUnreadable tells whether err means a bad sector, a damaged file system structure, or a missing file. It is
// false for errors of the process and for a disk that hangs.
func IsUnreadable(err error) bool {
	for _, one := range []error{syscall.EIO, syscall.EBADMSG, badStructure, syscall.ENOENT} {
		if errors.Is(err, one) {
			return true
		}
	}
	return false
}

// isBadRead tells whether a read failed because of the device, or because of a stale NFS mount.
func isBadRead(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENXIO) || errors.Is(err, syscall.ESTALE)
}

// isReadOnly tells whether err says that the file system is read-only. A remount may cure that, so this error
// fails the disk only if an fsync returns it.
func isReadOnly(err error) bool { return errors.Is(err, syscall.EROFS) }

// UnlessReadOnly returns nil in place of the error of a read-only file system. It is for the repairs
// that loading makes: a disk that cannot be repaired still serves its chunks.
func UnlessReadOnly(err error) error {
	if isReadOnly(err) {
		return nil
	}
	return err
}

// IsVanished tells whether err, from an operation on a data directory itself, says that the directory or its
// device is gone.
func IsVanished(err error) bool {
	return isBadRead(err) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ENODEV)
}

// IsShortage tells whether the process or the machine lacks file descriptors or memory. Such an error says
// nothing about the disk. For a lack of disk space, see Scarcity.
func IsShortage(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

// writeError converts the error of a failed write into an error for the sender of the chunk.
func writeError(id dfs.ChunkID, err error) error {
	switch {
	case errors.Is(err, syscall.EDQUOT):
		return dfs.Errorf(dfs.NoSpace, "the quota on this DataNode's disk is used up: chunk %s does not fit; raise it, delete files or add a DataNode", id)
	case IsFull(err):
		return dfs.Errorf(dfs.NoSpace, "the disk is full, or has no free inodes: chunk %s does not fit; delete files or add a DataNode", id)
	}
	return dfs.Errorf(dfs.Internal, "chunk %s could not be written to the disk (%w); use another DataNode and look at the log of this one", id, Cause(err))
}

// QuarantineError wraps the error of putting a damaged chunk into quarantine. It returns nil if err is nil, or
// says that the chunk's file is missing.
func QuarantineError(id dfs.ChunkID, err error) error {
	if err == nil || IsMissing(err) {
		return nil
	}
	return dfs.Errorf(dfs.Internal, "chunk %s could not be put into quarantine: %w", id, Cause(err))
}

// Damage is the error for a file whose content is wrong. It is the only reason to put a file into quarantine:
// a failed read is not a Damage, because the content may be intact.
type Damage string

// Error implements error.
func (d Damage) Error() string { return string(d) }

// ErrNewer is the error for a file in a format that this version does not know.
var ErrNewer = errors.New("was written by a newer version of DFS-Go")

// Damagef returns a Damage with a formatted message.
func Damagef(format string, args ...any) error { return Damage(fmt.Sprintf(format, args...)) }

// Strange returns the error for an unusable entry of a data directory, which the operator must move away.
func Strange(path string, why error) error {
	return dfs.Errorf(dfs.Invalid, "%s cannot be used (%w); move it away and start this DataNode again", path, why)
}

// Unreadable returns the error for a data directory that cannot be opened, with advice that suits err.
func Unreadable(dir string, err error) error {
	if IsShortage(err) {
		return dfs.Errorf(dfs.Internal, "the data directory %s cannot be opened now: %w; raise the limit of open files, or free memory, and start again", dir, Cause(err))
	}
	if isBroken(err) {
		return dfs.Errorf(dfs.Invalid, "the data directory %s cannot be used: %w; check dmesg, and repair or replace its disk (on a server, give it up with --drop-data-dir)", dir, Cause(err))
	}
	return dfs.Errorf(dfs.Invalid, "the data directory %s cannot be used: %w; give this user the right to read and write it, or choose another with -data-dir (on a server, give it up with --drop-data-dir)", dir, Cause(err))
}

// IsDamage tells whether err is or wraps a Damage.
func IsDamage(err error) bool { return errors.As(err, new(Damage)) }

// IsForbidden tells whether this user may not do something.
func IsForbidden(err error) bool { return errors.Is(err, fs.ErrPermission) }

// IsMissing tells whether err says that a file does not exist.
func IsMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// NoResponse is the error of a task that took too long. The task still runs.
type NoResponse struct{ What string }

// Error implements error.
func (e *NoResponse) Error() string { return "the disk does not respond (" + e.What + ")" }

// Unanswered returns the Unavailable error for a request for a chunk whose disk hangs.
func Unanswered(id dfs.ChunkID) error {
	return dfs.Errorf(dfs.Unavailable, "the disk of chunk %s does not respond; use another DataNode and look at the log of this one", id)
}

// ErrClosed returns the error for a request to a closed store.
func ErrClosed() error { return dfs.Errorf(dfs.Unavailable, "the chunk store is closed") }
