package localfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ErrChanged is the cause of the errors about a Source that changed while it was read.
var ErrChanged = errors.New("the file changed")

// Source is a local file that an upload reads. A regular file must not change meanwhile, because the upload would
// store a mix of old and new content. Anything else, like a named pipe, is read without that check.
type Source struct {
	f      *os.File
	name   string
	before unix.Stat_t // as it was opened
	read   atomic.Int64
}

// Open makes the zero Source a local file. It waits for somebody at the other end of a named
// pipe, until ctx ends; notice is told so.
func (s *Source) Open(ctx context.Context, name string, notice func(string)) error {
	f, err := openLocal(ctx, name, os.O_RDONLY, notice)
	if err != nil {
		return err
	}
	s.f, s.name = f, name
	switch err := s.stat(&s.before); {
	case err != nil:
		_ = f.Close() // nothing was read
		return err
	case s.before.Mode&unix.S_IFMT == unix.S_IFDIR:
		_ = f.Close() // likewise
		return dfs.Errorf(dfs.Invalid, "%s is a directory; upload it recursively, or name the files in it", name)
	}
	return nil
}

func (s *Source) stat(into *unix.Stat_t) error {
	raw, err := s.f.SyscallConn()
	if err == nil {
		var failure error
		err = errors.Join(raw.Control(func(fd uintptr) { failure = unix.Fstat(int(fd), into) }), failure)
	}
	if err != nil {
		return dfs.Errorf(dfs.Internal, "cannot stat %s: %w", s.name, err)
	}
	return nil
}

func (s *Source) regular() bool { return s.before.Mode&unix.S_IFMT == unix.S_IFREG }

// Size returns how many bytes will come, or -1 if that is unknown. A size of 0 counts as unknown, because files in
// /proc report it and still have content.
func (s *Source) Size() int64 {
	if !s.regular() || s.before.Size == 0 {
		return -1
	}
	return s.before.Size
}

// Read implements io.Reader. It fails when the file turns out to have grown:
// somebody who goes on writing might otherwise keep an upload from ever ending.
func (s *Source) Read(p []byte) (int, error) {
	n, err := s.f.Read(p)
	if all := s.read.Add(int64(n)); n > 0 && s.regular() && all > s.before.Size {
		if changed := s.changed(); changed != nil {
			return 0, changed
		}
	}
	return n, err
}

// HasHoles tells whether it is a regular file of which some bytes take no space. Ask before reading.
func (s *Source) HasHoles() bool {
	if !s.regular() || s.before.Blocks*512 >= s.before.Size {
		return false
	}
	hole, err := s.f.Seek(0, unix.SEEK_HOLE)
	if err != nil {
		return false // the file system does not tell
	}
	_, err = s.f.Seek(0, io.SeekStart)
	return err == nil && hole < s.before.Size
}

// NextData skips a hole, and returns the bytes up to the next one, which Read gives then. At the
// end it returns io.EOF.
func (s *Source) NextData() (from, to int64, err error) {
	from, err = s.f.Seek(s.read.Load(), unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) || err == nil && from >= s.before.Size {
		s.read.Store(s.before.Size)
		return 0, 0, io.EOF
	}
	if err == nil {
		to, err = s.f.Seek(from, unix.SEEK_HOLE)
	}
	if err == nil {
		_, err = s.f.Seek(from, io.SeekStart)
	}
	if err != nil {
		return 0, 0, cmp.Or(s.changed(), dfs.Errorf(dfs.Internal, "the holes of %s cannot be found: %w", s.name, err))
	}
	s.read.Store(from)
	return from, min(to, s.before.Size), nil
}

// Check fails with ErrChanged if a regular file has changed since Open, or was not read to its end.
func (s *Source) Check() error {
	if !s.regular() {
		return nil
	}
	if err := s.changed(); err != nil {
		return err
	}
	// A file that the kernel generates, as in /proc or /sys, has no blocks, and its size means nothing.
	if all := s.read.Load(); all != s.before.Size && s.before.Blocks > 0 {
		return s.rejection(fmt.Sprintf("%d bytes of its %d could be read", all, s.before.Size))
	}
	return nil
}

// changed compares the file, and what its name stands for, with what was opened.
func (s *Source) changed() error {
	var now, named unix.Stat_t
	if err := s.stat(&now); err != nil {
		return err
	}
	switch {
	case now.Size != s.before.Size:
		return s.rejection(fmt.Sprintf("it had %d bytes and has %d now", s.before.Size, now.Size))
	case now.Mtim != s.before.Mtim:
		return s.rejection("somebody wrote to it")
	case unix.Stat(s.name, &named) != nil || named.Ino != s.before.Ino || named.Dev != s.before.Dev:
		return s.rejection("another file has its name now, or none")
	case now.Ctim != s.before.Ctim:
		return s.rejection("somebody changed it, or its name or mode")
	}
	return nil
}

func (s *Source) rejection(how string) error {
	message := fmt.Sprintf("%s changed during the upload: %s; nothing is stored: upload it when it is left alone, or send it to `upload -`", s.name, how)
	return &dfs.Error{Code: dfs.Conflict, Message: message, Cause: ErrChanged}
}

// Close implements io.Closer.
func (s *Source) Close() error { return s.f.Close() }

// Stat describes the file that was opened.
func (s *Source) Stat() (fs.FileInfo, error) { return s.f.Stat() }
