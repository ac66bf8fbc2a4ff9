package namenode

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/namenode/metadir"
)

// SetSpace changes who says whether there is room for more log.
func (c *Config) SetSpace(checkSpace func() error) { c.checkSpace = checkSpace }

// RaiseLevel raises the level of the state as far as it goes.
func (n *NameNode) RaiseLevel(ctx context.Context) error {
	_, err := n.member.State.Propose(ctx, &fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: fsm.FirstVersionOf(fsm.MaxLevel)}, fsm.RequestInfo{})
	return err
}

// Forgotten returns how many DataNodes are forgotten and not swept yet.
func (n *NameNode) Forgotten() (count int) {
	n.machine.Read(func(s *fsm.State) { count = len(s.Forgotten()) })
	return count
}

// NumberOf returns the number of a DataNode, 0 when there is none.
func (n *NameNode) NumberOf(id dfs.NodeID) (num fsm.NodeNum) {
	n.machine.Read(func(s *fsm.State) {
		if node, known := s.Node(id); known {
			num = node.Num
		}
	})
	return num
}

// SetFoundingTime changes for how long a new group may be raised to the highest
// level at once.
func (c *Config) SetFoundingTime(long time.Duration) { c.foundingTime = long }

// SetMaxLevel has the NameNode pass for one that supports no higher level.
func (c *Config) SetMaxLevel(level uint64) { c.maxLevel = level }

// Outgrow puts a command into the log that only a later version can read. A Proposer
// would refuse it.
func (n *NameNode) Outgrow() error {
	raise := fsm.Encode(&fsm.RaiseLevel{Level: fsm.MaxLevel + 1, Needs: "99.9"}, "", n.config.Now())
	_, err := n.group.Apply(n.ctx, fsm.EncodeGroup([][]byte{raise}))
	return err
}

// SetCarry wraps what dials others.
func (c *Config) SetCarry(carry func(http.RoundTripper) http.RoundTripper) { c.carry = carry }

// Contradictions is how -peers differs from what the group knows.
func (n *NameNode) Contradictions() []string { return n.contradictions() }

// FillMemory has the state remember so many other requests that all earlier ones
// are forgotten. Nothing goes through the log.
func (n *NameNode) FillMemory() error {
	var oldest uint64
	for whole := true; whole || oldest < n.member.AppliedIndex(); {
		var index uint64
		n.machine.Read(func(s *fsm.State) { index = s.AppliedIndex() })
		group := make([][]byte, 64)
		for i := range group {
			group[i] = fsm.Encode(&fsm.Mkdir{Path: dfs.Root, Parents: true}, dfs.NewRequestID(), n.config.Now())
		}
		if _, err := n.machine.ApplyGroup(index, fsm.EncodeGroup(group)); err != nil {
			return err
		}
		n.machine.Read(func(s *fsm.State) { oldest, whole = s.Memory() })
	}
	return nil
}

// ServeBackups fills the queue of those who want a backup, until the returned
// function is called.
func (n *NameNode) ServeBackups() (end func()) {
	n.backups.serving <- struct{}{}
	return func() { <-n.backups.serving }
}

// CallersForBackups returns how many callers want a backup.
func (n *NameNode) CallersForBackups() int { return len(n.backups.waiting) }

// HasFailed tells whether the process must end.
func (n *NameNode) HasFailed() bool { return n.member.HasFailed() }

// Incarnation says which process the NameNode is.
func (n *NameNode) Incarnation() cluster.Incarnation { return n.member.Incarnation }

// Seat says which process the state takes for a member.
func (n *NameNode) Seat(id dfs.NodeID) cluster.Incarnation {
	known, _ := n.knownMember(id)
	return known.Incarnation
}

// Instance says which meta-dir the state knows of a member.
func (n *NameNode) Instance(id dfs.NodeID) string {
	known, _ := n.knownMember(id)
	return known.Instance
}

// stallable is a state machine whose Apply hangs while somebody holds the lock.
type stallable struct {
	*metadir.StateMachine
	stall *iolock.Mutex
}

func (s stallable) ApplyBatch(logs []*raft.Log) []any {
	s.Steps.Begin()
	s.stall.RLock()
	s.Steps.End()
	defer s.stall.RUnlock()
	return s.StateMachine.ApplyBatch(logs)
}

// StallWith keeps entries from being applied while the lock is held.
func (c *Config) StallWith(stall *iolock.Mutex) {
	c.wrapFSM = func(s *metadir.StateMachine) raft.FSM { return stallable{s, stall} }
}

// slowlyRestored is a state machine that takes its time for each piece of a snapshot.
type slowlyRestored struct {
	*metadir.StateMachine
	each time.Duration
}

func (s slowlyRestored) Restore(r io.ReadCloser) error {
	return s.StateMachine.Restore(slowReader{r, s.each})
}

type slowReader struct {
	io.ReadCloser
	each time.Duration
}

func (r slowReader) Read(p []byte) (int, error) {
	time.Sleep(r.each)
	return r.ReadCloser.Read(p[:min(len(p), 4096)])
}

// SlowRestore has each 4 KiB of a snapshot take that long to load.
func (c *Config) SlowRestore(each time.Duration) {
	c.wrapFSM = func(s *metadir.StateMachine) raft.FSM { return slowlyRestored{s, each} }
}
