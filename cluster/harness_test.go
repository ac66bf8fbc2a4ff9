package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/testhook"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// What lies in the directory of a member.
const (
	storeName     = "raft.db"
	journalName   = "raft.journal"
	snapshotsName = "snapshots"
	snapshotMeta  = "meta.json"
	snapshotState = "state.bin"
)

func TestMain(m *testing.M) { virtual.Main(m) }

var errRefusedByFSM = dfs.Errorf(dfs.Exists, "refused by the state machine")

// journal is a state machine that keeps every entry. "cluster ID" sets the
// cluster ID, "refuse" is refused.
type journal struct {
	mu    sync.Mutex
	state journalState
	fail  bool // refuse to restore

	applyTime *atomic.Int64 // the time.Duration of each entry; may be nil
}

type journalState struct {
	Cluster dfs.ClusterID
	Entries []string
}

func (j *journal) Apply(entry *raft.Log) any {
	if j.applyTime != nil {
		time.Sleep(time.Duration(j.applyTime.Load()))
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	text := string(entry.Data)
	if id, ok := strings.CutPrefix(text, "cluster "); ok {
		if j.state.Cluster == "" {
			j.state.Cluster = dfs.ClusterID(id)
		}
		return nil
	}
	if text == "refuse" {
		return errRefusedByFSM
	}
	j.state.Entries = append(j.state.Entries, text)
	return len(j.state.Entries)
}

func (j *journal) Snapshot() (raft.FSMSnapshot, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	data, err := json.Marshal(j.state)
	return journalSnapshot(data), err
}

func (j *journal) Restore(r io.ReadCloser) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.fail {
		return errors.New("not today")
	}
	var state journalState
	if err := json.NewDecoder(r).Decode(&state); err != nil {
		return err
	}
	j.state = state
	return nil
}

func (j *journal) entries() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.state.Entries)
}

func (j *journal) clusterID() dfs.ClusterID {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.state.Cluster
}

type journalSnapshot []byte

func (s journalSnapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		return err
	}
	return sink.Close()
}

func (s journalSnapshot) Release() {}

// node is one member under test.
type node struct {
	*Group
	t       *testing.T
	host    string
	cfg     Config
	machine *journal
	fatal   chan error
	disk    atomic.Pointer[testhook.LogSync] // runs before each fsync of the log

	applyTime atomic.Int64 // see journal
}

// newNode prepares a member with the shipped timeouts, not started yet. On the test's
// network its host has the name of its ID.
func newNode(t *testing.T, id dfs.NodeID) *node {
	t.Helper()
	n := &node{t: t, host: string(id), fatal: make(chan error, 1)}
	n.cfg = Config{
		ID: id, Instance: dfs.RandomHex(), Dir: filepath.Join(t.TempDir(), "raft"),
		RaftAddr: memnet.For(t).Addr(), Network: memnet.For(t).Host(n.host),
		Admit:  func(context.Context, dfs.ClusterID) error { return nil },
		Fatal:  func(err error) { n.fatal <- err },
		Logger: testLogger(t, n.host),
	}
	t.Cleanup(n.stop)
	return n
}

// testLogger shows its lines when the test has failed.
func testLogger(t *testing.T, name string) hclog.Logger {
	out := &lockedBuffer{}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of %s:\n%s", name, out)
		}
	})
	return hclog.New(&hclog.LoggerOptions{Name: name, Output: out, Level: hclog.Info})
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// open starts the member with an empty state machine.
func (n *node) open() error {
	n.machine = &journal{applyTime: &n.applyTime}
	n.cfg.FSM = n.machine
	n.cfg.ClusterID = n.machine.clusterID
	if n.cfg.Lead == nil {
		n.cfg.Lead = n.mintClusterID
	}
	g, err := Open(testhook.WithLogSync(context.Background(), n.beforeSync), n.cfg)
	n.cfg.Listener = nil // it is closed with the member
	if err != nil {
		return err
	}
	n.Group = g
	return nil
}

func (n *node) beforeSync(committedEarly func() bool) {
	if hook := n.disk.Load(); hook != nil {
		(*hook)(committedEarly)
	}
}

func (n *node) onSync(hook testhook.LogSync) { n.disk.Store(&hook) }

func (n *node) start() *node {
	n.t.Helper()
	if err := n.open(); err != nil {
		n.t.Fatalf("cannot start %s: %v", n.cfg.ID, err)
	}
	return n
}

func (n *node) mintClusterID(ctx context.Context, g *Group) error {
	if n.machine.clusterID() != "" {
		return nil
	}
	_, err := g.Apply(ctx, []byte("cluster "+dfs.NewClusterID()))
	return err
}

func (n *node) stop() {
	n.t.Helper()
	if n.Group == nil {
		return
	}
	if err := n.Close(testContext(n.t)); err != nil {
		n.t.Errorf("close %s: %v", n.cfg.ID, err)
	}
	n.Group = nil
}

// crash stops the member without a handover.
func (n *node) crash() {
	n.t.Helper()
	n.Abandon(errors.New("crashed"))
	<-n.fatal
	n.stop()
}

// wipe makes the member forget everything, like a new disk.
func (n *node) wipe() {
	n.cfg.Dir = filepath.Join(n.t.TempDir(), "raft")
	n.cfg.Instance = dfs.RandomHex()
}

// editStore changes the Raft store of a member that does not run.
func (n *node) editStore(edit func(*raftdir.Store) error) {
	n.t.Helper()
	store, err := raftdir.OpenStore(n.cfg.Dir, virtual.Timeout, func(err error) { n.t.Error(err) })
	if err != nil {
		n.t.Fatal(err)
	}
	if err := errors.Join(edit(store), store.Close()); err != nil {
		n.t.Fatal(err)
	}
}

// snapshotStates returns the state files of the member's count snapshots, the oldest first.
func (n *node) snapshotStates(count int) []string {
	n.t.Helper()
	states, err := filepath.Glob(filepath.Join(n.cfg.Dir, snapshotsName, "*", snapshotState))
	if err != nil || len(states) != count {
		n.t.Fatalf("snapshots %q, error %v; want %d", states, err, count)
	}
	slices.Sort(states)
	return states
}

// wantCorrupt checks that the member refuses its directory, says these words, and says what to do.
func (n *node) wantCorrupt(words ...string) {
	n.t.Helper()
	err := n.open()
	wantCode(n.t, err, dfs.Corrupt)
	for _, want := range append(words, raftdir.RejoinAdvice) {
		if !strings.Contains(err.Error(), want) {
			n.t.Errorf("the error does not say %q: %v", want, err)
		}
	}
}

// newPeers prepares members that know each other, not started yet.
func newPeers(t *testing.T, count int) []*node {
	t.Helper()
	var nodes []*node
	var peers []member.Peer
	for i := range count {
		n := newNode(t, dfs.NodeID(fmt.Sprintf("nn%d", i+1)))
		nodes = append(nodes, n)
		peers = append(peers, member.Peer{ID: n.cfg.ID, RaftAddr: n.cfg.RaftAddr, URL: fmt.Sprintf("http://127.0.0.1:%d", 1+i)})
	}
	for i, n := range nodes {
		// Not in the same order on all of them.
		n.cfg.Peers = append(slices.Clone(peers[i:]), peers[:i]...)
	}
	return nodes
}

// newGroup starts a group that has elected a leader and minted its
// cluster ID.
func newGroup(t *testing.T, count int, configure ...func(*Config)) []*node {
	t.Helper()
	nodes := newPeers(t, count)
	for _, n := range nodes {
		for _, f := range configure {
			f(&n.cfg)
		}
		n.start()
	}
	awaitCluster(t, nodes...)
	return nodes
}

// makeLeader transfers the leadership to n.
func makeLeader(t *testing.T, nodes []*node, n *node) {
	t.Helper()
	if err := leaderOf(t, nodes...).Transfer(testContext(t), n.cfg.ID); err != nil {
		t.Fatal(err)
	}
	virtual.Eventually(t, n.host+" leads", n.IsLeader)
}

func awaitCluster(t *testing.T, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		virtual.Eventually(t, string(n.cfg.ID)+" knows its cluster", func() bool { return n.machine.clusterID() != "" })
	}
}

// leaderOf waits until one of nodes leads.
func leaderOf(t *testing.T, nodes ...*node) *node {
	t.Helper()
	var leader *node
	virtual.Eventually(t, "there is a leader", func() bool {
		i := slices.IndexFunc(nodes, func(n *node) bool { return n.Group != nil && n.IsLeader() })
		if i >= 0 {
			leader = nodes[i]
		}
		return i >= 0
	})
	return leader
}

func others(nodes []*node, not *node) []*node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n == not })
}

// apply gets entry into the group, through whoever leads. Entries that are
// given more than once count once.
func apply(t *testing.T, nodes []*node, entry string) {
	t.Helper()
	virtual.Eventually(t, "entry "+entry+" is applied", func() bool {
		_, err := leaderOf(t, nodes...).Apply(testContext(t), []byte(entry))
		return err == nil
	})
}

func awaitEntry(t *testing.T, n *node, entry string) {
	t.Helper()
	virtual.Eventually(t, fmt.Sprintf("%s holds %q", n.cfg.ID, entry), func() bool { return slices.Contains(n.machine.entries(), entry) })
}

func awaitEntryOnAll(t *testing.T, nodes []*node, entry string) {
	t.Helper()
	for _, n := range nodes {
		awaitEntry(t, n, entry)
	}
}

// testContext bounds a call. Unlike t.Context it is still good during the cleanup.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), virtual.Timeout)
	t.Cleanup(cancel)
	return ctx
}

// receive bounds a wait for a channel: heartbeats would keep the virtual clock going for ever.
func receive[T any](t *testing.T, what string, from <-chan T) T {
	t.Helper()
	virtual.Eventually(t, what, func() bool { return len(from) > 0 })
	return <-from
}

// listen takes an address for a host.
func listen(t *testing.T, host, addr string) net.Listener {
	t.Helper()
	listener, err := memnet.For(t).Host(host).Listen(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener
}

func wantCode(t *testing.T, err error, want dfs.Code) {
	t.Helper()
	if got := dfs.CodeOf(err); got != want {
		t.Fatalf("error %v has code %q instead of %q", err, got, want)
	}
}

// zeros goes on for ever.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

var clusterA = dfs.ClusterID(strings.Repeat("a", 32))

func overwrite(t *testing.T, path string, offset int64, data []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(data, offset); err != nil {
		t.Fatal(err)
	}
}
