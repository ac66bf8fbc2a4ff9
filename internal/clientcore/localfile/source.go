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
	before unix.Stat_t  // as it was opened
	read   atomic.Int64 // bytes that were read, or skipped as holes
}

// Open opens a local file into s, which must be the zero Source. For a named pipe it waits for a writer until ctx
// ends, and calls notice with a message for the user if that takes long.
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

// stat is fstat(2) of the open file.
func (s *Source) stat(into *unix.Stat_t) error {
	raw, err := s.f.SyscallConn()
	if err == nil {
		var statErr error
		controlErr := raw.Control(func(fd uintptr) { statErr = unix.Fstat(int(fd), into) })
		err = errors.Join(controlErr, statErr)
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
	total := s.read.Add(int64(n))
	pastOldEnd := n > 0 && total > s.before.Size
	if pastOldEnd && s.regular() { // a file in /proc gets here without having changed, since its size is 0
		if err := s.checkUnchanged(); err != nil {
			return 0, err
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

// NextData moves past a hole, if there is one at the offset, and returns the range of data up to the next hole. Read
// then continues at from. If no data is left, NextData returns io.EOF.
func (s *Source) NextData() (from, to int64, err error) {
	from, err = s.f.Seek(s.read.Load(), unix.SEEK_DATA)
	noMoreData := errors.Is(err, unix.ENXIO)
	pastOldEnd := err == nil && from >= s.before.Size
	if noMoreData || pastOldEnd {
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
		return 0, 0, cmp.Or(s.checkUnchanged(), dfs.Errorf(dfs.Internal, "the holes of %s cannot be found: %w", s.name, err))
	}
	s.read.Store(from)
	return from, min(to, s.before.Size), nil
}

// Check fails with ErrChanged if a regular file has changed since Open, or was not read to its end.
func (s *Source) Check() error {
	if !s.regular() {
		return nil
	}
	if err := s.checkUnchanged(); err != nil {
		return err
	}
	// A file that the kernel generates, as in /proc or /sys, has no blocks, and its size means nothing.
	if total := s.read.Load(); total != s.before.Size && s.before.Blocks > 0 {
		return s.rejection(fmt.Sprintf("%d bytes of its %d could be read", total, s.before.Size))
	}
	return nil
}

// checkUnchanged fails with ErrChanged if the file has changed since Open, or its name no longer leads to it.
func (s *Source) checkUnchanged() error {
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
