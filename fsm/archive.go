package fsm

import (
	"archive/tar"
	"cmp"
	"fmt"
	"io"

	"github.com/dfs-go/dfs-go/fsm/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The two documents of a snapshot.
const (
	FilesDocument = "files.json"
	NodesDocument = "nodes.json"
)

// Document is one of the two documents of a snapshot, which Write writes.
type Document struct {
	Name  string
	Size  int64 // bytes; an archive needs it before it is written
	Write func(io.Writer) error
}

// Documents returns the documents of a state that does not change, in their order and
// without their sizes.
func (s *State) Documents() []Document {
	return []Document{{Name: FilesDocument, Write: s.WriteFiles}, {Name: NodesDocument, Write: s.WriteNodes}}
}

// WriteSnapshot writes the snapshot that ReadSnapshot reads, of a state that does not
// change. The state is gone through twice, to know the sizes; next to no memory is taken.
func (s *State) WriteSnapshot(w io.Writer) error {
	documents := s.Documents()
	for i := range documents {
		var counted counter
		if err := documents[i].Write(&counted); err != nil {
			return err
		}
		documents[i].Size = int64(counted)
	}
	return WriteArchive(w, documents)
}

// counter counts the bytes that are written.
type counter int64

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}

// WriteArchive writes a snapshot from its documents.
func WriteArchive(w io.Writer, documents []Document) error {
	archive := tar.NewWriter(w)
	for _, d := range documents {
		err := archive.WriteHeader(&tar.Header{Name: d.Name, Mode: 0o644, Size: d.Size})
		if err == nil {
			err = d.Write(archive)
		}
		if err != nil {
			return err
		}
	}
	return archive.Close()
}

// ReadSnapshot reads a snapshot: a tar stream of exactly files.json and
// nodes.json. It returns a fresh state, or a Corrupt error when anything is
// missing, miscounted, damaged or does not fit together.
func ReadSnapshot(r io.Reader) (*State, error) {
	s := newState()
	archive := tar.NewReader(r)
	for _, d := range s.readers() {
		header, err := archive.Next()
		if err == nil && header.Name != d.name {
			err = fmt.Errorf("it holds %.80q with %d bytes where %s was expected", header.Name, header.Size, d.name)
		}
		if err == nil {
			err = document.Read(archive, header.Size, d.read)
		}
		if err != nil {
			return nil, dfs.Errorf(dfs.Corrupt, "the snapshot's %s cannot be used: %w", d.name, err)
		}
	}
	if _, err := archive.Next(); err != io.EOF {
		return nil, dfs.Errorf(dfs.Corrupt, "the snapshot holds more than its two documents")
	}
	return s.complete()
}

// ReadDocuments reads a snapshot from its two documents, of these sizes in bytes,
// as ReadSnapshot does from a tar stream.
func ReadDocuments(files io.Reader, filesSize int64, nodes io.Reader, nodesSize int64) (*State, error) {
	s := newState()
	for i, d := range s.readers() {
		r, size := files, filesSize
		if i > 0 {
			r, size = nodes, nodesSize
		}
		if err := document.Read(r, size, d.read); err != nil {
			return nil, dfs.Errorf(dfs.Corrupt, "%s cannot be used: %w", d.name, err)
		}
	}
	return s.complete()
}

type documentReader struct {
	name string
	read func(*document.Coder)
}

// readers read the documents into a new state, in their order.
func (s *State) readers() []documentReader {
	return []documentReader{{FilesDocument, s.codeFiles}, {NodesDocument, s.codeNodes}}
}

// VerifyDocument reads a document of size bytes to its end and makes sure that
// its checksum matches, in bounded memory. What it says is not looked at.
func VerifyDocument(r io.Reader, size int64) error {
	if err := document.Verify(r, size); err != nil {
		return dfs.Errorf(dfs.Corrupt, "%w", err)
	}
	return nil
}

// complete adds what the documents do not say, and makes sure that all fits
// together.
func (s *State) complete() (*State, error) {
	s.store.FindGarbage(s.now())
	s.store.Recount()
	if err := cmp.Or(s.validate(), s.repin()); err != nil {
		return nil, dfs.Errorf(dfs.Corrupt, "the snapshot does not fit together: %w", err)
	}
	s.tree.Recount()
	return s, nil
}
