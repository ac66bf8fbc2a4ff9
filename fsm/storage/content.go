package storage

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/internal/upload"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file supports compressed and deduplicated chunks. Their dfs.Content has the length, checksum and digest
// of the bytes that readers get, which may differ from the stored bytes.

// Examined is what DataNodes have found when they read a chunk of an upload or a pool. Size and Checksum describe
// the stored bytes, and Content the bytes that readers get.
type Examined struct {
	Upload   dfs.UploadID
	ID       dfs.ChunkID
	Size     int64
	Checksum dfs.Checksum
	Content  dfs.Content
}

// Code writes or reads the chunk as it stands in the log.
func (e *Examined) Code(x *codec.Coder) {
	x.UploadID(&e.Upload)
	x.ChunkID(&e.ID)
	x.Int(&e.Size)
	x.Uint32((*uint32)(&e.Checksum))
	length := int(e.Content.Length)
	codec.UpTo(x, &length, dfs.MaxChunkSize)
	x.Uint32((*uint32)(&e.Content.Checksum))
	if x.Reads() {
		e.Content.Length = int32(length)
	}
	x.SHA256(&e.Content.Digest)
}

// SetContent records the size, checksum and content of an examined chunk. If the content has a digest, it also marks
// the chunk's upload as Dedup. It does nothing if e is not valid, or if the chunk has a size already.
func (l *ChunkMap) SetContent(e *Examined) {
	c, ok := l.Chunks.Get(e.ID)
	if !ok || c.Upload != e.Upload {
		return
	}
	u, _ := l.Open.Uploads.Get(e.Upload) // nil for a pool
	open := u != nil || l.Open.PoolOpen(e.Upload)
	sized := c.Size != 0 // by an earlier call, or because the chunk was sealed
	validSize := e.Size >= 1 && e.Size <= int64(e.Content.Length)
	if !open || sized || !validSize {
		return
	}
	c.Size, c.Checksum = int32(e.Size), e.Checksum
	c.SetContent(e.Content)
	l.Chunks.Set(e.ID, c)
	if u != nil && !u.Dedup && !e.Content.Digest.IsZero() {
		changed := *u
		changed.Dedup = true
		l.Open.Uploads.Set(e.Upload, &changed)
	}
}

// Length returns how many bytes a chunk that is being committed adds to its file. For an examined chunk, and for a
// deduplicated one (which names no DataNodes), that is the length on record and not the size in the commit.
func (l *ChunkMap) Length(stored *Stored) int64 {
	if c, _ := l.Chunks.Get(stored.ID); c.Content().Length > 0 || len(stored.Nodes) == 0 {
		return int64(c.Length())
	}
	return stored.Size
}

// Claim gives an open upload a reference to a chunk that a file already uses, so that the upload can share the
// chunk instead of storing the same bytes again. The reference lasts until the upload ends.
func (l *ChunkMap) Claim(now Moment, id dfs.UploadID, u *upload.Upload, claimed dfs.ChunkID) {
	changed := touchedCopy(now, u)
	changed.Claimed = append(changed.Claimed, claimed)
	changed.Dedup = true
	l.Chunks.Retain([]dfs.ChunkID{claimed})
	l.Open.Sealed++
	l.Open.Uploads.Set(id, changed)
}

// releaseClaims gives back the references that Claim has taken, when the upload ends.
func (l *ChunkMap) releaseClaims(now Moment, u *upload.Upload) {
	l.Release(now, u.Claimed)
	l.Open.Sealed -= len(u.Claimed)
}

// dedupCheck validates the deduplicated chunks of a commit, which are those that name no DataNode. Such a chunk
// must have been claimed, or be a repetition of a chunk of the same upload that has a digest.
//
// A long file is committed in several steps, one command each. A step at position 0 starts the commit over, so the
// references that earlier steps have taken do not count then.
type dedupCheck struct {
	id       dfs.UploadID
	position int           // in the file, of this step's first chunk
	claimed  []dfs.ChunkID // sorted
}

func newDedupCheck(id dfs.UploadID, u *upload.Upload, position int) dedupCheck {
	return dedupCheck{id, position, slices.Sorted(slices.Values(u.Claimed))}
}

// allows tells whether stored is a valid deduplicated chunk. namedBefore says that the same command has named it
// before.
func (d dedupCheck) allows(l *ChunkMap, stored *Stored, namedBefore bool) bool {
	if len(stored.Nodes) > 0 {
		return false
	}
	if _, claimed := slices.BinarySearch(d.claimed, stored.ID); claimed {
		return true
	}
	c, _ := l.Chunks.Get(stored.ID)
	if c.Upload != d.id || c.Content().Digest.IsZero() {
		return false
	}
	sealedBefore := c.Refs > 0 && d.position > 0 // an earlier step has named the chunk
	return namedBefore || sealedBefore
}

// ContentOf returns what readers get of a chunk that is compressed or has a digest, and zero for any other.
func (r Reader) ContentOf(id dfs.ChunkID) dfs.Content {
	c, _ := r.chunkMap.Chunks.Get(id)
	return c.Content()
}
