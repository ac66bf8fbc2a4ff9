package sim

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/history"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

var (
	firstSeed   = flag.Uint64("seed", 1, "the first seed; 0 takes a fresh one")
	seeds       = flag.Int("seeds", 8, "how many histories to run")
	showHistory = flag.Bool("history", false, "with -v, print the histories that pass, too")
)

const (
	steps = 10 // faults in one history
	// writeBound is how long a write may take while a quorum is undisturbed. It allows for an
	// election, and for a client that first asks a NameNode that is silent.
	writeBound = 15 * time.Second
	// repairBound is how long after the last fault a chunk may lack a replica.
	repairBound = 10 * time.Minute
)

func TestMain(m *testing.M) { virtual.Main(m) }

func TestSimulation(t *testing.T) {
	first := *firstSeed
	if first == 0 {
		first = 1 + rand.Uint64N(1e12)
	}
	for seed := first; seed < first+uint64(*seeds); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			virtual.Run(t, func(t *testing.T) { newWorld(t, seed).run() })
		})
	}
}

// world is one cluster and its history.
type world struct {
	t       *testing.T
	seed    uint64
	random  *rand.Rand
	cluster *inproc.Cluster
	client  *client.Client
	admin   *admin.Client

	nameNodes, dataNodes []dfs.NodeID
	active               []fault // the oldest first
	lostDataNode         bool
	hasWrongClock        bool
	timeMayBeAhead       bool // so the cluster's time may run at half speed
	writes               int
	hasMount             bool

	mu    sync.Mutex
	notes []string // guarded by mu
	files []*file  // guarded by mu
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, seed: seed, random: rand.New(rand.NewPCG(seed, 0)), hasMount: seed%4 == 0}
	nameNodes := pick(w.random, []int{1, 3, 3, 3, 3, 3, 5})
	dataNodes := pick(w.random, []int{4, 5})
	open := w.random.IntN(4) > 0 // TLS handshakes take a third of the processor time
	w.cluster, w.client = inproc.Run(t, nameNodes, dataNodes, func(config *inproc.Config) { config.Open = open })
	w.admin = admin.New(w.client)
	for i := range nameNodes {
		w.nameNodes = append(w.nameNodes, dfs.NodeID(fmt.Sprint("nn", i+1)))
	}
	for i := range dataNodes {
		w.dataNodes = append(w.dataNodes, dfs.NodeID(fmt.Sprint("dn", i+1)))
	}
	w.record("%d NameNodes, %d DataNodes, open: %v, with a mount: %v", nameNodes, dataNodes, open, w.hasMount)
	t.Cleanup(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if t.Failed() || *showHistory {
			t.Logf("repeat it with: go test ./test/sim -seed %d -seeds 1\n%s", seed, strings.Join(w.notes, "\n"))
		}
	})
	return w
}

func pick[T any](random *rand.Rand, among []T) T { return among[random.IntN(len(among))] }

// record adds a line to the history.
func (w *world) record(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.notes = append(w.notes, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) newClient() *client.Client { return inproc.NewClient(w.t, w.cluster.ClientConfig()) }

// A disaster ends a history. It prepares during the faults, and strikes when they are over.
type disaster interface {
	// prepare is called after each step from a random one on, until it succeeds.
	prepare() error
	strike()
}

func (w *world) run() {
	load := &history.Load{
		Root: "/shared", Seed: w.seed, Pause: 700 * time.Millisecond, Recorder: history.NewRecorder(),
		Clients: []*client.Client{w.newClient(), w.newClient(), w.newClient()},
	}
	w.must(load.Prepare(w.t.Context()))
	if w.seed%7 == 3 {
		_, err := w.admin.SetConfig(w.t.Context(), "undo-interval", "1s", false)
		w.must(err)
	}
	inproc.Put(w.t, w.client, "/deleted", []byte("x"))
	w.must(w.client.Delete(w.t.Context(), "/deleted", client.DeleteOptions{}))

	ctx, cancel := context.WithCancel(w.t.Context())
	var users sync.WaitGroup
	stopUsers := func() {
		cancel()
		users.Wait()
	}
	defer stopUsers()
	if w.hasMount {
		m, hasBegun := w.newMounter(), make(chan struct{})
		users.Go(func() { m.run(ctx, sync.OnceFunc(func() { close(hasBegun) })) })
		<-hasBegun
	}
	if w.seed%4 == 1 {
		s, hasBegun := w.newSearcher(), make(chan struct{})
		users.Go(func() { s.run(ctx, sync.OnceFunc(func() { close(hasBegun) })) })
		<-hasBegun
	}
	users.Go(func() { load.Run(ctx) })
	for _, o := range []*owner{w.newOwner(1), w.newOwner(2)} {
		users.Go(func() { o.run(ctx) })
	}

	end := w.newDisaster()
	prepared, firstTry := false, w.random.IntN(steps)
	for i := range steps {
		w.step(i)
		if !prepared && i >= firstTry {
			err := end.prepare()
			w.record("prepare the disaster: %v", err)
			prepared = err == nil
		}
	}
	for len(w.active) > 0 {
		w.endOldestFault()
	}
	w.expectWrite()
	stopUsers()
	if !prepared {
		w.must(end.prepare())
	}

	w.expectRightTime()
	w.expectRepair()
	inproc.Put(w.t, w.client, "/healed", []byte("x")) // a chunk that is newer than what the disaster goes back to
	w.expectRepair()
	w.expectMembersCatchUp()
	w.expectFiles(w.allFiles(), now())
	if err := load.Recorder.Check(time.Minute, filepath.Join(w.t.ArtifactDir(), "history.html")); err != nil {
		w.t.Errorf("safety: %v", err)
	}
	if !w.t.Failed() {
		end.strike()
	}
}

// newDisaster goes by the seed, so that any few seeds in a row have both kinds.
func (w *world) newDisaster() disaster {
	if w.seed%3 == 0 {
		return &restore{w: w}
	}
	return w.newRollback()
}

// expectWrite fails unless a change of the namespace succeeds within writeBound.
func (w *world) expectWrite() {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), writeBound)
	defer cancel()
	w.writes++
	if err := w.client.Mkdir(ctx, fmt.Sprint("/alive", w.writes)); err != nil {
		w.t.Fatalf("liveness: no write within %s, although a quorum is undisturbed: %v", writeBound, err)
	}
}

// expectRightTime fails if a wrong clock has emptied the trash, or has moved the cluster's time
// by more than a lone NameNode has to believe.
func (w *world) expectRightTime() {
	w.t.Helper()
	inTrash := 0
	for _, err := range w.client.Trash(w.t.Context(), "/deleted", true) {
		w.must(err)
		inTrash++
	}
	if inTrash != 1 {
		w.t.Errorf("safety: the trash holds %d items instead of one that is minutes old", inTrash)
	}
	if len(w.nameNodes) == 1 {
		w.settleLoneClock()
	}
	inproc.Put(w.t, w.client, "/now", nil) // empty, since DataNodes that have just started take no chunks yet
	entry, err := w.client.Stat(w.t.Context(), "/now")
	w.must(err)
	limit := 2 * time.Minute
	if len(w.nameNodes) == 1 {
		limit += time.Hour
	}
	if off := time.Until(entry.MTime); off.Abs() > limit {
		w.t.Errorf("safety: the cluster's time is off by %s", off)
	}
}

// settleLoneClock lets a lone NameNode notice that its clock was corrected. If the clock was ahead
// before it jumped, it has not come back to where it jumped from, and the operator has to accept it.
func (w *world) settleLoneClock() {
	time.Sleep(clockInterval + time.Second)
	status, err := w.admin.Status(w.t.Context())
	w.must(err)
	asked := slices.ContainsFunc(status.Findings, func(f health.Finding) bool {
		return strings.Contains(strings.Join(f.Advice, " "), "accept-clock")
	})
	if asked && w.timeMayBeAhead {
		_, _, err := w.admin.AcceptClock(w.t.Context())
		w.must(err)
	}
}

// expectRepair waits until every chunk has all its replicas on DataNodes that run.
func (w *world) expectRepair() {
	w.t.Helper()
	began := time.Now()
	for {
		problem := w.repairProblem()
		if problem == nil {
			return
		}
		if time.Since(began) > repairBound {
			w.t.Fatalf("liveness: repair has not ended after %s: %v", repairBound, problem)
		}
		time.Sleep(2 * time.Second)
	}
}

func (w *world) repairProblem() error {
	nodes, err := w.admin.Nodes(w.t.Context())
	if err != nil {
		return err
	}
	for _, node := range nodes {
		want := "down"
		if w.cluster.DataNode(dfs.NodeID(node.ID)) != nil {
			want = "up"
		}
		if node.State != want {
			return fmt.Errorf("%s is %s, want %s", node.ID, node.State, want)
		}
	}
	report, err := w.admin.Fsck(w.t.Context())
	if err != nil {
		return err
	}
	if !report.Healthy || report.Miscounted > 0 {
		return fmt.Errorf("fsck reports %+v", report)
	}
	return nil
}

// expectMembersCatchUp waits until every NameNode has applied what the leader has now.
func (w *world) expectMembersCatchUp() {
	w.t.Helper()
	group, err := w.admin.Leader(w.t.Context())
	w.must(err)
	var newest uint64 // each NameNode tells only its own index, and the first to answer may lag
	for _, member := range group.Members {
		config := w.cluster.ClientConfig()
		config.NameNodes = []string{member.URL}
		own, err := admin.New(inproc.NewClient(w.t, config)).Leader(w.t.Context())
		w.must(err)
		newest = max(newest, own.AppliedIndex)
	}
	for _, member := range group.Members {
		virtual.Eventually(w.t, member.ID+" has caught up", func() bool {
			_, err := w.admin.Snapshot(w.t.Context(), member.URL, newest)
			return err == nil
		})
	}
}
