package localfile

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client/internal/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const partialPrefix = ".dfs-"

// IsPartial tells whether a local file has the name of one that a download is writing, or has left.
func IsPartial(name string) bool {
	rest, ok := strings.CutPrefix(filepath.Base(name), partialPrefix)
	return ok && dfs.IsRandomHex(rest)
}

// Writer is a local file that is being written. It names the place in its errors,
// not what is there meanwhile.
type Writer struct {
	f       *os.File
	local   string
	partial bool // f will be renamed to the place

	Keep      bool       // the partial file, after a failure that may pass
	Preserved *Preserved // nil for nothing; to be set before Begin
}

// Preserved is what a file gets of the one that it is a copy of.
type Preserved struct {
	MTime   time.Time
	Mode    fs.FileMode
	HasMode bool // otherwise the permissions are as without Preserved
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	n, err := w.f.Write(p)
	return n, localError(w.local, err)
}

// Begin keeps of what is in a partial file as much as is these chunks, and returns its length.
func (w *Writer) Begin(chunks []protocol.LocatedChunk) (good int64, err error) {
	if !w.partial {
		return 0, nil
	}
	for _, chunk := range chunks[:max(0, len(chunks)-1)] { // so a small file costs no look
		sum := dfs.NewHash()
		if _, err := io.CopyN(sum, w.f, chunk.Size); err != nil || dfs.Checksum(sum.Sum32()) != chunk.CRC32C {
			break
		}
		good += chunk.Size
	}
	return good, localError(w.local, cmp.Or(CutAt(w.f, good), w.chmod(0, 0o600)))
}

// chmod gives the file the permissions that are to be preserved, if any: those in mask, and
// more. Until it is complete it is private.
func (w *Writer) chmod(mask, more fs.FileMode) error {
	if w.Preserved == nil || !w.Preserved.HasMode {
		return nil
	}
	return w.f.Chmod(w.Preserved.Mode&mask | more)
}

// finish makes the file what it is to be, and durable.
func (w *Writer) finish(place string, replaced fs.FileInfo) (err error) {
	if replaced != nil {
		err = inherit(w.f, place, replaced)
	}
	if err == nil && w.Preserved != nil {
		err = cmp.Or(w.chmod(fs.ModePerm, 0), os.Chtimes(w.f.Name(), time.Time{}, w.Preserved.MTime))
	}
	if err = cmp.Or(err, w.f.Sync()); err != nil {
		return err
	}
	return os.Rename(w.f.Name(), place)
}

// replace writes a file to a place where there is none, or the one that info is of.
func replace(local, place string, info fs.FileInfo, permissions fs.FileMode, write func(*Writer) error) error {
	f, err := createBeside(place, info, permissions)
	if err != nil {
		return dfs.Errorf(dfs.CodeOf(localError(local, err)), "%s: no file can be made in its directory: %s", local, reason(err))
	}
	defer f.Close() // last, for its lock; Sync has said what there is to say
	w := &Writer{f: f, local: local, partial: true}
	if err = write(w); err == nil {
		err = localError(local, w.finish(place, info))
	}
	if err == nil {
		return syncDirectory(filepath.Dir(place))
	}
	if left, _ := f.Stat(); !w.Keep || !waiting.Passes(err) || left == nil || left.Size() == 0 {
		_ = os.Remove(f.Name()) // the first error is the one to tell
	}
	return err
}

// createBeside opens the partial file for a place, in its directory. The name is short, and
// follows from that of the place unless somebody else has that one. While it replaces another,
// nobody but its owner can read it.
func createBeside(place string, replaced fs.FileInfo, permissions fs.FileMode) (*os.File, error) {
	if replaced != nil {
		permissions = replaced.Mode().Perm() & 0o700
	}
	dir, name := filepath.Split(place)
	sum := sha256.Sum256([]byte(name))
	if f, err := OpenOwn(dir+partialPrefix+hex.EncodeToString(sum[:16]), permissions); err == nil {
		return f, nil
	}
	return os.OpenFile(dir+partialPrefix+dfs.RandomHex(), os.O_RDWR|os.O_CREATE|os.O_EXCL, permissions)
}

// OpenOwn opens or makes a file whose name others can guess, and locks it. It refuses one that
// another process uses, or that somebody else may have put there.
func OpenOwn(name string, permissions fs.FileMode) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, permissions)
	made := err == nil
	if errors.Is(err, fs.ErrExist) {
		f, err = os.OpenFile(name, os.O_RDWR|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	}
	if err != nil {
		return nil, err
	}
	var opened, named unix.Stat_t
	locking := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if made && locking != unix.EWOULDBLOCK { // where there are no locks, nobody else will take it
		locking = nil
	}
	err = cmp.Or(locking, unix.Fstat(int(f.Fd()), &opened), unix.Lstat(name, &named))
	own := int(opened.Uid) == os.Geteuid() && opened.Nlink == 1 && fs.FileMode(opened.Mode)&^(permissions|0o600) == unix.S_IFREG
	if err != nil || opened.Ino != named.Ino || !made && !own {
		return nil, errors.Join(cmp.Or(err, fs.ErrExist), f.Close())
	}
	return f, nil
}

// CutAt cuts a file off, and has it go on there.
func CutAt(f *os.File, size int64) error {
	end, err := f.Seek(0, io.SeekEnd)
	if err == nil && end != size {
		_, err = f.Seek(size, io.SeekStart)
		err = cmp.Or(err, f.Truncate(size))
	}
	return err
}
