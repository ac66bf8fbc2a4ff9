package backup

import (
	"archive/tar"
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"strings"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/snapshot"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxEndSize = 4096     // bytes of end.json
	bufferSize = 64 << 10 // bytes that are handed on at once
)

// A backup is a tar archive of backup.json, files.json, nodes.json and end.json, in this order. The two in the middle
// are the documents of a snapshot, with checksums of their own. end.json has a checksum of everything before it, and
// its presence shows that the backup is complete.
//
// In compressedFormat the header stays uncompressed, so that an older release can report that the backup is too new.
// If that release took the backup for damaged, it would restore an older one.

// end is end.json.
type end struct {
	CRC32C dfs.Checksum `json:"crc32c"` // of all bytes before the entry
	Bytes  int64        `json:"bytes"`  // how many those are
}

// MaxSize is as large as a backup, or a document of it, can be, in bytes.
const MaxSize = 1 << 42

// Write writes a backup of a frozen state, and returns the completed header. It encodes the state twice, because tar
// needs the size of an entry before its content. So it takes next to no memory.
func Write(w io.Writer, s *fsm.State, h Header) (Header, error) { return write(w, s, h, plainFormat) }

// WriteCompressed is Write with compression.
func WriteCompressed(w io.Writer, s *fsm.State, h Header) (Header, error) {
	return write(w, s, h, compressedFormat)
}

func write(w io.Writer, s *fsm.State, h Header, format uint64) (Header, error) {
	h.describe(s, format)
	files, err := measure(snapshot.Files, s.WriteFiles, format)
	if err != nil {
		return h, err
	}
	nodes, err := measure(snapshot.Nodes, s.WriteNodes, format)
	if err != nil {
		return h, err
	}
	h.FilesSize, h.NodesSize = files.size, nodes.size
	buffered := bufio.NewWriterSize(w, bufferSize)
	passed := &tally{w: buffered} // counts and checksums what is written
	archive := tar.NewWriter(passed)
	if err := addJSON(archive, headerDocument, h); err != nil {
		return h, err
	}
	for _, d := range []document{files, nodes} {
		if err := add(archive, d.name, d.storedSize, d.write); err != nil {
			return h, err
		}
	}
	if err := archive.Flush(); err != nil { // writes the last entry's padding, which the checksum must cover
		return h, err
	}
	if err := addJSON(archive, endDocument, end{CRC32C: passed.sum, Bytes: passed.count}); err != nil {
		return h, err
	}
	return h, errors.Join(archive.Close(), buffered.Flush())
}

func add(archive *tar.Writer, name string, size int64, write func(io.Writer) error) error {
	if err := archive.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: size}); err != nil {
		return err
	}
	return write(archive)
}

func addJSON(archive *tar.Writer, name string, value any) error {
	data, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return dfs.Errorf(dfs.Internal, "encode %s: %w", name, err)
	}
	data = append(data, '\n')
	return add(archive, name, int64(len(data)), func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// Read reads a backup and returns the state it holds, after everything in it
// was verified.
func Read(r io.Reader) (Header, *fsm.State, error) {
	b, err := open(r)
	if err != nil {
		return Header{}, nil, err
	}
	if b.header.Level > fsm.MaxLevel { // the feature level of a newer version
		return Header{}, nil, unusable(b.header.tooNew())
	}
	nodes := &lazyEntry{b: b, name: snapshot.Nodes, size: b.header.NodesSize}
	files, err := b.next(snapshot.Files, b.header.FilesSize)
	var state *fsm.State
	if err == nil {
		state, err = fsm.ReadDocuments(files, b.header.FilesSize, nodes, b.header.NodesSize)
	}
	if err == nil {
		err = b.finish()
	}
	switch {
	case err != nil:
		return Header{}, nil, unusable(err)
	case !b.header.agrees(state):
		return Header{}, nil, unusable(errors.New(headerDocument + " does not match the documents that follow it"))
	}
	return b.header, state, nil
}

// Verify reads a backup to its end and makes sure that it is whole and as it was
// written, in bounded memory. That needs no knowledge of its feature level, so a program can
// take backups of clusters that are newer than itself.
func Verify(r io.Reader) (Header, error) {
	b, err := open(r)
	if err != nil {
		return Header{}, err
	}
	for _, d := range []struct {
		name string
		size int64
	}{
		{snapshot.Files, b.header.FilesSize},
		{snapshot.Nodes, b.header.NodesSize},
	} {
		content, err := b.next(d.name, d.size)
		if err == nil {
			err = snapshot.VerifyDocument(content, d.size)
		}
		if err != nil {
			return Header{}, unusable(dfs.Errorf(dfs.CodeOf(err), "%s: %w", d.name, err))
		}
	}
	if err := b.finish(); err != nil {
		return Header{}, unusable(err)
	}
	return b.header, nil
}

// ReadHeader reads only the header of a backup.
func ReadHeader(r io.Reader) (Header, error) {
	b, err := open(r)
	if err != nil {
		return Header{}, err
	}
	return b.header, nil
}

// unusable classifies an error from reading a backup. The code dfs.Invalid, which says that a newer version is
// needed, is kept. Every other fault is damage, and becomes dfs.Corrupt.
func unusable(err error) error {
	if dfs.CodeOf(err) == dfs.Invalid {
		return dfs.Errorf(dfs.Invalid, "the backup cannot be used: %w", err)
	}
	return dfs.Errorf(dfs.Corrupt, "the backup is not whole, or damaged: %w", err)
}

// opened is a backup whose header has been read.
type opened struct {
	passed  *lateTally // counts and checksums what was read; its checksum lags one tar block
	archive *tar.Reader
	header  Header
}

func open(r io.Reader) (*opened, error) {
	b := &opened{passed: &lateTally{r: r}}
	b.archive = tar.NewReader(b.passed)
	entry, err := b.archive.Next()
	if err == nil && entry.Name != headerDocument {
		err = dfs.Errorf(dfs.Corrupt, "it holds %.80q where %s was expected", entry.Name, headerDocument)
	}
	if err == nil {
		b.header, err = readHeader(b.archive, entry.Size)
	}
	if err != nil {
		return nil, unusable(err)
	}
	return b, nil
}

// next goes on to the document called name, of size bytes, and returns its content.
func (b *opened) next(name string, size int64) (io.Reader, error) {
	entry, err := b.archive.Next()
	compressed := b.header.Format == compressedFormat
	switch {
	case err != nil:
		return nil, err
	case isSparse(entry):
		return nil, dfs.Errorf(dfs.Corrupt, "%s is a sparse file, which no backup contains", name)
	case compressed && entry.Name == name+compressedSuffix:
		return decompress(b.archive, size)
	case !compressed && entry.Name == name && entry.Size == size:
		return b.archive, nil
	}
	return nil, dfs.Errorf(dfs.Corrupt, "it holds %.80q with %d bytes where %s with %d was expected", entry.Name, entry.Size, name, size)
}

// isSparse tells whether a tar entry is sparse, or no regular file. A sparse entry can claim a huge size with almost
// no bytes.
func isSparse(entry *tar.Header) bool {
	for name := range entry.PAXRecords {
		if strings.HasPrefix(name, "GNU.sparse.") {
			return true
		}
	}
	return entry.Typeflag != tar.TypeReg
}

// finish reads end.json, compares it with the bytes that were read, and makes sure that the archive ends there.
func (b *opened) finish() error {
	entry, err := b.archive.Next()
	if err != nil {
		return err
	}
	// The tar header of end.json has just been read. The checksum does not include that block yet, but the count does.
	got := end{CRC32C: b.passed.sum, Bytes: b.passed.count - block}
	if entry.Name != endDocument || entry.Size > maxEndSize {
		return dfs.Errorf(dfs.Corrupt, "it holds %.80q with %d bytes where %s was expected", entry.Name, entry.Size, endDocument)
	}
	data, err := io.ReadAll(b.archive)
	if err != nil {
		return err
	}
	var want end
	if err := json.Unmarshal(data, &want); err != nil {
		return dfs.Errorf(dfs.Corrupt, "%s cannot be read: %w", endDocument, err)
	}
	if got != want {
		return dfs.Errorf(dfs.Corrupt, "%d bytes with checksum %s were read and %d with %s were written", got.Bytes, got.CRC32C, want.Bytes, want.CRC32C)
	}
	switch _, err := b.archive.Next(); {
	case errors.Is(err, ErrUnreachable):
		return err
	case err != io.EOF:
		return dfs.Errorf(dfs.Corrupt, "it has trailing data after %s", endDocument)
	}
	// The whole archive is the checksummed bytes, the tar header of end.json, its content padded to a block, and the
	// two empty blocks that end a tar file.
	padded := (entry.Size + block - 1) / block * block
	whole := want.Bytes + block + padded + 2*block
	// Try to read one byte more than that, to detect trailing data.
	unread := max(whole-b.passed.count, 0)
	if _, err := io.CopyN(io.Discard, b.passed, unread+1); err != nil && err != io.EOF {
		return err
	}
	if b.passed.count != whole {
		return dfs.Errorf(dfs.Corrupt, "it has %d bytes instead of %d", b.passed.count, whole)
	}
	return nil
}

// lazyEntry advances the archive to an entry only at its first Read, because the entries before it must be read
// first.
type lazyEntry struct {
	b       *opened
	name    string
	size    int64
	content io.Reader // nil until it is first read
	err     error
}

func (e *lazyEntry) Read(p []byte) (int, error) {
	if e.content == nil && e.err == nil {
		e.content, e.err = e.b.next(e.name, e.size)
	}
	if e.err != nil {
		return 0, e.err
	}
	return e.content.Read(p)
}
