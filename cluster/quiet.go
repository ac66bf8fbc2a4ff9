package cluster

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	repeatLogEvery    = 10 * time.Second
	maxRememberedLogs = 256
)

// peerTrouble lists the messages that raft logs as errors although the fault is a peer's, not this node's. They are
// logged as warnings.
var peerTrouble = []string{
	"failed to accept connection",
	"failed to appendEntries to",
	"failed to decode incoming command",
	"failed to flush response",
	"failed to heartbeat to",
	"failed to make requestVote RPC",
	"failed to pipeline appendEntries",
	"failed to send snapshot to",
	"failed to start pipeline replication to",
	"peer has newer term, stopping replication",
}

// quiet returns a logger for raft, which writes a line for each of its several attempts a second to reach a peer
// that is down. The same warning or error about the same peer passes once in repeatLogEvery. Once closing is set,
// raft's complaints are caused by the shutdown, and are logged at the debug level.
func quiet(logger hclog.Logger, closing *atomic.Bool) hclog.Logger {
	return &quietLogger{Logger: logger, closing: closing, seen: &repeats{last: make(map[string]time.Time)}}
}

type quietLogger struct {
	hclog.Logger
	closing *atomic.Bool
	seen    *repeats
}

// Error is part of hclog.Logger.
func (q *quietLogger) Error(msg string, args ...any) {
	if slices.Contains(peerTrouble, msg) {
		q.Warn(msg, args...)
		return
	}
	// A missing entry is normal after the log was compacted. Only the first key and value, the index, are kept.
	if msg == "failed to get log" && slices.Contains(args, any(raft.ErrLogNotFound)) {
		q.pass(q.Logger.Info, "the log lacks an entry; a member that needs it gets a snapshot", args[:2])
		return
	}
	q.pass(q.Logger.Error, msg, args)
}

// With is part of hclog.Logger. Raft uses it for the lines about one snapshot.
func (q *quietLogger) With(args ...any) hclog.Logger { return quiet(q.Logger.With(args...), q.closing) }

// Warn is part of hclog.Logger.
func (q *quietLogger) Warn(msg string, args ...any) { q.pass(q.Logger.Warn, msg, args) }

// pass writes a line, unless it repeats a recent one. During the shutdown it logs it at the debug level.
func (q *quietLogger) pass(write func(string, ...any), msg string, args []any) {
	switch {
	case q.closing.Load():
		q.Logger.Debug(msg, args...)
	case q.seen.due(subject(msg, args)):
		write(msg, args...)
	}
}

// subject returns what makes two lines the same: the message, and the first key and value, which name the peer.
// The later arguments hold times and counters, which differ in every line.
func subject(msg string, args []any) string {
	return fmt.Sprint(msg, args[:min(len(args), 2)])
}

// repeats remembers when a line was last written.
type repeats struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// due tells whether line may be written again, and if so records that it is written now.
func (r *repeats) due(line string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if now.Sub(r.last[line]) < repeatLogEvery {
		return false
	}
	if len(r.last) >= maxRememberedLogs {
		clear(r.last)
	}
	r.last[line] = now
	return true
}
