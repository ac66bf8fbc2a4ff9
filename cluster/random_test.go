package cluster

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

var (
	firstSeed = flag.Uint64("seed", 1, "first seed of TestRandomHistories")
	seedCount = flag.Uint64("seeds", 10, "how many seeds TestRandomHistories runs")
)

const (
	faultsPerHistory = 30
	// recoveryBound allows for election timeouts that have backed off during the faults.
	recoveryBound = 25 * time.Second
)

// TestRandomHistories checks safety during random faults, and liveness after them. A seed
// repeats the faults but not the scheduling: run one that has failed with -count.
func TestRandomHistories(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				h := newHistory(t, seed)
				h.runFaults()
				h.checkRecovery()
			})
		})
	}
}

// history is one run. Only the test's goroutine starts and stops nodes, and uses random.
type history struct {
	t      *testing.T
	random *rand.Rand
	began  time.Time
	nodes  []*node
	calls  sync.WaitGroup // clients and operators

	mu      sync.Mutex
	events  []string
	running map[dfs.NodeID]process
	leaders map[uint64]dfs.NodeID // by term
	log     []string              // the longest that any member has applied
	acked   map[string]int        // the position of each acknowledged entry, from 1
	newest  int                   // the highest of them
	refused []string              // entries that must never take effect
}

// process is one start of a node.
type process struct {
	*Group
	machine *journal
}

func newHistory(t *testing.T, seed uint64) *history {
	h := &history{
		t: t, random: rand.New(rand.NewPCG(seed, 0)), began: time.Now(),
		running: make(map[dfs.NodeID]process), leaders: make(map[uint64]dfs.NodeID), acked: make(map[string]int),
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("history of -seed %d:\n%s", seed, strings.Join(h.events, "\n"))
		}
	})
	for _, n := range newPeers(t, []int{3, 3, 5}[h.random.IntN(3)]) {
		h.add(n)
	}
	awaitCluster(t, h.nodes...)
	return h
}

func (h *history) record(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, fmt.Sprintf("%s %8.3fs ", time.Now().Format("15:04:05.000"), time.Since(h.began).Seconds())+fmt.Sprintf(format, args...))
}

func (h *history) add(n *node) {
	n.cfg.SnapshotThreshold, n.cfg.TrailingLogs = 16, 16
	n.cfg.Lead = func(ctx context.Context, g *Group) error {
		h.recordLeader(g.cfg.ID, g.LeaderTerm())
		_, err := g.Apply(ctx, []byte("cluster "+clusterA))
		return err
	}
	h.nodes = append(h.nodes, n)
	h.start(n)
}

func (h *history) recordLeader(id dfs.NodeID, term uint64) {
	h.record("%s leads in term %d", id, term)
	h.mu.Lock()
	defer h.mu.Unlock()
	if other, known := h.leaders[term]; known && other != id && term != 0 {
		h.t.Errorf("%s and %s lead in term %d", other, id, term)
	}
	h.leaders[term] = id
}

func (h *history) start(n *node) {
	if n.Group != nil {
		return
	}
	h.record("start %s", n.host)
	n.startAgain()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.running[n.cfg.ID] = process{n.Group, n.machine}
}

func (h *history) stop(n *node, how string, stop func()) {
	if n.Group == nil {
		return
	}
	h.record("%s %s", how, n.host)
	stop()
	if len(n.fatal) > 0 {
		h.checkExit(n)
	}
	h.checkAgreement()
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.running, n.cfg.ID)
}

// checkExit allows the one exit that these faults can cause: see TestSnapshotWhereAContradictingLogEnds.
func (h *history) checkExit(n *node) {
	err := <-n.fatal
	h.record("%s has exited: %v", n.host, err)
	if !strings.Contains(err.Error(), "ended just where the snapshot does") {
		h.t.Errorf("%s has exited: %v", n.host, err)
	}
}

// restartExited does what a service manager does.
func (h *history) restartExited() {
	for _, n := range h.nodes {
		if len(n.fatal) > 0 {
			h.stop(n, "restart", n.stop)
			h.start(n)
		}
	}
}

func (h *history) processes() []process {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Values(h.running))
}

func (h *history) runFaults() {
	ctx, cancel := context.WithCancel(h.t.Context())
	defer h.calls.Wait()
	defer cancel()
	for client := range 2 {
		h.calls.Go(func() {
			for i := 0; dfs.Sleep(ctx, 200*time.Millisecond) == nil; i++ {
				h.write(fmt.Sprint(client, "-", i))
				h.read()
			}
		})
	}
	for range faultsPerHistory {
		h.fault()
		time.Sleep(time.Duration(h.random.ExpFloat64() * float64(700*time.Millisecond)))
		h.restartExited()
		h.checkAgreement()
	}
}

func (h *history) fault() {
	links := memnet.For(h.t)
	n, other := h.nodes[h.random.IntN(len(h.nodes))], h.nodes[h.random.IntN(len(h.nodes))]
	delay := time.Duration(h.random.IntN(300)) * time.Millisecond
	switch h.random.IntN(16) {
	case 0:
		h.record("cut %s from %s", n.host, other.host)
		links.Cut(n.host, other.host)
	case 1:
		h.record("cut %s from all", n.host)
		links.Cut(n.host, memnet.Any)
	case 2:
		h.record("cut what %s sends to %s", n.host, other.host)
		links.CutOneWay(n.host, other.host)
	case 3:
		h.record("delay %s to %s by %s, and reset its connections", n.host, other.host, delay/4)
		links.Delay(n.host, other.host, delay/4)
		links.Reset(n.host)
	case 4, 5, 6:
		h.heal()
	case 7:
		h.stop(n, "crash", n.crash)
	case 8:
		h.stop(n, "stop", n.stop)
	case 9:
		h.record("fsyncs of %s take %s", n.host, delay)
		n.onSync(func(committedEarly func() bool) {
			time.Sleep(delay)
			if committedEarly() {
				h.t.Errorf("%s has committed an entry before the leader's fsync", n.host)
			}
		})
	case 10, 11, 12:
		id := n.cfg.ID
		h.askLeader("transfer to "+n.host, func(ctx context.Context, g *Group) error { return g.Transfer(ctx, id) })
	case 13:
		id := n.cfg.ID
		h.askLeader("remove "+n.host, func(ctx context.Context, g *Group) error { return g.Remove(ctx, id) })
	case 14:
		joiner := newNode(h.t, dfs.NodeID(fmt.Sprint("nn", len(h.nodes)+1)))
		joiner.cfg.Join = true
		h.add(joiner)
		id, addr := joiner.cfg.ID, joiner.cfg.RaftAddr
		h.askLeader("join "+joiner.host, func(ctx context.Context, g *Group) error { return g.Join(ctx, id, addr) })
	case 15:
		h.askLeader("snapshot", func(ctx context.Context, g *Group) error { _, err := g.Snapshot(ctx); return err })
	}
}

func (h *history) heal() {
	h.record("heal")
	memnet.For(h.t).Heal()
	for _, n := range h.nodes {
		h.start(n)
	}
}

// askLeader makes an operator's call in the background, to each process that believes it leads.
func (h *history) askLeader(what string, call func(context.Context, *Group) error) {
	for _, p := range h.processes() {
		if !p.IsLeader() {
			continue
		}
		h.record("ask %s: %s", p.cfg.ID, what)
		h.calls.Go(func() {
			ctx, cancel := context.WithTimeout(h.t.Context(), 5*time.Second)
			defer cancel()
			h.record("%s: %s: %v", p.cfg.ID, what, call(ctx, p.Group))
		})
	}
}

// write offers an entry to each process, and tells whether one has acknowledged it.
func (h *history) write(name string) (acked bool) {
	for _, p := range h.processes() {
		entry := name + "@" + string(p.cfg.ID)
		ctx, cancel := context.WithTimeout(h.t.Context(), 2*time.Second)
		position, err := p.Apply(ctx, []byte(entry))
		cancel()
		h.mu.Lock()
		switch {
		case err == nil:
			h.acked[entry], h.newest, acked = position.(int), max(h.newest, position.(int)), true
		case dfs.CodeOf(err) != dfs.UnknownOutcome:
			h.refused = append(h.refused, entry)
		}
		h.mu.Unlock()
	}
	return acked
}

// read checks that whoever allows a read holds all that was acknowledged before.
func (h *history) read() {
	for _, p := range h.processes() {
		h.mu.Lock()
		want := h.newest
		h.mu.Unlock()
		ctx, cancel := context.WithTimeout(h.t.Context(), 2*time.Second)
		err := p.ReadIndex(ctx)
		cancel()
		if got := len(p.machine.entries()); err == nil && got < want {
			h.t.Errorf("%s allows a read with %d of %d acknowledged entries", p.cfg.ID, got, want)
		}
	}
}

// checkAgreement checks that all that was ever applied is a prefix of one log.
func (h *history) checkAgreement() {
	for _, p := range h.processes() {
		entries := p.machine.entries()
		shared := min(len(entries), len(h.log))
		if !slices.Equal(entries[:shared], h.log[:shared]) {
			h.t.Fatalf("%s has applied\n%q\nand another\n%q", p.cfg.ID, entries, h.log)
		}
		h.log = append(h.log, entries[shared:]...)
	}
}

// within waits for a condition of liveness.
func (h *history) within(bound time.Duration, what string, holds func() bool) {
	h.t.Helper()
	began := time.Now()
	virtual.Eventually(h.t, what, func() bool {
		h.restartExited()
		return holds()
	})
	if took := time.Since(began); took > bound {
		h.t.Fatalf("it took %s until %s", took, what)
	}
}

func (h *history) checkRecovery() {
	for _, n := range h.nodes {
		n.disk.Store(nil)
	}
	h.heal()
	attempts := 0
	writes := func() bool {
		attempts++
		return h.write(fmt.Sprint("end-", attempts))
	}
	h.within(recoveryBound, "a write succeeds", writes)
	time.Sleep(2 * time.Second) // for what the cuts have held back
	for _, n := range h.nodes {
		if _, member := memberOf(h.t, leaderOf(h.t, h.nodes...), n.cfg.ID); !member {
			continue
		}
		h.within(recoveryBound, n.host+" has caught up", func() bool { return len(n.machine.entries()) >= h.newest })
		h.within(recoveryBound, n.host+" leads", func() bool {
			h.record("transfer to %s: %v", n.host, leaderOf(h.t, h.nodes...).Transfer(testContext(h.t), n.cfg.ID))
			return leaderOf(h.t, h.nodes...) == n
		})
		h.within(time.Second, "a write succeeds under "+n.host, writes)
	}
	h.checkAgreement()
	for entry, position := range h.acked {
		if position > len(h.log) || h.log[position-1] != entry {
			h.t.Errorf("the acknowledged entry %s is not at position %d", entry, position)
		}
	}
	for _, entry := range h.refused {
		if slices.Contains(h.log, entry) {
			h.t.Errorf("the refused entry %s has taken effect", entry)
		}
	}
}
