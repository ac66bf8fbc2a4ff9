package metadir

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/snapshot"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/watchdog"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
)

// StateMachine adapts fsm.Machine to Raft. A snapshot is first written into the meta-dir as plain JSON documents,
// and then copied into Raft's tar: a tar needs the sizes first, and operators want to read the documents with jq.
type StateMachine struct {
	Machine *fsm.Machine
	Dir     string
	Check   func() error                              // fails if Dir is no longer the directory that was opened
	OnState func(id dfs.ClusterID, generation uint64) // called when the cluster's ID is first seen, and after a Restore
	Saved   func()                                    // called after each snapshot that was written; may be nil
	Steps   *watchdog.Steps                           // lets the watchdog see whether the calls of Raft make progress
	cluster dfs.ClusterID                             // the ID that OnState was given; "" until then

	// received is the state that was decoded when a leader's snapshot was verified, for Restore to reuse.
	received atomic.Pointer[received] // nil for none
}

var _ raft.BatchingFSM = (*StateMachine)(nil)

// Apply carries out a log entry. It returns the result of each command of the entry, or an error if the entry as a
// whole was refused, or nil for an entry without commands.
func (s *StateMachine) Apply(l *raft.Log) any {
	if l.Type != raft.LogCommand {
		return nil
	}
	s.Steps.Begin()
	defer s.Steps.End()
	s.received.Store(nil) // free the state of a verified snapshot that Raft has not restored
	results, err := s.Machine.ApplyGroup(l.Index, l.Data)
	s.recordCluster()
	if err != nil {
		return err
	}
	return results
}

// ApplyBatch applies entries in order. Raft also passes barriers and configurations, which Apply skips.
func (s *StateMachine) ApplyBatch(logs []*raft.Log) []any {
	responses := make([]any, len(logs))
	for i, l := range logs {
		responses[i] = s.Apply(l)
	}
	return responses
}

// Halted returns why the machine has stopped applying entries, or nil if it has not.
func (s *StateMachine) Halted() error { return s.Machine.Halted() }

// recordCluster calls OnState once the state has a cluster ID.
func (s *StateMachine) recordCluster() {
	if s.cluster != "" {
		return
	}
	var generation uint64
	s.Machine.Read(func(state *fsm.State) { s.cluster, generation = state.ClusterID(), state.Generation() })
	if s.cluster != "" {
		s.OnState(s.cluster, generation)
	}
}

// Restore replaces the state by a snapshot's, or leaves it as it was.
func (s *StateMachine) Restore(r io.ReadCloser) error {
	s.Steps.Begin()
	defer s.Steps.End()
	state, err := s.read(countedReader{r, s.Steps})
	if err := errors.Join(err, r.Close()); err != nil {
		// Halt if a newer release has written the snapshot. Otherwise Raft would go on from an older snapshot.
		if fsm.Newer(err) {
			s.Machine.Refuse(err)
		}
		return err
	}
	s.Machine.Replace(state)
	s.cluster = "" // so that OnState is called again: the snapshot may be of a later generation
	s.recordCluster()
	return nil
}

// Snapshot takes an O(1) copy, which Persist writes while entries are applied. It fails for a halted machine,
// whose state lags behind the index that Raft would give the snapshot.
func (s *StateMachine) Snapshot() (raft.FSMSnapshot, error) {
	s.Steps.Begin()
	defer s.Steps.End()
	if err := s.Machine.Halted(); err != nil {
		return nil, err
	}
	return &frozenState{state: s.Machine.Freeze(), dir: s.Dir, check: s.Check, saved: s.Saved}, nil
}

// frozenState is the raft.FSMSnapshot of a copy of the state.
type frozenState struct {
	state *fsm.State
	dir   string
	check func() error // StateMachine.Check
	saved func()       // StateMachine.Saved
}

// Release has nothing to do: the copy is garbage collected.
func (f *frozenState) Release() {}

// Persist writes the snapshot to sink. Once that is durable, the same documents replace those in the meta-dir.
// After a failure it removes its temporary files, since the cause may be a full disk. If the meta-dir was
// replaced, it writes and removes nothing.
func (f *frozenState) Persist(sink raft.SnapshotSink) error {
	if err := f.check(); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := f.persist(sink); err != nil {
		return errors.Join(err, sink.Cancel(), f.discard())
	}
	if err := sink.Close(); err != nil {
		return errors.Join(err, f.discard())
	}
	if err := f.publish(); err != nil {
		return errors.Join(err, f.discard())
	}
	if f.saved != nil {
		f.saved()
	}
	return nil
}

// tempPath returns the path of the temporary file of a document.
func (f *frozenState) tempPath(name string) string { return filepath.Join(f.dir, name+".tmp") }

// persist writes each document to its temporary file, and then all of those to sink as a tar.
func (f *frozenState) persist(sink io.Writer) error {
	documents := f.state.Documents()
	for i := range documents {
		d := &documents[i]
		path := f.tempPath(d.Name)
		if err := durable.Write(path, d.Write); err != nil {
			return err
		}
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		// From here on the document is read from its file, whose size the tar needs.
		d.Size = info.Size()
		d.Write = func(w io.Writer) error { return copyFile(w, path) }
	}
	return snapshot.Write(sink, documents)
}

func copyFile(w io.Writer, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, file)
	return errors.Join(err, file.Close())
}

// discard removes the temporary files, if there are any.
func (f *frozenState) discard() (err error) {
	for _, document := range f.state.Documents() {
		err = errors.Join(err, durable.Remove(f.tempPath(document.Name)))
	}
	return err
}

// publish renames the temporary documents to their final names.
func (f *frozenState) publish() error {
	for _, document := range f.state.Documents() {
		if err := os.Rename(f.tempPath(document.Name), filepath.Join(f.dir, document.Name)); err != nil {
			return err
		}
	}
	return durable.SyncDir(f.dir)
}

// countedReader counts what is read as progress.
type countedReader struct {
	io.ReadCloser
	steps *watchdog.Steps
}

// Read is part of io.Reader.
func (r countedReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	r.steps.Moved()
	return n, err
}
