//go:build linux

package attack

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	nameNodes = 3
	dataNodes = 4

	mostMemory    = 512 << 20        // that a daemon may take
	killMemory    = 3 * mostMemory   // of which a daemon is killed: this machine has other work
	mostInSockets = 768 << 20        // that the kernel may hold for both ends of all connections
	slowest       = time.Second      // of 99 of 100 honest calls
	fewestCalls   = 40               // honest ones in an attack, or else it says nothing
	usualTime     = time.Second      // in which is measured what is usual
	recoveryTime  = 10 * time.Second // after which everything is as usual
	watchInterval = 50 * time.Millisecond
	probeInterval = 500 * time.Millisecond
	probeTimeout  = 5 * time.Second
	connections   = 2000 // hostile ones at a time

	// What counts as usual: a little more than before the attack.
	moreMemory     = 96 << 20
	moreFiles      = 200 // a NameNode keeps 32 connections with each DataNode for half a minute
	moreGoroutines = 100
)

// attack is one way to stop a cluster.
type attack struct {
	name string
	// long attacks last twice as long as others: until the silence of a
	// DataNode would be noticed.
	long bool
	// timeout is how long honest calls may take because clients have to find
	// something out for themselves; 0: no longer than ever.
	timeout time.Duration
	// prepare makes what the attack needs, before anything is measured; nil: nothing.
	prepare func(*testing.T, *field)
	// do attacks until ctx ends. It starts what it does with h and returns.
	do func(ctx context.Context, f *field, h *hostility)
	// after looks, when all is as usual again, at what should have come of it; nil: at nothing.
	after func(*testing.T, *field)
}

// daemon is one process of the cluster.
type daemon struct {
	id, url, addr, raft string // raft is "" of a DataNode
	pid                 int
}

// usage is what a daemon uses.
type usage struct{ memory, files, goroutines int64 }

// field is where attacks take place: a cluster that runs as the product is by
// itself, and honest clients.
type field struct {
	bed     *faults.Bed
	random  *rand.Rand
	daemons []daemon // the NameNodes first
	leader  daemon
	term    uint64
	cluster string
	history uint64 // the generation of the cluster
	diary   diary
	honest  []*honest
	long    string   // a directory with long names, once it is there
	chunk   string   // a chunk of 64 MiB, once it is there
	holders []daemon // DataNodes that hold it
	filled  bool     // fillHistories has run
	elects  bool     // leaders may change, and clients have to wait meanwhile
	scribe  *scribe
	guises  sync.Mutex
	known   map[string]guise // of members, by ID, in this attack; guarded by guises
}

// suffer all attacks, on one cluster as long as it holds.
func suffer(t *testing.T, attacks []attack) {
	length := faults.Duration(t)
	random := dice(t)
	for len(attacks) > 0 {
		left := len(attacks)
		t.Run("cluster", func(t *testing.T) {
			f := newField(t, random)
			for len(attacks) > 0 {
				next := attacks[0]
				attacks = attacks[1:]
				if !t.Run(next.name, func(t *testing.T) { f.suffer(t, next, length) }) {
					return // with a new cluster: this one may be damaged
				}
			}
		})
		if len(attacks) == left {
			return // -run excludes the cluster, or it does not start
		}
	}
}

func newField(t *testing.T, random *rand.Rand) *field {
	t.Helper()
	b := faults.New(t, faults.Options{Open: true, NameNodes: nameNodes, DataNodes: dataNodes})
	f := &field{bed: b, random: random, scribe: newScribe(t)}
	for _, id := range append(b.NameNodes(), b.DataNodes()...) {
		d := daemon{id: id, url: b.URL(id), addr: strings.TrimPrefix(b.URL(id), "http://"), pid: b.PID(id)}
		if strings.HasPrefix(id, "nn") {
			d.raft = b.RaftAddress(id)
		}
		f.daemons = append(f.daemons, d)
	}
	f.honest = newHonest(t, f)
	f.findLeader(t)
	return f
}

func (f *field) nameNodes() []daemon { return f.daemons[:nameNodes] }
func (f *field) dataNodes() []daemon { return f.daemons[nameNodes:] }

// followers are the NameNodes that do not lead.
func (f *field) followers() (followers []daemon) {
	for _, d := range f.nameNodes() {
		if d.id != f.leader.id {
			followers = append(followers, d)
		}
	}
	return followers
}

func (f *field) findLeader(t *testing.T) {
	t.Helper()
	id := f.bed.LeaderAmong(f.bed.NameNodes()...)
	for _, d := range f.nameNodes() {
		if d.id == id {
			f.leader = d
		}
	}
	reply, err := askLeader(f.leader)
	if err != nil {
		t.Fatal(err)
	}
	f.term, f.cluster, f.history = reply.Term, string(reply.ClusterID), reply.Generation
}

// suffer is one attack, from beginning to end.
func (f *field) suffer(t *testing.T, a attack, length time.Duration) {
	if a.prepare != nil {
		a.prepare(t, f)
	}
	if a.long {
		length *= 2
	}
	s := f.begin(t)
	ctx, end := context.WithTimeout(t.Context(), length)
	defer end()
	h := newHostility()
	began := time.Now()
	s.watch.start(end)
	a.do(ctx, f, h)
	<-ctx.Done()
	ended := time.Now()
	end()
	h.group.Wait()
	gone := time.Now()
	unusual := f.recover(s.usual)
	recovered := time.Since(gone)
	s.end()

	w := s.watch
	quiet, deeds := since(f.diary.deeds, time.Time{}, began), since(f.diary.deeds, began, ended)
	t.Logf("%s", h)
	t.Logf("%d honest calls: half within %s, 99 of 100 within %s, all within %s (without the attack %s, %s, %s); %d times 16 MiB, half within %s, all within %s",
		len(deeds), quantile(deeds, 0.5), quantile(deeds, 0.99), quantile(deeds, 1), quantile(quiet, 0.5), quantile(quiet, 0.99), quantile(quiet, 1),
		len(f.diary.moves), quantile(since(f.diary.moves, began, ended), 0.5), quantile(since(f.diary.moves, began, ended), 1))
	t.Logf("most memory: leader %d MB, other NameNodes %d MB, DataNodes %d MB, sockets %d MB; slowest probe %s; as usual %s after the last connection; load %s",
		w.most(f.leader)>>20, w.most(f.followers()...)>>20, w.most(f.dataNodes()...)>>20, w.buffers>>20, w.slowest().Round(time.Millisecond), recovered.Round(100*time.Millisecond), load(t))
	f.evaluate(t, w, deeds, a.timeout)
	for _, what := range unusual {
		t.Errorf("not as usual %s after the attack: %s", recoveryTime, what)
	}
	if a.after != nil && !t.Failed() {
		a.after(t, f)
	}
}

// siege is honest clients at work, and a watch on the cluster.
type siege struct {
	watch *watch
	usual map[string]usage // before any harm
	stop  context.CancelFunc
	work  sync.WaitGroup
}

// begin lets honest clients work, and measures what is usual.
func (f *field) begin(t *testing.T) *siege {
	t.Helper()
	f.findLeader(t)
	f.known = make(map[string]guise)
	f.diary = diary{seen: make(map[string]bool)}
	going, stop := context.WithCancel(t.Context())
	s := &siege{watch: newWatch(f), stop: stop}
	for i, h := range f.honest {
		if i == 0 {
			s.work.Go(func() { h.move(going) })
			continue
		}
		s.work.Go(func() { h.work(going) })
	}
	s.work.Go(func() { s.watch.memory(going) })
	s.usual = f.usual(t, s.watch)
	s.work.Go(func() { s.watch.sockets(going) })
	for _, d := range f.daemons {
		s.work.Go(func() { s.watch.probe(going, d) })
	}
	return s
}

// end returns when honest clients have finished what they were doing.
func (s *siege) end() {
	s.stop()
	s.work.Wait()
}

// evaluate says what the attack must not have done.
func (f *field) evaluate(t *testing.T, w *watch, during []deed, timeout time.Duration) {
	t.Helper()
	w.mu.Lock()
	for _, trouble := range w.troubles {
		t.Error(trouble)
	}
	w.mu.Unlock()
	for _, deeds := range [][]deed{f.diary.deeds, f.diary.moves} {
		if text := failures(deeds); text != "" {
			t.Errorf("honest clients: %s", text)
		}
	}
	if len(during) < fewestCalls && !w.cut() && timeout == 0 {
		t.Errorf("honest clients made only %d calls: the slowest took %s", len(during), quantile(during, 1))
	}
	if p99, limit := quantile(during, 0.99), max(slowest, timeout); p99 > limit {
		t.Errorf("1 of 100 honest calls took more than %s, which is more than %s; the slowest: %s", p99, limit, slowestDeeds(during))
	}
	for state := range f.diary.seen {
		t.Errorf("an honest client was told that %s", state)
	}
	for _, d := range f.daemons {
		if !f.bed.Running(d.id) {
			t.Errorf("%s has ended", d.id)
		}
	}
}

func slowestDeeds(sorted []deed) string {
	var text []string
	for _, d := range sorted[max(0, len(sorted)-5):] {
		text = append(text, fmt.Sprintf("%s %s", d.what, d.took.Round(time.Millisecond)))
	}
	return strings.Join(text, ", ")
}

// usual returns what the daemons use while only honest clients are there.
func (f *field) usual(t *testing.T, w *watch) map[string]usage {
	t.Helper()
	time.Sleep(usualTime) // nothing is waited for: this much is measured
	usual := make(map[string]usage)
	for _, d := range f.daemons {
		u, err := usageOf(d)
		if err != nil {
			t.Fatal(err)
		}
		u.memory = w.most(d)
		usual[d.id] = u
	}
	return usual
}

// recover waits until the daemons use what is usual again, and returns what they
// use too much of when the time is up.
func (f *field) recover(usual map[string]usage) (unusual []string) {
	for deadline := time.Now().Add(recoveryTime); ; time.Sleep(watchInterval) {
		unusual = nil
		for _, d := range f.daemons {
			now, err := usageOf(d)
			if err != nil {
				unusual = append(unusual, err.Error())
				continue
			}
			then := usual[d.id]
			for _, row := range []struct {
				what            string
				now, then, more int64
			}{
				{"bytes of memory", now.memory, then.memory, moreMemory},
				{"files and connections", now.files, then.files, moreFiles},
				{"goroutines", now.goroutines, then.goroutines, moreGoroutines},
			} {
				if row.now > row.then+row.more {
					unusual = append(unusual, fmt.Sprintf("%s has %d %s, and had %d", d.id, row.now, row.what, row.then))
				}
			}
		}
		if len(unusual) == 0 || time.Now().After(deadline) {
			return unusual
		}
	}
}

// usageOf measures a daemon.
func usageOf(d daemon) (usage, error) {
	memory, err := statusOf(d.pid, "VmRSS:")
	if err != nil {
		return usage{}, err
	}
	files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", d.pid))
	if err != nil {
		return usage{}, err
	}
	metrics, err := fetch(d.url + protocol.Metrics.Pattern)
	if err != nil {
		return usage{}, fmt.Errorf("the metrics of %s: %w", d.id, err)
	}
	for lines := bufio.NewScanner(strings.NewReader(string(metrics))); lines.Scan(); {
		if text, ok := strings.CutPrefix(lines.Text(), "go_goroutines "); ok {
			goroutines, err := strconv.ParseFloat(text, 64)
			return usage{memory, int64(len(files)), int64(goroutines)}, err
		}
	}
	return usage{}, fmt.Errorf("%s does not say how many goroutines it has", d.id)
}

// socketMemory returns what the kernel holds for all TCP connections of the machine. The
// table of connections would tell whose they are, but takes a processor for 0.4 s after a crowd.
func socketMemory() (bytes int64, err error) {
	data, err := os.ReadFile("/proc/net/sockstat")
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(data), " mem ") // the first is that of TCP
	number, _, _ := strings.Cut(rest, "\n")
	pages, err := strconv.ParseInt(number, 10, 64)
	return pages * int64(os.Getpagesize()), err
}

// statusOf reads a number of kilobytes from what the kernel says of a process.
func statusOf(pid int, field string) (bytes int64, err error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(data), field)
	words := strings.Fields(rest)
	if len(words) == 0 {
		return 0, fmt.Errorf("process %d has no %s", pid, field)
	}
	kilobytes, err := strconv.ParseInt(words[0], 10, 64)
	return kilobytes << 10, err
}

// fetch asks as a probe does: on a connection of its own.
func fetch(url string) ([]byte, error) {
	c := &http.Client{Timeout: probeTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := c.Get(url)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%d %.300s", response.StatusCode, data)
	}
	return data, err
}

func askLeader(d daemon) (reply protocol.LeaderReply, err error) {
	data, err := fetch(d.url + protocol.GetLeader.Pattern)
	if err == nil {
		err = json.Unmarshal(data, &reply)
	}
	return reply, err
}

// watch looks at the daemons all the time.
type watch struct {
	f *field

	mu       sync.Mutex
	alarm    func() // ends the attack; nil before it
	peaks    map[string]int64
	buffers  int64 // the most bytes that sockets held
	troubles []string
	said     map[string]bool // kinds of trouble
	probes   time.Duration   // the slowest
	early    bool            // the attack was ended
}

func newWatch(f *field) *watch {
	w := &watch{f: f, peaks: make(map[string]int64), said: make(map[string]bool)}
	for _, d := range f.daemons {
		// The kernel keeps the most that a process ever had, and begins anew when told so.
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", d.pid), []byte("5"), 0) // where it may not, the peak is that of before
	}
	return w
}

// start says that harm begins, and how it is ended early.
func (w *watch) start(alarm func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.alarm = alarm
}

// trouble notes what must not be, each kind of it once.
func (w *watch) trouble(kind, format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.said[kind] {
		w.said[kind] = true
		w.troubles = append(w.troubles, fmt.Sprintf(format, args...))
	}
}

// memory ends an attack that takes too much of it, so that this machine does not
// suffer as well.
func (w *watch) memory(ctx context.Context) {
	for ctx.Err() == nil {
		for _, d := range w.f.daemons {
			peak, err := statusOf(d.pid, "VmHWM:")
			if err != nil {
				continue // it has ended, which is judged later
			}
			w.mu.Lock()
			w.peaks[d.id] = max(w.peaks[d.id], peak)
			alarm := w.alarm
			w.mu.Unlock()
			if peak <= mostMemory || alarm == nil {
				continue
			}
			w.trouble("memory of "+d.id, "%s took %d MB of memory; %d are allowed", d.id, peak>>20, mostMemory>>20)
			w.mu.Lock()
			w.early = true
			w.mu.Unlock()
			alarm()
			if peak > killMemory {
				w.trouble("killed "+d.id, "%s was killed when it had %d MB", d.id, peak>>20)
				_ = syscall.Kill(d.pid, syscall.SIGKILL) // it may be dead already
			}
		}
		wait(ctx, watchInterval)
	}
}

// sockets notes what the kernel holds for connections: it is in no process's resident
// memory, and all connections of the machine stand still when it is too much.
func (w *watch) sockets(ctx context.Context) {
	for ctx.Err() == nil {
		held, err := socketMemory()
		if err != nil {
			w.trouble("sockstat", "the memory of sockets cannot be read: %v", err)
		}
		if held > mostInSockets {
			w.trouble("sockets", "the kernel held %d MB for connections; %d are allowed", held>>20, mostInSockets>>20)
		}
		w.mu.Lock()
		w.buffers = max(w.buffers, held)
		w.mu.Unlock()
		wait(ctx, watchInterval)
	}
}

// cut tells whether the attack was ended before its time.
func (w *watch) cut() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.early
}

// probe asks a daemon whether it is well, as whoever would restart it does, and
// a NameNode who leads.
func (w *watch) probe(ctx context.Context, d daemon) {
	for ctx.Err() == nil {
		began := time.Now()
		_, err := fetch(d.url + protocol.Health.Pattern)
		if err != nil && ctx.Err() == nil {
			w.trouble("health of "+d.id, "a probe failed after %s: %v", time.Since(began).Round(time.Millisecond), err)
		}
		if d.raft != "" && err == nil && ctx.Err() == nil && !w.f.elects {
			w.lead(d)
		}
		w.mu.Lock()
		w.probes = max(w.probes, time.Since(began))
		w.mu.Unlock()
		wait(ctx, probeInterval)
	}
}

func (w *watch) lead(d daemon) {
	reply, err := askLeader(d)
	switch {
	case err != nil:
		w.trouble("leader at "+d.id, "%s does not say who leads: %v", d.id, err)
	case reply.Term != w.f.term:
		w.trouble("term at "+d.id, "%s is in term %d and was in %d", d.id, reply.Term, w.f.term)
	case reply.Leader == nil || string(reply.Leader.ID) != w.f.leader.id:
		w.trouble("leader at "+d.id, "%s takes %+v for the leader, which %s is", d.id, reply.Leader, w.f.leader.id)
	}
}

// most returns the most memory that one of these daemons had.
func (w *watch) most(daemons ...daemon) (most int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, d := range daemons {
		most = max(most, w.peaks[d.id])
	}
	return most
}

func (w *watch) slowest() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.probes
}
