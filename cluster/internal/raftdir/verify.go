package raftdir

import (
	"bufio"
	"bytes"
	"encoding/json"
	"hash"
	"hash/crc64"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// storedMeta is meta.json as raft's FileSnapshotStore writes it.
type storedMeta struct {
	raft.SnapshotMeta
	CRC []byte // CRC-64/ECMA of state.bin
}

// Open is part of raft.SnapshotStore. It reads the whole snapshot first, so that
// raft falls back to an older one when it is damaged.
//
// Raft's own Open does that too, but reading a large snapshot takes minutes, so this one differs in two ways. It
// reports progress, without which the main loop would look stalled. And it opens a snapshot that has passed before
// at once, and verifies it only as it is read, because a leader calls Open for every attempt to reach a follower
// that is down.
func (s Snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	dir := filepath.Join(s.dir, snapshotsName, id)
	content, err := owner.ReadFile(filepath.Join(dir, snapshotMeta), maxSnapshotMeta)
	if err != nil {
		return nil, nil, err
	}
	var meta storedMeta
	if err := json.Unmarshal(content, &meta); err != nil {
		return nil, nil, err
	}
	file, err := os.Open(filepath.Join(dir, snapshotState))
	if err != nil {
		return nil, nil, err
	}
	checked := &verifier{snapshots: s, file: file, meta: &meta, left: meta.Size, crc: crc64.New(crc64.MakeTable(crc64.ECMA))}
	if s.verified != nil && s.verified.Load() == id { // it has passed before
		return &meta.SnapshotMeta, &snapshotReader{bufio.NewReader(checked), file, &meta.SnapshotMeta}, nil
	}
	// Read it through once for the checksum, and rewind.
	_, err = bufio.NewReaderSize(checked, verifyBuffer).WriteTo(progress(s.moved))
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		file.Close() // only read from
		return nil, nil, err
	}
	s.recordVerified(id)
	return &meta.SnapshotMeta, &snapshotReader{bufio.NewReader(file), file, &meta.SnapshotMeta}, nil
}

// recordVerified remembers which snapshot is intact. With "", the next Open verifies the whole snapshot again.
func (s Snapshots) recordVerified(id string) {
	if s.verified != nil {
		s.verified.Store(id)
	}
}

// verifier reads a snapshot and computes its checksum. If that is wrong, it returns an error in place of the last
// bytes, so that nobody receives a damaged snapshot in full.
type verifier struct {
	snapshots Snapshots
	file      *os.File
	meta      *storedMeta
	left      int64       // bytes that are not read yet
	crc       hash.Hash64 // of the bytes read so far
}

// Read is part of io.Reader.
func (v *verifier) Read(p []byte) (int, error) {
	n, err := v.file.Read(p)
	v.crc.Write(p[:n]) // never fails
	v.left -= int64(n)
	atEnd := v.left <= 0 || err == io.EOF
	if atEnd && !bytes.Equal(v.crc.Sum(nil), v.meta.CRC) {
		v.snapshots.recordVerified("")
		return 0, dfs.Errorf(dfs.Corrupt, "CRC mismatch in %s", v.file.Name())
	}
	if err != nil && err != io.EOF {
		v.snapshots.recordVerified("")
	}
	return n, err
}

// progress discards what is written to it, and calls the function, if there is one.
type progress func()

// Write is part of io.Writer.
func (f progress) Write(p []byte) (int, error) {
	if f != nil {
		f()
	}
	return len(p), nil
}
