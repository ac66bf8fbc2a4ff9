package metadir

import (
	"bufio"
	"bytes"
	"io"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// headBytes is how many leading bytes are enough to tell one snapshot from another. They cover the header of
// files.json, which names the cluster, its generation and the log index.
const headBytes = 4096

// received is the state of a leader's snapshot, from its verification until Raft has stored the
// snapshot and restores it. Raft may drop the snapshot instead. The state is then forgotten with the
// next snapshot or log entry.
type received struct {
	state *fsm.State
	head  []byte // the first headBytes of the snapshot
	sum   uint32 // the checksum of the whole snapshot
}

// Verify tells whether a snapshot of another NameNode can be restored, and is of that cluster ("" for any).
// It changes nothing, but keeps the state so that Restore need not parse it again. It calls progress
// while it validates, and may run beside the other methods.
func (s *StateMachine) Verify(r io.Reader, cluster dfs.ClusterID, progress func()) error {
	s.received.Store(nil)
	sum := dfs.NewHash()
	stream := bufio.NewReaderSize(io.TeeReader(r, sum), headBytes)
	head, _ := stream.Peek(headBytes) // a short snapshot is no error here; the parser reports a truncated one
	head = bytes.Clone(head)
	state, err := fsm.ReadSnapshotWithProgress(stream, progress)
	if err != nil {
		return err
	}
	if cluster != "" && state.ClusterID() != cluster {
		return dfs.Errorf(dfs.WrongCluster, "it is of cluster %q, this NameNode of %s", state.ClusterID(), cluster)
	}
	if _, err := io.Copy(io.Discard, stream); err != nil { // so that sum covers what the parser has left unread
		return err
	}
	s.received.Store(&received{state: state, head: head, sum: sum.Sum32()})
	return nil
}

// read returns the state of a stored snapshot. If that is the snapshot which Verify has read last, read only
// compares the checksum, and reuses the state from Verify. It parses any other snapshot.
func (s *StateMachine) read(r io.Reader) (*fsm.State, error) {
	verified := s.received.Swap(nil)
	stream := bufio.NewReaderSize(r, headBytes)
	head, _ := stream.Peek(headBytes) // the error is ignored as in Verify
	if verified == nil || !bytes.Equal(head, verified.head) {
		return fsm.ReadSnapshotWithProgress(stream, s.Steps.Moved)
	}
	sum := dfs.NewHash()
	if _, err := io.Copy(sum, stream); err != nil {
		return nil, err
	}
	if sum.Sum32() != verified.sum {
		return nil, dfs.Errorf(dfs.Corrupt, "the stored snapshot differs from the one that was received")
	}
	return verified.state, nil
}
