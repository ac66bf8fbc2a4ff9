package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
)

// maxActive is how many faults overlap.
const maxActive = 3

// fault is one that has begun and not ended.
type fault struct {
	name  string
	nodes []dfs.NodeID // that it disturbs; no node has two faults at once
	end   func()
}

// faults are what a step can bring about on an undisturbed node.
var faults = []func(*world, dfs.NodeID){
	(*world).stop,
	(*world).crash,
	(*world).isolate,
	(*world).cutLink,
	(*world).delay,
	(*world).slowDisk,
	(*world).wrongClock,
	(*world).transfer,
	(*world).loseDataNode,
	(*world).isolateMount,
}

// step begins a fault, lets it last, and may end an earlier one.
func (w *world) step(number int) {
	if len(w.active) == maxActive || len(w.active) > 0 && w.random.IntN(2) == 0 {
		w.endOldestFault()
	}
	if w.seed%4 == 2 && number == int(w.seed/4%steps) { // the worst wrong clock is too rare by chance alone
		for _, leader := range w.undisturbed(w.leader()) {
			w.shiftClock(leader, year)
		}
	} else if victim, found := w.victim(); found {
		pick(w.random, faults)(w, victim)
	}
	// The longest pause outlasts the timeout after which a DataNode is down.
	time.Sleep(pick(w.random, []time.Duration{50 * time.Millisecond, 500 * time.Millisecond, 2 * time.Second, 7 * time.Second, 25 * time.Second}))
	if w.hasUndisturbedQuorum() {
		w.expectWrite()
	}
}

func (w *world) begin(name string, end func(), nodes ...dfs.NodeID) {
	w.record("begin: %s", name)
	w.active = append(w.active, fault{name, nodes, end})
}

func (w *world) endOldestFault() {
	oldest := w.active[0]
	w.active = w.active[1:]
	w.record("end: %s", oldest.name)
	oldest.end()
}

func (w *world) undisturbed(nodes []dfs.NodeID) []dfs.NodeID {
	return slices.DeleteFunc(slices.Clone(nodes), func(id dfs.NodeID) bool {
		return slices.ContainsFunc(w.active, func(f fault) bool { return slices.Contains(f.nodes, id) })
	})
}

func (w *world) hasUndisturbedQuorum() bool {
	return len(w.undisturbed(w.nameNodes)) > len(w.nameNodes)/2
}

// victim chooses an undisturbed node: the leader, any NameNode or any DataNode, equally often.
func (w *world) victim() (dfs.NodeID, bool) {
	candidates := pick(w.random, [][]dfs.NodeID{w.leader(), w.nameNodes, w.dataNodes})
	candidates = w.undisturbed(candidates)
	if len(candidates) == 0 {
		return "", false
	}
	return pick(w.random, candidates), true
}

// leader returns the leader, or nothing if none is known at once.
func (w *world) leader() []dfs.NodeID {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
	defer cancel()
	group, err := w.admin.Leader(ctx)
	if err != nil || group.Leader == nil {
		return nil
	}
	return []dfs.NodeID{dfs.NodeID(group.Leader.ID)}
}

func (w *world) stop(id dfs.NodeID) {
	w.begin(fmt.Sprint(id, " stops"), func() { w.must(w.cluster.Start(w.t.Context(), id)) }, id)
	w.must(w.cluster.Stop(id))
}

func (w *world) crash(id dfs.NodeID) {
	w.begin(fmt.Sprint(id, " crashes"), func() {
		w.cluster.Restore(string(id), memnet.Any)
		w.must(w.cluster.Start(w.t.Context(), id))
	}, id)
	w.must(w.cluster.Crash(id))
}

func (w *world) isolate(id dfs.NodeID) {
	w.begin(fmt.Sprint(id, " is cut off"), func() { w.cluster.Restore(string(id), memnet.Any) }, id)
	w.cluster.Cut(string(id), memnet.Any)
}

func (w *world) isolateMount(dfs.NodeID) {
	if w.hasMount && len(w.undisturbed([]dfs.NodeID{mountHost})) > 0 {
		w.isolate(mountHost)
	}
}

// cutLink cuts one link between two nodes, in one direction or both.
func (w *world) cutLink(id dfs.NodeID) {
	other := pick(w.random, slices.Concat(w.nameNodes, w.dataNodes))
	if other == id || len(w.undisturbed([]dfs.NodeID{other})) == 0 {
		return
	}
	restore := func() { w.cluster.Restore(string(id), string(other)) }
	if w.random.IntN(2) == 0 {
		w.begin(fmt.Sprint(id, " cannot send to ", other), restore, id, other)
		w.cluster.CutOneWay(string(id), string(other))
		return
	}
	w.begin(fmt.Sprint(id, " is cut from ", other), restore, id, other)
	w.cluster.Cut(string(id), string(other))
}

func (w *world) delay(id dfs.NodeID) {
	delay := pick(w.random, []time.Duration{20 * time.Millisecond, 200 * time.Millisecond})
	w.begin(fmt.Sprint(id, " is delayed by ", delay), func() { w.cluster.Restore(string(id), memnet.Any) }, id)
	w.cluster.Delay(string(id), memnet.Any, delay)
}

func (w *world) slowDisk(id dfs.NodeID) {
	delay := pick(w.random, []time.Duration{30 * time.Millisecond, 300 * time.Millisecond, 1500 * time.Millisecond})
	w.begin(fmt.Sprint(id, " takes ", delay, " for an fsync"), func() { w.cluster.SlowDisk(id, 0) }, id)
	w.cluster.SlowDisk(id, delay)
}

const (
	year = 365 * 24 * time.Hour
	// clockTolerance is how far a leader's clock may be off, and still be confirmed by the others.
	clockTolerance = time.Minute
	// clockInterval is how often a leader compares its clock with the cluster's time.
	clockInterval = 5 * time.Second
)

func (w *world) wrongClock(id dfs.NodeID) {
	if !w.hasWrongClock {
		w.shiftClock(id, pick(w.random, []time.Duration{-year, -time.Hour, clockTolerance, time.Hour, year}))
	}
}

// shiftClock sets one clock at a time, since a majority that agrees is believed.
func (w *world) shiftClock(id dfs.NodeID, offset time.Duration) {
	if w.hasWrongClock {
		return
	}
	w.hasWrongClock = true
	isLone := len(w.nameNodes) == 1 && id == w.nameNodes[0]
	if offset > 0 && offset <= clockTolerance || isLone && offset > 0 && offset < year { // a lone NameNode believes a small jump
		w.timeMayBeAhead = true
	}
	w.begin(fmt.Sprint("the clock of ", id, " is off by ", offset), func() {
		w.cluster.SetClock(id, 0)
		w.hasWrongClock = false
	}, id)
	w.cluster.SetClock(id, offset)
}

// transfer asks for the leadership to go to any member, also to one that is down. That may fail.
func (w *world) transfer(dfs.NodeID) {
	target := pick(w.random, w.nameNodes)
	ctx, cancel := context.WithTimeout(w.t.Context(), 10*time.Second)
	done := make(chan struct{})
	w.begin(fmt.Sprint("a transfer to ", target), func() { <-done })
	go func() {
		defer close(done)
		defer cancel()
		err := w.admin.Transfer(ctx, string(target))
		w.record("the transfer to %s returns %v", target, err)
	}()
}

// loseDataNode takes one DataNode away for good. An acknowledged chunk has at least two replicas.
func (w *world) loseDataNode(id dfs.NodeID) {
	if w.lostDataNode || !slices.Contains(w.dataNodes, id) {
		return
	}
	w.lostDataNode = true
	w.record("%s is lost", id)
	w.must(w.cluster.Crash(id))
	w.dataNodes = slices.DeleteFunc(w.dataNodes, func(other dfs.NodeID) bool { return other == id })
}
