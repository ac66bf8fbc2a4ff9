package scenario

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// The check in this file needs no list of faults. It watches the facts of the simulation, and writes
// whenever they change. If that write fails although one majority of the voters was able and linked
// from its beginning to its end, the cluster has failed, whatever has happened to the other servers.

const (
	// writeBound is how long a change may take while a quorum is undisturbed. It allows for an election,
	// and for a client that first asks a server that is silent. docs/consistency.md states it.
	writeBound = 15 * time.Second

	worldPause = 250 * time.Millisecond // between two looks at the facts
	probePause = 30 * time.Second       // between two writes while no fact changes; the log must also be idle at times
	probeDir   = "/alive"
)

// availabilityWatch is the state of the goroutine that checks invariant 7.
type availabilityWatch struct {
	*history
	simulator Simulator
	key       string

	committed int // the index in World.Groups of the last group that is known to be committed
	writes    int
	longest   time.Duration // that a write has taken while a quorum was undisturbed
}

// watchAvailability checks invariant 7 until stop is called. Only a simulation has the facts for it.
func (r *run) watchAvailability() (stop func()) {
	if !r.Simulated {
		return func() {}
	}
	r.must("mkdir", probeDir)
	w := &availabilityWatch{history: r.history, simulator: r.simulator(), key: r.keys[root]}
	w.committed = len(w.simulator.World().Groups) - 1
	ctx, cancel := context.WithCancel(r.t.Context())
	var watching sync.WaitGroup
	watching.Go(func() { w.run(ctx) })
	return sync.OnceFunc(func() {
		cancel()
		watching.Wait()
		r.t.Logf("of %d writes with an undisturbed quorum, the slowest took %s", w.writes, w.longest.Round(time.Millisecond))
	})
}

func (w *availabilityWatch) run(ctx context.Context) {
	var probed World
	var due time.Time
	for number := 0; ctx.Err() == nil; number++ {
		world := w.simulator.World()
		if w.hasQuorum(world) && (!world.equal(probed) || time.Now().After(due)) {
			w.probe(ctx, world, fmt.Sprint(probeDir, "/", number))
			probed = world
			due = time.Now().Add(probePause)
		}
		time.Sleep(worldPause)
	}
}

// probe makes one change, and gives up when the quorum is disturbed.
func (w *availabilityWatch) probe(ctx context.Context, before World, name string) {
	began := time.Now()
	writing, cancel := context.WithCancel(ctx)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- w.write(writing, before, name) }()
	lasting := before
	for {
		select {
		case <-time.After(worldPause):
			lasting = lasting.intersect(w.simulator.World())
			if !w.hasQuorum(lasting) {
				cancel()
			}
		case err := <-result:
			lasting = lasting.intersect(w.simulator.World())
			if writing.Err() != nil || !w.hasQuorum(lasting) {
				return
			}
			w.record("the watch: mkdir %s after %s: %v", name, time.Since(began).Round(time.Millisecond), resultOf(err))
			if w.awaitsRecovery.Load() && err != nil && strings.Contains(err.Error(), "most NameNodes were rolled back") {
				return // "a change while a NameNode proves `rolled_back`" fails (CHANGELOG.md)
			}
			w.writes++
			w.longest = max(w.longest, time.Since(began))
			if err != nil {
				w.reportViolation(availability, "fault", "a write has failed after %s, although %v ran and had room, and a majority of the voters %v was linked: %v",
					time.Since(began), slices.Sorted(maps.Keys(lasting.Able)), lasting.Groups[w.committed:], err)
				return
			}
			w.committed = len(before.Groups) - 1
			return
		}
	}
}

// write takes a new client, as each command does: an old connection may get through where a new one does
// not. The client is given all voters and all servers that are able, and has to find its way.
func (w *availabilityWatch) write(ctx context.Context, world World, name string) error {
	servers := slices.AppendSeq(slices.Concat(world.Groups[w.committed:]...), maps.Keys(world.Able))
	slices.Sort(servers)
	c, err := w.simulator.ClientOf(w.key, slices.Compact(servers))
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, writeBound)
	defer cancel()
	return c.Mkdir(ctx, name)
}

// hasQuorum asks for a majority of each group that may be in force.
func (w *availabilityWatch) hasQuorum(world World) bool {
	for _, voters := range world.Groups[w.committed:] {
		if !world.hasLinked(len(voters)/2+1, voters) {
			return false
		}
	}
	return true
}

// hasLinked reports whether so many of the candidates are able, and can all connect to each other.
func (w World) hasLinked(count int, candidates []string) bool {
	if count == 0 {
		return true
	}
	for i, id := range candidates {
		if _, able := w.Able[id]; !able {
			continue
		}
		peers := filter(candidates[i+1:], func(other string) bool { return w.Links[[2]string{id, other}] && w.Links[[2]string{other, id}] })
		if w.hasLinked(count-1, peers) {
			return true
		}
	}
	return false
}

func (w World) equal(other World) bool {
	return maps.Equal(w.Able, other.Able) && maps.Equal(w.Links, other.Links) && len(w.Groups) == len(other.Groups)
}

// intersect returns what holds both in w and at a later instant. A server that has restarted between them is not able.
func (w World) intersect(later World) World {
	both := World{Able: maps.Clone(w.Able), Links: maps.Clone(w.Links), Groups: later.Groups}
	maps.DeleteFunc(both.Able, func(id string, since time.Time) bool { return !later.Able[id].Equal(since) })
	maps.DeleteFunc(both.Links, func(link [2]string, _ bool) bool { return !later.Links[link] })
	return both
}
