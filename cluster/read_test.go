package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestReadIndex(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		leader := leaderOf(t, nodes...)
		ctx := testContext(t)
		if err := leader.ReadIndex(ctx); err != nil {
			t.Fatal(err)
		}
		for _, n := range others(nodes, leader) {
			wantCode(t, n.ReadIndex(ctx), dfs.NotLeader)
		}
		alone := newNode(t, "nn9").start()
		leaderOf(t, alone)
		if err := alone.ReadIndex(ctx); err != nil {
			t.Errorf("a group of one: %v", err)
		}
	})
}

// TestReadsSeeAcknowledgedEntries changes the leader again and again while
// entries are applied and, each time one is acknowledged, read back through
// every node that is willing to answer.
func TestReadsSeeAcknowledgedEntries(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		ctx := testContext(t)
		var acknowledged, reads atomic.Int64
		stop := make(chan struct{})
		var tasks sync.WaitGroup
		for writer := range 3 {
			tasks.Go(func() {
				for i := 0; ; i++ {
					select {
					case <-stop:
						return
					default:
					}
					time.Sleep(time.Millisecond)
					entry := fmt.Sprintf("%d-%d", writer, i)
					if !applyAnywhere(ctx, nodes, entry) {
						continue
					}
					acknowledged.Add(1)
					for _, n := range nodes {
						if n.ReadIndex(ctx) != nil {
							continue
						}
						reads.Add(1)
						if !slices.Contains(n.machine.entries(), entry) {
							t.Errorf("%s does not hold the acknowledged entry %s", n.cfg.ID, entry)
							return
						}
					}
				}
			})
		}
		for range 4 {
			seen := reads.Load()
			virtual.Eventually(t, "reads succeed", func() bool { return reads.Load() > seen+20 })
			// A leader that is not one any longer is no failure of the transfer.
			if err := leaderOf(t, nodes...).Transfer(ctx, ""); err != nil && dfs.CodeOf(err) != dfs.NotLeader && dfs.CodeOf(err) != dfs.Unavailable {
				t.Error(err)
			}
		}
		close(stop)
		tasks.Wait()
		t.Logf("%d entries acknowledged, %d reads", acknowledged.Load(), reads.Load())
	})
}

// applyAnywhere tells whether some node acknowledged entry.
func applyAnywhere(ctx context.Context, nodes []*node, entry string) bool {
	for _, n := range nodes {
		if _, err := n.Apply(ctx, []byte(entry)); err == nil {
			return true
		}
	}
	return false
}

func TestReadRoundsAreShared(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var tasks sync.WaitGroup
		begun, release := make(chan struct{}), make(chan error)
		var rounds atomic.Int32
		q := readRounds{
			spawn: func(f func()) bool { tasks.Go(f); return true },
			check: func() error {
				rounds.Add(1)
				begun <- struct{}{}
				return <-release
			},
		}
		ctx := testContext(t)
		first := make(chan error)
		go func() { first <- q.join(ctx) }()
		<-begun

		// These come while the first round is under way: it may have begun before
		// what they must see, so they share the next one.
		const readers = 10
		later := make(chan error)
		for range readers {
			go func() { later <- q.join(ctx) }()
		}
		synctest.Wait()
		release <- nil
		if err := <-first; err != nil {
			t.Error(err)
		}
		<-begun
		select {
		case err := <-later:
			t.Fatalf("a read got the answer of a round that began before it: %v", err)
		default:
		}
		lost := errors.New("not the leader")
		release <- lost
		for range readers {
			if err := <-later; !errors.Is(err, lost) {
				t.Errorf("a read got %v", err)
			}
		}
		tasks.Wait()
		if got := rounds.Load(); got != 2 {
			t.Errorf("%d rounds", got)
		}
	})
}

func TestReadRoundEndsWithItsReader(t *testing.T) {
	t.Parallel()
	var tasks sync.WaitGroup
	release := make(chan struct{})
	q := readRounds{
		spawn: func(f func()) bool { tasks.Go(f); return true },
		check: func() error { <-release; return nil },
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	wantCode(t, q.join(ctx), dfs.Timeout)
	close(release)
	tasks.Wait()
	q.spawn = func(func()) bool { return false }
	wantCode(t, q.join(context.Background()), dfs.NotLeader)
}

// stubbornLeader starts a group whose leader believes in itself for minutes after it has
// lost the others. Its heartbeats are rare, but its replication keeps the followers.
func stubbornLeader(t *testing.T) (leader *node, followers []*node) {
	t.Helper()
	nodes := newGroup(t, 3, func(c *Config) {
		if c.ID == "nn1" {
			c.Timing = DefaultTiming()
			c.Timing.HeartbeatTimeout, c.Timing.ElectionTimeout, c.Timing.LeaderLease = time.Minute, time.Minute, time.Minute
		}
	})
	makeLeader(t, nodes, nodes[0])
	return nodes[0], nodes[1:]
}

// wantNoRead calls meanwhile when the read is under way.
func wantNoRead(t *testing.T, deposed *node, meanwhile func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	time.AfterFunc(100*time.Millisecond, meanwhile)
	if err := deposed.ReadIndex(ctx); err == nil {
		t.Errorf("a deposed leader allows a read; it holds %q", deposed.machine.entries())
	}
	if !deposed.IsLeader() {
		t.Error("the old leader knows that it is deposed: this test shows nothing")
	}
	deposed.crash()
}

func TestDeposedLeaderRefusesReads(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		old, rest := stubbornLeader(t)
		memnet.For(t).Cut(old.host, memnet.Any)
		apply(t, rest, "a")
		wantNoRead(t, old, func() {})
	})
}

// TestAnswersFromBeforeAPauseConfirmNothing does to a leader what stopping its
// process for some seconds does: answers of its followers wait in its sockets,
// a new leader is elected, and then a read and the old answers come in together.
func TestAnswersFromBeforeAPauseConfirmNothing(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		old, rest := stubbornLeader(t)
		links := memnet.For(t)
		for _, n := range rest {
			n.transport.CloseStreams() // so that the next leader has to dial, and cannot tell the old one
		}
		time.Sleep(time.Second)
		if err := old.ReadIndex(testContext(t)); err != nil { // opens connections for heartbeats
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond)
		links.CutOneWay(memnet.Any, old.host)
		old.raft.VerifyLeader() // sends heartbeats now
		time.Sleep(time.Millisecond)
		for _, n := range rest {
			links.CutOneWay(old.host, n.host)
		}
		apply(t, rest, "a")
		wantNoRead(t, old, func() { links.Restore(memnet.Any, old.host) })
	})
}
