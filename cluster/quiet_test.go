package cluster

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func TestRepeatedLinesOfRaft(t *testing.T) {
	out := &lockedBuffer{}
	logger := quiet(hclog.New(&hclog.LoggerOptions{Output: out}), new(atomic.Bool))
	for i := range 10 {
		logger.Error("failed to heartbeat to", "peer", "a", "attempt", i)
		logger.Warn("failed to contact", "server-id", "b", "time", i)
	}
	logger.Error("failed to heartbeat to", "peer", "c")
	logger.Info("new")
	for i := range 2 * maxRememberedLogs {
		logger.Warn("many", "peer", i)
	}
	for text, want := range map[string]int{"peer=a": 1, "server-id=b": 1, "peer=c": 1, "new": 1, "many": 2 * maxRememberedLogs} {
		if got := strings.Count(out.String(), text); got != want {
			t.Errorf("%q was logged %d times instead of %d", text, got, want)
		}
	}
}

// TestWhatIsAnErrorOfRaft: that another node does not answer is no error of this
// one, and nothing is one of a node that is being closed.
func TestWhatIsAnErrorOfRaft(t *testing.T) {
	out := &lockedBuffer{}
	closing := new(atomic.Bool)
	logger := quiet(hclog.New(&hclog.LoggerOptions{Output: out}), closing)
	logger.Error("failed to heartbeat to", "peer", "a")
	logger.Error("failed to make requestVote RPC", "target", "a")
	logger.Error("failed to get log", "index", 1, "error", raft.ErrLogNotFound) // as after a restore
	if text := out.String(); strings.Count(text, "[WARN]") != 2 || strings.Contains(text, "[ERROR]") {
		t.Errorf("what others do: %q", text)
	}
	logger.Error("failed to persist vote", "error", "it burns")
	if text := out.String(); strings.Count(text, "[ERROR]") != 1 {
		t.Errorf("what happens here: %q", text)
	}
	before := out.String()
	closing.Store(true)
	logger.Error("failed to get log", "error", "closed")
	logger.Warn("failed to contact", "server-id", "b")
	if text := strings.TrimPrefix(out.String(), before); text != "" {
		t.Errorf("of a node that is being closed: %q", text)
	}
}
