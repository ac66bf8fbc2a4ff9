package cluster

import (
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// stateMachine stands between raft and Config.FSM. It learns the index of each
// committed configuration, which raft does not tell its users otherwise
// (GetConfiguration().Index() is always 0 in v1.7.3), measures the growth of the log,
// and tells the log when a snapshot has taken its place.
type stateMachine struct {
	inner  raft.FSM
	log    *raftdir.Log
	report func(error) // takes this node out of the group after a fatal error

	loading    func(read, size int64) error // Config.Loading during Open, then nil
	verifyTime atomic.Int64                 // nanoseconds that the last snapshot received from a leader took to verify

	configIndex atomic.Uint64 // of the last configuration committed
	lastCommand atomic.Uint64 // the index of the last command that was applied
	restored    atomic.Uint64 // the index of the last snapshot that was restored
	growth      logGrowth     // since the last snapshot; decides when the next is due
	configured  chan struct{} // has a token after a configuration was committed
}

// applied returns how far the state machine has really come. Raft counts an entry as applied as
// soon as it is queued.
func (m *stateMachine) applied() uint64 { return max(m.lastCommand.Load(), m.restored.Load()) }

// Apply is part of raft.FSM; raft calls ApplyBatch instead.
func (m *stateMachine) Apply(entry *raft.Log) any {
	return m.ApplyBatch([]*raft.Log{entry})[0]
}

// ApplyBatch is part of raft.BatchingFSM. Only commands are passed on.
func (m *stateMachine) ApplyBatch(entries []*raft.Log) []any {
	began := time.Now()
	responses := make([]any, len(entries))
	commands := make([]*raft.Log, 0, len(entries))
	positions := make([]int, 0, len(entries)) // the index in entries of each command
	var bytes int64
	for i, entry := range entries {
		bytes += raftdir.EntrySize(entry)
		switch entry.Type {
		case raft.LogConfiguration:
			m.configIndex.Store(entry.Index)
			select {
			case m.configured <- struct{}{}:
			default: // the last one was not taken yet
			}
		case raft.LogCommand:
			commands = append(commands, entry)
			positions = append(positions, i)
		}
	}
	for i, response := range m.applyCommands(commands) {
		responses[positions[i]] = response
	}
	if len(commands) > 0 {
		m.lastCommand.Store(commands[len(commands)-1].Index)
	}
	m.growth.add(bytes, time.Since(began))
	m.checkHalted()
	return responses
}

// halting is a state machine that may meet an entry which it cannot carry out,
// and carries out none from then on.
type halting interface {
	Halted() error
}

// checkHalted takes this node out of the group when its state machine has
// halted. Raft would count the entries as applied, and reads would be answered
// from a state that lacks them.
func (m *stateMachine) checkHalted() {
	if inner, ok := m.inner.(halting); ok {
		if err := inner.Halted(); err != nil {
			m.report(err)
		}
	}
}

func (m *stateMachine) applyCommands(commands []*raft.Log) []any {
	if batching, ok := m.inner.(raft.BatchingFSM); ok && len(commands) > 0 {
		return batching.ApplyBatch(commands)
	}
	responses := make([]any, len(commands))
	for i, command := range commands {
		responses[i] = m.inner.Apply(command)
	}
	return responses
}

// Snapshot is part of raft.FSM.
func (m *stateMachine) Snapshot() (raft.FSMSnapshot, error) {
	snapshot, err := m.inner.Snapshot()
	if err != nil {
		return nil, err
	}
	return measuredSnapshot{snapshot, m.growth.begin()}, nil // once stored, it resets the growth
}

// Restore is part of raft.FSM. A node that could not restore what its leader
// sent must not go on: it holds neither the old nor the new state for certain.
func (m *stateMachine) Restore(r io.ReadCloser) error {
	err := m.restore(r)
	if err != nil {
		m.report(dfs.Errorf(dfs.Corrupt, "cannot restore a snapshot: %w", err))
	}
	return err
}

func (m *stateMachine) restore(r io.ReadCloser) error {
	meta, err := raftdir.MetaOf(r)
	if err != nil {
		return err
	}
	began := time.Now()
	if m.loading != nil {
		r = &loadReader{ReadCloser: r, size: meta.Size, progress: m.loading}
	}
	if err := m.inner.Restore(r); err != nil {
		return err
	}
	if err := m.log.ReplaceBy(meta); err != nil {
		return err
	}
	m.configIndex.Store(meta.ConfigurationIndex)
	m.restored.Store(meta.Index)
	// Verifying a leader's snapshot is part of loading it: the FSM may keep the state that it decoded then.
	loadTime := time.Since(began) + time.Duration(m.verifyTime.Swap(0))
	m.growth.loaded(meta.Size, loadTime)
	return nil
}

// loadReader reports after each read how much of a snapshot was read. An error of progress aborts the reading.
type loadReader struct {
	io.ReadCloser
	read, size int64
	progress   func(read, size int64) error
}

// Read is part of io.Reader.
func (r *loadReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	r.read += int64(n)
	if abort := r.progress(r.read, r.size); abort != nil {
		return 0, abort
	}
	return n, err
}
