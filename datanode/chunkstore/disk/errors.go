package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Cause is err without the path, which is nobody's business outside.
func Cause(err error) error {
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return path.Err
	}
	if link, ok := errors.AsType[*os.LinkError](err); ok {
		return link.Err
	}
	return err
}

// IsFull tells whether there is no room, or none for this user.
func IsFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// notBegun tells whether an fsync failed while opening its file, for lack of a file descriptor for instance.
// That says nothing about the disk, unless isBroken is true too.
func notBegun(err error) bool {
	var path *fs.PathError
	return errors.As(err, &path) && path.Op == "open"
}

// isFinal tells whether a failed fsync leaves it unknown what is on the disk. That is not so if the disk was
// merely full, or the fsync never began.
func isFinal(err error) bool {
	return isBroken(err) || !IsFull(err) && !notBegun(err)
}

// isBroken tells whether err speaks of the disk rather than of the request.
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

// isBadRead tells whether err is of a disk that does not let itself be read.
func isBadRead(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENXIO) || errors.Is(err, syscall.ESTALE)
}

// isReadOnly tells whether the file system takes no changes at all. That may be
// over when somebody has mounted it anew; what an fsync says of it is final.
func isReadOnly(err error) bool { return errors.Is(err, syscall.EROFS) }

// UnlessReadOnly returns nil in place of the error of a read-only file system. It is for the repairs
// that loading makes: a disk that takes none still serves its chunks.
func UnlessReadOnly(err error) error {
	if isReadOnly(err) {
		return nil
	}
	return err
}

// IsVanished tells whether err, of a data directory as a whole, says that there
// is none any more.
func IsVanished(err error) bool {
	return isBadRead(err) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ENODEV)
}

// IsShortage tells whether the process or the machine lacks file descriptors or memory. Such an error says
// nothing about the disk. For a lack of disk space, see Scarcity.
func IsShortage(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

// writeError says for the sender of a chunk what went wrong on the disk.
func writeError(id dfs.ChunkID, err error) error {
	switch {
	case errors.Is(err, syscall.EDQUOT):
		return dfs.Errorf(dfs.NoSpace, "the quota on this DataNode's disk is used up: chunk %s does not fit; raise it, delete files or add a DataNode", id)
	case IsFull(err):
		return dfs.Errorf(dfs.NoSpace, "the disk is full, or has no free inodes: chunk %s does not fit; delete files or add a DataNode", id)
	}
	return dfs.Errorf(dfs.Internal, "chunk %s could not be written to the disk (%w); use another DataNode and look at the log of this one", id, Cause(err))
}

// QuarantineError says that a damaged chunk could not be put into quarantine. It is nil
// when err is, or when there was nothing to put there.
func QuarantineError(id dfs.ChunkID, err error) error {
	if err == nil || IsMissing(err) {
		return nil
	}
	return dfs.Errorf(dfs.Internal, "chunk %s could not be put into quarantine: %w", id, Cause(err))
}

// Damage is a verdict on the content of a file, and the only reason to put it
// into quarantine. A disk that cannot be read says nothing of the content.
type Damage string

// Error implements error.
func (d Damage) Error() string { return string(d) }

// ErrNewer is of a file in a format that this version does not know.
var ErrNewer = errors.New("was written by a newer version of DFS-Go")

// Damagef is a Damage with a format.
func Damagef(format string, args ...any) error { return Damage(fmt.Sprintf(format, args...)) }

// Strange says that something lies in a data directory that must be moved away.
func Strange(path string, why error) error {
	return dfs.Errorf(dfs.Invalid, "%s cannot be used (%w); move it away and start this DataNode again", path, why)
}

// Unreadable says why a directory cannot be opened.
func Unreadable(dir string, err error) error {
	if IsShortage(err) {
		return dfs.Errorf(dfs.Internal, "the data directory %s cannot be opened now: %w; raise the limit of open files, or free memory, and start again", dir, Cause(err))
	}
	if isBroken(err) {
		return dfs.Errorf(dfs.Invalid, "the data directory %s cannot be used: %w; check dmesg, and repair or replace its disk (on a server, give it up with --drop-data-dir)", dir, Cause(err))
	}
	return dfs.Errorf(dfs.Invalid, "the data directory %s cannot be used: %w; give this user the right to read and write it, or choose another with -data-dir (on a server, give it up with --drop-data-dir)", dir, Cause(err))
}

// IsDamage tells whether err is of the content of a file rather than of the disk.
func IsDamage(err error) bool { return errors.As(err, new(Damage)) }

// IsForbidden tells whether this user may not do something.
func IsForbidden(err error) bool { return errors.Is(err, fs.ErrPermission) }

// IsMissing tells whether err is of a file that is not there.
func IsMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// NoResponse is the error of a task that took too long. The task still runs.
type NoResponse struct{ What string }

// Error implements error.
func (e *NoResponse) Error() string { return "the disk does not respond (" + e.What + ")" }

// Unanswered says for whoever wants a chunk that its disk hangs.
func Unanswered(id dfs.ChunkID) error {
	return dfs.Errorf(dfs.Unavailable, "the disk of chunk %s does not respond; use another DataNode and look at the log of this one", id)
}

// ErrClosed returns the error for a request to a closed store.
func ErrClosed() error { return dfs.Errorf(dfs.Unavailable, "the chunk store is closed") }
