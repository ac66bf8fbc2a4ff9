package datanode

import (
	"context"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func ordered(term uint64, list ...protocol.Command) responder {
	return replies(protocol.HeartbeatReply{ClusterID: clusterA, Term: term, Commands: list})
}

func verifyCommands(ids ...dfs.ChunkID) (list []protocol.Command) {
	for _, id := range ids {
		list = append(list, protocol.Command{Kind: protocol.CommandVerify, Chunk: id})
	}
	return list
}

func TestTermIsNotedBeforeItsOrders(t *testing.T) {
	var writes int
	var fault error
	hook := func(op disk.Op, path string) error {
		if op != disk.OpRename || filepath.Base(path) != "identity.json" {
			return nil
		}
		writes++
		return fault
	}
	dir := t.TempDir()
	st := openAt(t, hook, dir)
	h, s := heartbeaterOn(t, st)
	beat := func(term uint64, wantWrites, wantQueued int, ids ...dfs.ChunkID) {
		t.Helper()
		writes = 0
		s.response = ordered(term, verifyCommands(ids...)...)
		h.beat(t.Context())
		if writes != wantWrites || len(s.taken) != wantQueued {
			t.Errorf("term %d: %d writes, %d orders in the queue; want %d, %d", term, writes, len(s.taken), wantWrites, wantQueued)
		}
	}
	beat(3, 2, 0) // the cluster's ID, too
	beat(3, 0, 1, 1)
	beat(3, 0, 2, 2)
	beat(2, 0, 2, 3)
	fault = syscall.ENOSPC
	beat(4, 1, 2, 3) // a term that could not be noted gives no commands
	beat(4, 1, 2, 3)
	if h.failures > 0 || h.standing.check() != nil {
		t.Error("the heartbeats count as failed")
	}
	beat(3, 0, 2, 3) // and yet has replaced the one before
	fault = nil
	beat(4, 1, 3, 3)
	beat(4, 0, 4, 4)
	beat(9, 1, 4)

	if err := st.Close(); err != nil {
		t.Fatal(err)
	}
	h, s = heartbeaterOn(t, openAt(t, hook, dir))
	beat(8, 0, 0, 1)
	if h.failures != 1 || dfs.CodeOf(h.standing.check()) != dfs.Unavailable {
		t.Error("an answer of an earlier term is believed after a restart")
	}
	beat(9, 0, 1, 1)
	beat(10, 1, 2, 2)
}

func TestADoubtedLeaderOnlyAddsReplicas(t *testing.T) {
	h, s, _ := newTestHeartbeater(t)
	for doubted, want := range map[bool]int{true: 1, false: 5} {
		s.taken, h.doubtsLeader = nil, func() bool { return doubted }
		s.response = ordered(1, protocol.Command{Kind: protocol.CommandVerify}, protocol.Command{Kind: protocol.CommandCopy},
			protocol.Command{Kind: protocol.CommandTrim}, protocol.Command{Kind: protocol.CommandDelete}, protocol.Command{Kind: protocol.CommandTrimShards})
		if h.beat(t.Context()); len(s.taken) != want {
			t.Errorf("doubted %t: %v are taken, want %d", doubted, s.taken, want)
		}
	}
}

// Heartbeats tell which response has arrived, and repeat results until one is acknowledged.
func TestHeartbeatsReportOnCommands(t *testing.T) {
	h, s, _ := newTestHeartbeater(t)
	h.standing.accept()
	h.doubtsLeader = func() bool { return true }
	beat := func(response responder, received uint64, results int) {
		t.Helper()
		s.response = response
		h.beat(t.Context())
		if said := s.last().Commands; said.Received != received || len(said.Results) != results {
			t.Errorf("the heartbeat says %+v; want %d received and %d results", said, received, results)
		}
	}
	beat(ordered(1, protocol.Command{ID: 7, Kind: protocol.CommandCopy}, protocol.Command{ID: 8, Kind: protocol.CommandTrim}), 0, 0)
	beat(lost, 8, 1)
	beat(ordered(1), 8, 1)
	beat(ordered(1), 8, 0)
}

// TestGenerationsCountBeforeTerms: a leader of a new history of the cluster is
// believed whatever its term is, one of the history that it has replaced never
// again, and heartbeats tell whom the node believes.
func TestGenerationsCountBeforeTerms(t *testing.T) {
	dir := t.TempDir()
	st := openAt(t, nil, dir)
	h, s := heartbeaterOn(t, st)
	beat := func(generation, term uint64, believed bool, queued int, ids ...dfs.ChunkID) {
		t.Helper()
		s.response = replies(protocol.HeartbeatReply{ClusterID: clusterA, Generation: generation, Term: term, Commands: verifyCommands(ids...)})
		h.beat(t.Context())
		if (h.failures == 0) != believed || len(s.taken) != queued {
			t.Errorf("generation %d, term %d: %d failures, %d orders in the queue", generation, term, h.failures, len(s.taken))
		}
		if identity := st.Identity(); believed && (identity.Generation != generation || identity.Term != term) {
			t.Errorf("generation %d, term %d: %+v is noted", generation, term, identity)
		}
		h.failures = 0
	}
	beat(0, 9, true, 1, 1)
	s.taken = nil
	beat(5, 2, true, 1, 2)
	if said := s.last(); said.Generation != 0 || said.Term != 9 {
		t.Errorf("the heartbeat says generation %d, term %d", said.Generation, said.Term)
	}
	beat(0, 10, false, 1, 3)
	beat(4, 99, false, 1, 3)
	beat(5, 1, false, 1, 3)
	if said := s.last(); said.Generation != 5 || said.Term != 2 {
		t.Errorf("the heartbeat says generation %d, term %d", said.Generation, said.Term)
	}
	if era := s.taken[0].era; era != (chunkstore.Era{Generation: 5, Term: 2}) {
		t.Errorf("the order is said to be of %s", era)
	}
	if err := st.Close(); err != nil {
		t.Fatal(err)
	}
	st = openAt(t, nil, dir)
	h, s = heartbeaterOn(t, st)
	beat(4, 99, false, 0, 1)
	beat(5, 2, true, 1, 1)
}

// Urgent news go at once, but together; and not to those who do not listen.
func TestUrgentHeartbeats(t *testing.T) {
	rejection := fails(dfs.Conflict, "dn1 is alive elsewhere")
	for name, c := range map[string]struct {
		response responder
		news     []time.Duration
		want     []time.Duration // when heartbeats are sent
	}{
		"none":          {yes, nil, []time.Duration{0, 2 * time.Second, 4 * time.Second}},
		"together":      {yes, []time.Duration{10 * time.Millisecond, 20 * time.Millisecond, 199 * time.Millisecond}, []time.Duration{0, urgentInterval, urgentInterval + 2*time.Second, urgentInterval + 4*time.Second}},
		"later":         {yes, []time.Duration{time.Second}, []time.Duration{0, time.Second, 3 * time.Second}},
		"not answered":  {lost, []time.Duration{10 * time.Millisecond}, []time.Duration{0, urgentInterval, urgentInterval + 2*time.Second, urgentInterval + 4*time.Second}},
		"while refused": {rejection, []time.Duration{10 * time.Millisecond}, []time.Duration{0}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, s, st := newTestHeartbeater(t)
				h.standing.accept()
				began := time.Now()
				var sent []time.Duration
				s.response = func(n int, r protocol.HeartbeatRequest) (protocol.HeartbeatReply, error) {
					sent = append(sent, time.Since(began))
					return c.response(n, r)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 4900*time.Millisecond)
				defer cancel()
				for _, at := range c.news {
					time.AfterFunc(at, st.Hurry)
				}
				h.run(ctx)
				if !slices.Equal(sent, c.want) {
					t.Errorf("sent at %v; want %v", sent, c.want)
				}
			})
		})
	}
}
