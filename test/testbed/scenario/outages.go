package scenario

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	calls "github.com/dfs-go/dfs-go/test/testbed/history"
)

// outages destroy nothing, so they may hit more servers than the cluster tolerates.
var outages = []row{
	{"kill", outage(kill), 0},
	{"cut the power", outage(cutPower), 0},
	{"pause", outage(pause), 0},
	{"partition", outage(partition), several},
	{"fill disks", outage(fillDisks), 0},
	{"fill disks, then cut the power", outage(fillDisks, cutPower), 0},
	{"set a clock wrong", wrongClock, 0},
	{"partition, then kill", outage(partition, kill), several},
	{"cut links one way, then kill", outage(cutOneWay, kill), several | simulated},
	{"slow down disks and links, then cut the power", outage(slowDisks, delay, cutPower), simulated},
	{"let three faults overlap", overlapFaults, several | simulated},
	{"keep a voter away for minutes", keepVoterAway, several | simulated},
}

// fault begins one on some servers. The run's undo or a start of the servers ends it.
type fault func(r *run, victims []string)

// outage applies faults in turn, each to the leader, to one server, to a rack or to any number.
func outage(steps ...fault) func(*run) {
	return func(r *run) {
		leader := r.leader()
		end := time.Now().Add(pick(r.random, r.Absences))
		defer r.startSharedLoad()()
		r.troubled = true
		var hit [][]string
		for _, step := range steps {
			servers := r.bed.Servers()
			victims := pick(r.random, [][]string{{leader}, sample(r.random, servers, 1), r.rackOf(pick(r.random, servers)), subset(r.random, servers, min(2, len(servers)))})
			r.record("== the fault hits %v; the leader was %s", victims, leader)
			step(r, victims)
			hit = append(hit, victims)
			r.work(15)
		}
		r.workFor(time.Until(end))
		checkStatusDuringOutage(r)
		r.record("== the fault ends")
		r.heal()
		r.work(8)
		r.did("hit %v in turn; the leader was %s", hit, leader)
	}
}

// rackOf returns the servers that fail together with one.
func (c *cluster) rackOf(id string) []string {
	rack := c.machines[id].Rack
	return filter(c.bed.Servers(), func(other string) bool { return other == id || rack != "" && c.machines[other].Rack == rack })
}

// startSharedLoad has three clients race on a few paths, for a minute at most. Check ends that,
// and checks that their calls are linearizable.
func (r *run) startSharedLoad() (check func()) {
	r.names++
	load := &calls.Load{
		Root: fmt.Sprint("/shared", r.names), Seed: r.random.Uint64(), Pause: 700 * time.Millisecond, Recorder: calls.NewRecorder(),
		Clients: []*client.Client{r.bed.Client(), r.bed.Client(), r.bed.Client()},
	}
	r.check(load.Prepare(r.t.Context()))
	r.sharedDirs = append(r.sharedDirs, load.Root)
	ctx, stop := context.WithTimeout(r.t.Context(), time.Minute)
	var running sync.WaitGroup
	running.Go(func() { load.Run(ctx) })
	return func() {
		stop()
		running.Wait()
		for _, c := range load.Clients {
			c.Close()
		}
		if err := load.Recorder.Check(time.Minute, filepath.Join(r.t.ArtifactDir(), "calls.html")); err != nil {
			r.violate(rightBytes, "fault", "%v", err)
		}
	}
}

// checkStatusDuringOutage judges what the leader says, if there is one.
func checkStatusDuringOutage(r *run) {
	var status health.Status
	if err := r.report(&status, "status"); err != nil || status.Leader == "" {
		return
	}
	voters := filter(status.NameNodes, func(n health.NameNode) bool { return n.Role != admin.RoleNonvoter })
	if len(voters) < min(r.wantedVoters, len(r.bed.Servers())) {
		r.violate(convergence, "fault", "the Raft group has shrunk to %d voters by itself, and the status is %s", len(voters), status.State)
	}
	if status.State == health.Healthy {
		checkWriteDuringOutage(r)
	}
	for _, n := range status.DataNodes {
		isAlive := func(other health.DataNode) bool { return other.Rack == n.Rack && other.State != "down" }
		if len(r.rackOf(n.ID)) > 1 && !slices.ContainsFunc(status.DataNodes, isAlive) && status.State == health.Healthy {
			r.violate(reports, "fault", "all servers of rack %s are down, and the status is healthy", n.Rack)
			return
		}
	}
}

// checkWriteDuringOutage is for a status that says HEALTHY. A write may then fail only if the status
// changes: a DataNode counts as silent only when it "has sent no heartbeat for 6 seconds" (docs/reference/findings.md).
func checkWriteDuringOutage(r *run) {
	err := r.writeWithDefaults()
	if err == nil {
		return
	}
	time.Sleep(r.DownAfter / 2)
	var status health.Status
	if r.report(&status, "status") == nil && status.State == health.Healthy {
		r.violate(reports, "fault", "the status says HEALTHY before and after a write with the defaults, which fails: %v", err)
	}
}

// keepVoterAway outlasts the wait after which a vote moves. The spares may be unable to take it.
func keepVoterAway(r *run) {
	r.settle()
	voters := r.voters()
	if r.random.IntN(2) == 0 {
		for _, spare := range filter(r.bed.Servers(), func(id string) bool { return !slices.Contains(voters, id) }) {
			r.record("== the fault: another program has the Raft port of %s", spare)
			r.undo = append(r.undo, r.simulator().BlockRaftPort(spare))
		}
	}
	victims := sample(r.random, voters, 1)
	r.record("== the fault hits %v", victims)
	r.troubled = true
	pick(r.random, []fault{kill, cutPower, partition})(r, victims)
	r.workFor(pick(r.random, []time.Duration{6 * time.Minute, 6 * time.Minute, 11 * time.Minute}))
	checkStatusDuringOutage(r)
	r.did("kept %v away", victims)
}

// upTo returns a random time below a limit.
func (r *run) upTo(limit time.Duration) time.Duration {
	return time.Duration(r.random.Int64N(int64(limit)))
}

// signalDuringWork signals servers at a random moment within some operations.
func signalDuringWork(r *run, victims []string, signal syscall.Signal) {
	fire := r.bed.Aim(signal, victims...)
	var sent atomic.Bool
	timer := time.AfterFunc(r.upTo(r.Operation), func() {
		fire()
		sent.Store(true)
	})
	defer timer.Stop()
	for !sent.Load() {
		r.work(1)
		time.Sleep(r.Operation / 100) // an operation that is left out takes no virtual time
	}
}

func kill(r *run, victims []string) {
	signalDuringWork(r, victims, syscall.SIGKILL)
	r.bed.Kill(victims...)
}

func cutPower(r *run, victims []string) {
	signalDuringWork(r, victims, syscall.SIGKILL)
	r.bed.PowerCut(victims...)
}

func pause(r *run, victims []string) {
	signalDuringWork(r, victims, syscall.SIGSTOP)
	r.undo = append(r.undo, func() { r.bed.Continue(victims...) })
}

// partition cuts the victims off from the other servers. Users still reach all.
func partition(r *run, victims []string) { r.cutLinks(victims, r.bed.Cut) }

func cutOneWay(r *run, victims []string) { r.cutLinks(victims, r.simulator().CutOneWay) }

func firewall(r *run, victims []string) {
	for _, id := range victims {
		r.undo = append(r.undo, r.simulator().Firewall(id))
	}
}

func firewallOutgoing(r *run, victims []string) {
	for _, id := range victims {
		r.undo = append(r.undo, r.simulator().FirewallOutgoing(id))
	}
}

// cutLinks puts the last server on the other side if all are victims.
func (c *cluster) cutLinks(victims []string, cut func(victim, other string)) {
	victims = victims[:min(len(victims), len(c.bed.Servers())-1)]
	c.record("the fault cuts %v off", victims)
	for _, victim := range victims {
		for _, other := range c.bed.Servers() {
			if !slices.Contains(victims, other) {
				cut(victim, other)
				c.undo = append(c.undo, func() { c.bed.Heal(victim, other) })
			}
		}
	}
}

func delay(r *run, victims []string) {
	for _, id := range victims {
		r.undo = append(r.undo, r.simulator().Delay(id, pick(r.random, []time.Duration{20 * time.Millisecond, 200 * time.Millisecond})))
	}
}

func slowDisks(r *run, victims []string) {
	for _, id := range victims {
		r.simulator().SlowDisks(id, pick(r.random, []time.Duration{30 * time.Millisecond, 300 * time.Millisecond, 1500 * time.Millisecond}))
		r.undo = append(r.undo, func() { r.simulator().SlowDisks(id, 0) })
	}
}

// wrongClock restarts a voter with another time, and offers it the leadership. No file may expire for that.
func wrongClock(r *run) {
	const year = 365 * 24 * time.Hour
	id := pick(r.random, r.voters())
	setClock := func(offset time.Duration) {
		r.record("== the clock of %s is off by %s", id, offset)
		r.bed.SetClock(id, offset)
		r.restart(id)
	}
	offsets := []time.Duration{-year, -time.Hour, time.Hour, year}
	if len(r.bed.Servers()) == 1 {
		offsets = []time.Duration{-year, year} // it has to believe a small jump
	}
	offset := pick(r.random, offsets)
	if len(r.bed.Servers()) == 1 && offset > 0 {
		r.clockRanAhead = true
	}
	setClock(offset)
	for range 3 {
		r.work(8)
		ctx, cancel := context.WithTimeout(r.t.Context(), 3*time.Second)
		r.record("operator: transfer the leadership to %s: %v", id, resultOf(admin.New(r.library).Transfer(ctx, id)))
		cancel()
	}
	r.work(8)
	setClock(0)
	r.did("put the clock of %s off by %s", id, offset)
}

func fillDisks(r *run, victims []string) {
	for _, id := range victims {
		for _, dir := range subset(r.random, r.bed.Dirs(id), 1) {
			r.undo = append(r.undo, r.bed.FillDisk(dir))
		}
	}
}
