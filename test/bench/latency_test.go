//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/peers"
)

const (
	lookUpRow = "look up a missing name, or get"
	commitRow = "`mkdir` and fsync, or put"
	fileRow   = "create a file and fsync"
	writeRow  = "write 4 KiB and fsync"

	idleMounts = 9
)

// smallSystems do one small operation at a time.
var smallSystems = []system{
	ours(func(t *turn) {
		c := t.servers(3)
		first := c.mount("--delegations=false") // each lookup is then a read of the leader, like a get of etcd
		useOneAtATime(t, first.dir, append(c.pids(), first.pid()), func() string { return c.mount().dir })
	}),
	peer("CephFS", func(t *turn) {
		f := peers.CephFS(t)
		useOneAtATime(t, f.Dir, f.PIDs(), f.Mount)
	}),
	peer("etcd", func(t *turn) {
		rate, pids := startEtcd(t)
		measureSmall(t, pids, []smallLoad{
			{row: lookUpRow, rate: func() float64 { return rate("get", 1) }},
			{row: commitRow, rate: func() float64 { return rate("put", 1) }},
		})
	}),
	{name: "MooseFS, not durable", peer: true, apart: true, measure: func(t *turn) {
		f := peers.MooseFS(t)
		useOneAtATime(t, f.Dir, f.PIDs(), f.Mount)
	}},
}

// smallLoad repeats one operation for a turn's duration, and returns how often in a second.
type smallLoad struct {
	row  string
	rate func() float64
	aim  aim
}

// roundTrip is that of a link with delay.
func (t *turn) roundTrip() time.Duration {
	return time.Duration(t.size("DELAY_MS", 2, 2)) * time.Millisecond
}

// processorTime returns the seconds that some processes have run so far.
func (t *turn) processorTime(pids []int) (seconds float64) {
	const scheduledTime = 2 // of the clocks of a process; see clock_getcpuclockid(3)
	for _, pid := range pids {
		var used unix.Timespec
		t.must(unix.ClockGettime(int32(^pid<<3|scheduledTime), &used))
		seconds += time.Duration(used.Nano()).Seconds()
	}
	return seconds
}

// measureSmall records the rates, their cost beyond that of the idle system, and the rates with delay.
func measureSmall(t *turn, pids []int, loads []smallLoad) {
	spend := func(work func()) (processorTime, seconds float64) {
		before, began := t.processorTime(pids), time.Now()
		work()
		return t.processorTime(pids) - before, time.Since(began).Seconds()
	}
	time.Sleep(t.duration()) // the start is over
	idle, seconds := spend(func() { time.Sleep(t.duration()) })
	idle /= seconds
	costs := make([]float64, len(loads))
	for i, load := range loads {
		var rate float64
		used, seconds := spend(func() { rate = load.rate() })
		costs[i] = (used - idle*seconds) / (rate * t.duration().Seconds())
		t.record(load.row+", per second", rate, load.aim)
	}
	for i, load := range loads {
		t.record(load.row+": processor time, ms", 1000*costs[i], checkAtMost(0))
	}
	undo := faults.DelayLoopback(t, t.roundTrip()/2)
	defer undo()
	for _, load := range loads {
		t.record(fmt.Sprintf("%s, per second with a round trip of %d ms", load.row, t.roundTrip().Milliseconds()), load.rate())
	}
}

func useOneAtATime(t *turn, top string, pids []int, mountAgain func() string) {
	page := noise(smallSize)
	// inNewDirectory gives each operation a new name in an open directory.
	inNewDirectory := func(do func(dir *os.File, name string) error) func() float64 {
		return func() float64 {
			name, err := os.MkdirTemp(top, "")
			t.must(err)
			dir, err := os.Open(name)
			t.must(err)
			defer func() { t.must(dir.Close()) }()
			return t.forAWhile(1, func(_ context.Context, i int) error { return do(dir, filepath.Join(name, strconv.Itoa(i))) })
		}
	}
	lookUp := inNewDirectory(func(_ *os.File, name string) error { return expectMissing(name) })
	commit := inNewDirectory(func(dir *os.File, name string) error { return errors.Join(os.Mkdir(name, 0o755), dir.Sync()) })
	create := inNewDirectory(func(_ *os.File, name string) error { return writeDurably(name, page, len(page)) })
	write := func() float64 {
		log, err := os.CreateTemp(top, "")
		t.must(err)
		defer func() { t.must(log.Close()) }()
		return t.forAWhile(1, func(context.Context, int) error {
			_, err := log.Write(page)
			return errors.Join(err, log.Sync())
		})
	}
	measureSmall(t, pids, []smallLoad{
		{lookUpRow, lookUp, aim{}},
		{commitRow, commit, times(0.75, "etcd")},
		{fileRow, create, times(1.5, "CephFS")},
		{writeRow, write, times(2, "CephFS")},
	})

	alone := create()
	for range idleMounts {
		_, err := os.ReadDir(mountAgain())
		t.must(err)
	}
	t.record("creating files beside nine idle mounts, over alone", create()/alone, atLeast(0.9))
}
