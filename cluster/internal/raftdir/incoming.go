package raftdir

import (
	"bufio"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
)

// incomingPattern names the files into which snapshots are received, in the
// directory of the log.
const incomingPattern = "incoming-*.tmp"

const (
	spaceEvery   = 16 << 20 // bytes of a snapshot, after which the free space is checked again
	verifyBuffer = 64 << 10 // bytes
)

// Incoming receives snapshots from leaders, each into a file of its own, outside Raft's main loop. So a follower
// keeps replicating and voting during a transfer, even one that stalls. A snapshot is handed to raft, which
// copies it from the file, only after it was verified to hold a readable state. Raft retains two snapshots, and
// two unusable ones must not displace the good ones.
type Incoming struct {
	dir    string
	free   func(dir string) (int64, error) // bytes
	full   func() bool                     // whether the disk has no space for more log
	verify func(io.Reader) error           // whether a state can be read from it
	moved  func()                          // reports progress: a piece was received or verified

	reading  sync.Mutex // held by Verify: each verification takes as much memory as the state
	mu       sync.Mutex
	byMember map[dfs.NodeID]*Arrival // the transfer under way from each sender; guarded by mu
}

// Arrival is one snapshot that is being received. Call Receive, Verify and Read in that order, and always End.
type Arrival struct {
	in   *Incoming
	from dfs.NodeID
	term uint64    // in which the sender leads
	conn io.Closer // with the sender
	size int64     // bytes, all told
	left int64     // bytes that are still to come
	file *os.File  // the temporary file that takes the snapshot
}

// NewIncoming receives snapshots into dir.
func NewIncoming(dir string) *Incoming {
	return &Incoming{
		dir: dir, free: freeBytes, full: func() bool { return false }, verify: func(io.Reader) error { return nil },
		moved: func() {}, byMember: make(map[dfs.NodeID]*Arrival),
	}
}

// clear removes the unfinished snapshots of an earlier process: those that it was receiving, and
// those that raft was writing.
func (in *Incoming) clear() error {
	for _, pattern := range []string{incomingPattern, filepath.Join(snapshotsName, "*.tmp")} {
		// Unlike filepath.Glob, this does not interpret special characters in the directory's own path.
		left, err := fs.Glob(os.DirFS(in.dir), pattern)
		if err != nil {
			return err
		}
		for _, path := range left {
			if err := os.RemoveAll(filepath.Join(in.dir, path)); err != nil {
				return dfs.Errorf(dfs.Internal, "cannot remove the rest of a snapshot: %w", err)
			}
		}
	}
	return nil
}

// Begin starts to receive a snapshot of size bytes, which the member from sends over conn as the leader of term.
// Each member may send one at a time. An earlier transfer of that member is obsolete, so Begin closes its
// connection; but if that transfer has a later term, Begin refuses the new one.
func (in *Incoming) Begin(from dfs.NodeID, term uint64, size int64, conn io.Closer) (*Arrival, error) {
	a := &Arrival{in: in, from: from, term: term, conn: conn, size: size, left: size}
	if err := in.register(a); err != nil {
		return nil, err
	}
	var err error
	if a.file, err = os.CreateTemp(in.dir, incomingPattern); err != nil {
		in.unregister(a)
		return nil, err
	}
	return a, nil
}

// register records a as the one transfer of its sender, and aborts an earlier one. See Begin.
func (in *Incoming) register(a *Arrival) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	before := in.byMember[a.from] // the sender's earlier transfer; nil for none
	if before != nil && a.term < before.term {
		return dfs.Errorf(dfs.Conflict, "a snapshot of term %d of this member is being received", before.term)
	}
	if err := a.checkSpace(); err != nil {
		return err
	}
	if before != nil {
		before.conn.Close()
	}
	in.byMember[a.from] = a
	return nil
}

// unregister forgets a, unless a newer transfer of its sender has replaced it.
func (in *Incoming) unregister(a *Arrival) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.byMember[a.from] == a {
		delete(in.byMember, a.from)
	}
}

// checkSpace returns NoSpace unless the disk can take the bytes that are still to come and raft's copy of the
// whole snapshot, with spaceLeft bytes to spare.
func (a *Arrival) checkSpace() error {
	free, err := a.in.free(a.in.dir)
	if err != nil {
		return err
	}
	if a.in.full() || free < a.left+a.size+spaceLeft {
		return dfs.Errorf(dfs.NoSpace, "there is no space for a snapshot of %d bytes: free some space on the disk of the meta-dir", a.size)
	}
	return nil
}

// Receive copies the snapshot from r into the file. A NoSpace error should be passed on
// to the sender; any other error is a failure of the connection or the disk.
func (a *Arrival) Receive(r io.Reader) error {
	// Sync the file at intervals, because gigabytes of dirty pages would hold up the fsyncs of the log.
	file := durable.Steady(a.file, a.file.Sync)
	for a.left > 0 {
		n, err := io.CopyN(file, movingReader{r, a.in.moved}, min(a.left, spaceEvery))
		a.left -= n
		if isFull(err) {
			return dfs.Errorf(dfs.NoSpace, "there is no space for the snapshot: %w", err)
		}
		if err != nil {
			return err
		}
		if err := a.checkSpace(); err != nil {
			return err
		}
	}
	return nil
}

// Verify makes sure that a state can be read from the snapshot, and rewinds the file for Read.
func (a *Arrival) Verify() error {
	a.in.reading.Lock()
	defer a.in.reading.Unlock()
	if _, err := a.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if err := a.in.verify(bufio.NewReaderSize(movingReader{a.file, a.in.moved}, verifyBuffer)); err != nil {
		return err
	}
	_, err := a.file.Seek(0, io.SeekStart)
	return err
}

// Read is part of io.Reader. After Verify it reads the snapshot.
func (a *Arrival) Read(p []byte) (int, error) { return a.file.Read(p) }

// End removes the file, and unregisters the transfer. A file that cannot be removed goes at the next start.
func (a *Arrival) End() {
	a.file.Close() // an error does not matter, as the content is no longer needed
	os.Remove(a.file.Name())
	a.in.unregister(a)
}

// movingReader calls moved after each read that returns bytes, to report progress.
type movingReader struct {
	io.Reader
	moved func()
}

// Read is part of io.Reader.
func (r movingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if n > 0 {
		r.moved()
	}
	return n, err
}
