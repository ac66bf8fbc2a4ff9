package archive

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Types of an Entry. FIFOs, sockets and devices are empty files with an attribute.
const (
	File      = "file"
	Directory = "directory"
	Symlink   = "symlink"
)

// maxFileSize is low enough that sums of sizes do not overflow an int64.
const maxFileSize = 1 << 60

// Entry is a file, a directory or a symbolic link in a restore point. It is stored as one JSON line of a page.
//
// An S3 object whose key is no valid path has a substitute name, an alias, in its Path. Key then has the real key,
// relative to the directory of the entry.
type Entry struct {
	// Path is relative, and that of a directory ends with a slash. The top directory has "".
	Path        string         `json:"path"`
	Type        string         `json:"type"`
	Size        int64          `json:"size,omitempty"`
	MTime       time.Time      `json:"mtime"`
	Inode       uint64         `json:"inode"`
	Links       int            `json:"links,omitempty"` // above 1, the entries with this inode are hard links
	Version     uint64         `json:"version,omitempty"`
	Attributes  dfs.Attributes `json:"attributes,omitempty"`
	Replication int            `json:"replication,omitempty"`
	ChunkSize   int64          `json:"chunk_size,omitempty"`
	Implicit    bool           `json:"implicit,omitempty"` // a directory that only exists for the S3 keys in it
	Key         *string        `json:"key,omitempty"`      // nil unless the name is an alias
	Quota       dfs.Quota      `json:"quota,omitzero"`
	Content     []Range        `json:"content,omitempty"` // in order; gaps are holes
	Unused      []Blob         `json:"unused,omitempty"`  // the rest of the chunks that Content has only in part

	Object   *dfs.ArchivedVersion `json:"object,omitempty"` // of a file with a version ID or a lock; see Noncurrent
	Bucket   *dfs.ArchivedBucket  `json:"bucket,omitempty"`
	Schedule dfs.Schedule         `json:"schedule,omitzero"`
	Modified int64                `json:"modified_ms,omitempty"` // when a name in a directory changed last
}

// Range is Size bytes of a file, from the offset At on. They begin Skip bytes into the decompressed blob.
type Range struct {
	At   int64 `json:"at"`
	Size int64 `json:"size"`
	Skip int64 `json:"skip"`
	Blob
}

// Blob is one zstd frame in a pack. It holds Bytes bytes of a chunk of the source, from From on.
type Blob struct {
	Chunk    dfs.ChunkID `json:"chunk"`
	From     int64       `json:"from,omitempty"`
	Bytes    int64       `json:"bytes"`
	SHA256   Hash        `json:"sha256"` // of those bytes
	Pack     Hash        `json:"pack"`
	PackSize int64       `json:"pack_size"` // as it is stored
	Offset   int64       `json:"offset"`    // of the frame in the decrypted pack
	Length   int64       `json:"length"`

	// The size and checksum of the whole chunk. The ID alone is not enough, since a cluster that is rolled back
	// issues IDs again. Points and checkpoints before 0.8.0 have neither field.
	ChunkBytes  int64        `json:"chunk_bytes,omitempty"`
	ChunkCRC32C dfs.Checksum `json:"chunk_crc32c,omitempty"`
}

// Chunk identifies the content of a chunk of the source. The ID alone does not.
type Chunk struct {
	ID     dfs.ChunkID
	Size   int32
	CRC32C dfs.Checksum
}

// Source returns the chunk that the blob is a part of. Its Size is 0 if only the ID is known.
func (b *Blob) Source() Chunk { return Chunk{b.Chunk, int32(b.ChunkBytes), b.ChunkCRC32C} }

// SetSource is the opposite of Source.
func (b *Blob) SetSource(c Chunk) {
	b.Chunk, b.ChunkBytes, b.ChunkCRC32C = c.ID, int64(c.Size), c.CRC32C
}

// within tells whether a range is not empty and lies within size bytes. It cannot overflow.
func within(offset, length, size int64) bool {
	return offset >= 0 && length > 0 && length <= size && offset <= size-length
}

func (b *Blob) valid() bool {
	if b.ChunkBytes < 0 || b.ChunkBytes > dfs.MaxChunkSize {
		return false
	}
	fitsChunk := b.Chunk != 0 && within(b.From, b.Bytes, dfs.MaxChunkSize)
	fitsPack := b.PackSize <= maxObject && within(b.Offset, b.Length, b.PackSize)
	return fitsChunk && fitsPack
}

// DataSize is Size without the holes.
func (e *Entry) DataSize() (size int64) {
	for i := range e.Content {
		size += e.Content[i].Size
	}
	return size
}

// HasHoles tells whether Content has gaps.
func (e *Entry) HasHoles() bool { return e.DataSize() < e.Size }

// Blobs yields the blobs of Content, and then those of Unused.
func (e *Entry) Blobs(yield func(*Blob) bool) {
	for i := range e.Content {
		if !yield(&e.Content[i].Blob) {
			return
		}
	}
	for i := range e.Unused {
		if !yield(&e.Unused[i]) {
			return
		}
	}
}

// Parent returns the Path of the directory that holds the entry; "" also for the top one.
func (e *Entry) Parent() string {
	return e.Path[:strings.LastIndexByte(strings.TrimSuffix(e.Path, "/"), '/')+1]
}

// checkPath makes sure that the path fits the type, and stays below the top directory.
func (e *Entry) checkPath() error {
	if e.Noncurrent() {
		return e.checkVersion()
	}
	name, endsInSlash := strings.CutSuffix(e.Path, "/")
	isTop := e.Path == ""
	hasDirectoryPath := endsInSlash || isTop
	_, hasTarget := e.Attributes.Get(dfs.AttrTarget)
	keyTooLong := e.Key != nil && len(*e.Key) > dfs.MaxPathLength
	switch {
	case e.Type != File && e.Type != Directory && e.Type != Symlink:
		return fmt.Errorf("the type %.40q is unknown", e.Type)
	case hasDirectoryPath != (e.Type == Directory), hasTarget != (e.Type == Symlink):
		return errors.New("the path or the attributes do not fit the type")
	case len(e.Path) > dfs.MaxPathLength, keyTooLong:
		return errors.New("the path or the key is too long")
	}
	for part := range strings.SplitSeq(name, "/") {
		if err := dfs.CheckName(part); err != nil && !isTop {
			return err
		}
	}
	return nil
}

// check rejects an entry that no run would write, such as one with impossible sizes or ranges.
func (e *Entry) check() error {
	if err := e.checkPath(); err != nil {
		return err
	}
	badSize := e.Size < 0 || e.Size > maxFileSize
	badChunkSize := e.ChunkSize < 0 || e.ChunkSize > dfs.MaxChunkSize
	strayContent := e.Type != File && len(e.Content) > 0
	if badSize || badChunkSize || strayContent {
		return errors.New("the size is not possible")
	}
	end := int64(0) // of the previous range
	for i := range e.Content {
		r := &e.Content[i]
		fitsFile := r.At >= end && within(r.At, r.Size, e.Size)
		fitsBlob := within(r.Skip, r.Size, r.Bytes)
		if !fitsFile || !fitsBlob || !r.Blob.valid() {
			return fmt.Errorf("range %d is not possible", i)
		}
		end = r.At + r.Size
	}
	for i := range e.Unused {
		if !e.Unused[i].valid() {
			return fmt.Errorf("unused blob %d is not possible", i)
		}
	}
	return nil
}
