package sftp

import (
	"cmp"
	"context"
	"io"

	"github.com/pkg/sftp"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// handle is one open of a file. While a session has a file open for writing, its further handles
// for that path share the same file, so that they see each other's writes.
type handle struct {
	file   *file
	flags  sftp.FileOpenFlags
	record *gateway.Record // from open to close
}

// Fileread implements sftp.FileReader.
func (s *session) Fileread(r *sftp.Request) (io.ReaderAt, error) { return s.OpenFile(r) }

// Filewrite implements sftp.FileWriter.
func (s *session) Filewrite(r *sftp.Request) (io.WriterAt, error) { return s.OpenFile(r) }

// OpenFile implements sftp.OpenFileWriter.
func (s *session) OpenFile(r *sftp.Request) (sftp.WriterAtReaderAt, error) {
	flags := r.Pflags()
	if flags.Append || flags.Trunc { // both imply writing
		flags.Write = true
	}
	operation := "read"
	if flags.Write {
		operation = "write"
	}
	ctx, record := s.begin(operation, r.Filepath)
	if err := s.handles.Take(s.address); err != nil {
		return nil, s.record(record, err)
	}
	f, err := s.open(ctx, r.Filepath, flags)
	if err != nil {
		s.handles.Give(s.address)
		return nil, s.record(record, err)
	}
	s.file = f // for session.leave, which learns the name of the new handle
	if changes(flags) {
		f.writers++
	}
	return &handle{f, flags, record}, nil
}

// changes tells whether an open with these flags may change or create the file.
func changes(flags sftp.FileOpenFlags) bool { return flags.Write || flags.Creat }

// open returns the file for a new handle: the one that the session is writing at that path, or else a new one. It
// carries out O_EXCL and O_TRUNC on a file that exists. The caller must release the file.
func (s *session) open(ctx context.Context, name string, flags sftp.FileOpenFlags) (*file, error) {
	reached, knownAbsent, err := s.root.ReachFile(ctx, s.user, name)
	if err != nil {
		return nil, err
	}
	full := reached.String()
	existed := true
	f := s.written(full)
	if f == nil {
		f = &file{
			s: s, ctx: ctx, name: name, path: full, writable: changes(flags),
			attributes: make(map[string]string), chunkList: s.chunkLists.Open(s.address),
		}
		existed, err = f.open(flags, knownAbsent)
	}
	f.handles++ // also after an error, for the release below
	switch {
	case err != nil || !existed: // nothing more to check
	case flags.Creat && flags.Excl:
		err = errExists(name)
	case flags.Write:
		err = s.user.Preflight(ctx).Edit(f.path)
		if err == nil && flags.Trunc {
			err = f.truncate(0)
		}
	}
	if err != nil {
		f.release()
		return nil, err
	}
	return f, nil
}

// allow refuses a read or a write if the handle was not opened for it, or if the file has failed. It also checks the
// kind of the packet, because the library would treat any request on a handle that is open for writing as a write.
func (h *handle) allow(openedForIt bool, kind byte) error {
	if !openedForIt || h.file.s.request.kind() != kind {
		return dfs.Errorf(dfs.Forbidden, "%s was not opened for this; open it again", h.file.name)
	}
	return h.file.failure
}

// ReadAt implements io.ReaderAt.
func (h *handle) ReadAt(p []byte, offset int64) (n int, err error) {
	if err = h.allow(h.flags.Read, kindRead); err == nil {
		err = h.file.needDraft()
	}
	if err == nil {
		n, err = h.file.draft.ReadAt(p, offset)
	}
	h.record.Out += int64(n)
	if err == io.EOF {
		return n, err
	}
	// Only the opened version is gone. "No such file" would mislead, since the path may well have a newer file.
	if dfs.CodeOf(err) == dfs.NotFound {
		err = dfs.Errorf(dfs.Conflict, "%w", err)
	}
	h.record.Err = cmp.Or(h.record.Err, err)
	return n, rejectionOf(err)
}

// WriteAt implements io.WriterAt.
func (h *handle) WriteAt(p []byte, offset int64) (int, error) {
	if err := h.allow(h.flags.Write, kindWrite); err != nil {
		return 0, rejectionOf(err)
	}
	if len(p) == 0 {
		return 0, nil
	}
	if err := h.file.write(p, offset, h.flags.Append); err != nil {
		return 0, rejectionOf(err)
	}
	h.record.In += int64(len(p))
	return len(p), nil
}

// TransferError implements sftp.TransferError: the session is over, and the client has not closed
// the handle.
func (h *handle) TransferError(error) {
	err := dfs.Errorf(dfs.Invalid, "the session has ended before %s was closed, so its changes are discarded", h.file.name)
	_ = h.file.fail(err) // the library calls Close next, which then publishes nothing
}

// Close implements io.Closer. It publishes the file if the handle was opened to change it.
func (h *handle) Close() (err error) {
	s := h.file.s
	if changes(h.flags) {
		h.file.writers--
		err = h.file.publish()
	}
	h.file.release()
	s.handles.Give(s.address)
	_ = s.record(h.record, cmp.Or(err, h.record.Err)) // a failed read is logged, but the client has had its error
	return rejectionOf(err)
}
