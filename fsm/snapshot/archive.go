package snapshot

import (
	"archive/tar"
	"fmt"
	"io"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The two documents of a snapshot.
const (
	Files = "files.json"
	Nodes = "nodes.json"
)

// Document is one of the two documents of a snapshot, which Write writes.
type Document struct {
	Name  string
	Size  int64 // bytes; an archive needs it before it is written
	Write func(io.Writer) error
}

// Measure finds the sizes of documents by writing them to nowhere.
func Measure(documents []Document) error {
	for i := range documents {
		var counted counter
		if err := documents[i].Write(&counted); err != nil {
			return err
		}
		documents[i].Size = int64(counted)
	}
	return nil
}

// counter counts the bytes that are written.
type counter int64

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}

// Write writes a snapshot from its documents.
func Write(w io.Writer, documents []Document) error {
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

// Read reads a tar stream of exactly the two documents, each with its function. Errors: dfs.Corrupt.
func Read(r io.Reader, files, nodes func(*document.Coder)) error {
	archive := tar.NewReader(r)
	if err := readNext(archive, Files, files); err != nil {
		return err
	}
	if err := readNext(archive, Nodes, nodes); err != nil {
		return err
	}
	if _, err := archive.Next(); err != io.EOF {
		return dfs.Errorf(dfs.Corrupt, "the snapshot holds more than its two documents")
	}
	return nil
}

func readNext(archive *tar.Reader, name string, read func(*document.Coder)) error {
	header, err := archive.Next()
	if err == nil && header.Name != name {
		err = fmt.Errorf("it holds %.80q with %d bytes where %s was expected", header.Name, header.Size, name)
	}
	if err == nil {
		err = document.Read(archive, header.Size, read)
	}
	if err != nil {
		return dfs.Errorf(dfs.Corrupt, "the snapshot's %s cannot be used: %w", name, err)
	}
	return nil
}

// ReadDocument reads one document of size bytes that stands alone. Errors: dfs.Corrupt.
func ReadDocument(name string, r io.Reader, size int64, read func(*document.Coder)) error {
	if err := document.Read(r, size, read); err != nil {
		return dfs.Errorf(dfs.Corrupt, "%s cannot be used: %w", name, err)
	}
	return nil
}

// VerifyDocument reads a document of size bytes to its end and makes sure that
// its checksum matches, in bounded memory. What it says is not looked at.
func VerifyDocument(r io.Reader, size int64) error {
	if err := document.Verify(r, size); err != nil {
		return dfs.Errorf(dfs.Corrupt, "%w", err)
	}
	return nil
}
