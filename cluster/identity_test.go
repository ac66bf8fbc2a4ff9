package cluster

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/cluster/internal/seat"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// counting makes members count their starts, as NameNodes do.
func counting(c *Config) { c.Incarnation.Count = 1 }

// startAgain starts a member once more from its directory.
func (n *node) startAgain() *node {
	n.t.Helper()
	n.cfg.Incarnation.Count++
	return n.start()
}

// copyOf prepares a member that runs from a copy of the directory of n, which
// must be stopped, at an address of its own.
func copyOf(t *testing.T, n *node) *node {
	t.Helper()
	c := newNode(t, n.cfg.ID)
	c.cfg.Dir = filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(c.cfg.Dir, os.DirFS(n.cfg.Dir)); err != nil {
		t.Fatal(err)
	}
	c.cfg.Instance, c.cfg.Incarnation = n.cfg.Instance, n.cfg.Incarnation
	c.cfg.Advertise = c.cfg.RaftAddr
	return c
}

// rejections collects what a member is told of its seat.
func (n *node) rejections() <-chan error {
	refused := make(chan error, 1)
	n.cfg.Refused = func(err error) {
		select {
		case refused <- err:
		default:
		}
	}
	return refused
}

func awaitRejection(t *testing.T, refused <-chan error) {
	t.Helper()
	wantCode(t, receive(t, "it is refused", refused), dfs.Conflict)
}

// checkSeat asks the leader about a process.
func checkSeat(t *testing.T, leader, n *node) error {
	t.Helper()
	ctx := testContext(t)
	return leader.CheckSeat(ctx, n.cfg.ID, n.cfg.Instance, n.Incarnation(), n.RaftAddr())
}

// takeSeat has a process take the seat of a member that lives.
func takeSeat(t *testing.T, leader, n *node) error {
	ctx := testContext(t)
	return leader.TakeSeat(ctx, n.cfg.ID, n.cfg.Instance, n.Incarnation(), n.RaftAddr())
}

// move lets the group know where a process is now.
func move(t *testing.T, leader, n *node) {
	t.Helper()
	if err := checkSeat(t, leader, n); err != nil {
		t.Fatal(err)
	}
	ctx := testContext(t)
	if err := leader.UpdateAddress(ctx, n.cfg.ID, n.RaftAddr()); err != nil {
		t.Fatal(err)
	}
}

// settle waits until all members know each other.
func settle(t *testing.T, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		for _, other := range others(nodes, n) {
			if other.cfg.ID == n.cfg.ID {
				continue
			}
			virtual.Eventually(t, string(n.cfg.ID)+" knows who is "+string(other.cfg.ID), func() bool {
				holder, _, _ := n.port.Seats.State(other.cfg.ID)
				return holder == other.Incarnation()
			})
		}
	}
}

// TestCopyIsRefused starts a copy of a member that runs, three times.
func TestCopyIsRefused(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3, counting)
		leader := leaderOf(t, nodes...)
		original := others(nodes, leader)[0]
		apply(t, nodes, "a")
		awaitEntry(t, original, "a")
		original.stop()
		clone := copyOf(t, original)
		original.startAgain()
		apply(t, nodes, "b")
		awaitEntry(t, original, "b")
		settle(t, nodes...)
		for range 2 { // with the same count as the original's, and then with a higher one
			refused := clone.rejections()
			clone.startAgain()
			awaitRejection(t, refused)
			err := checkSeat(t, leader, clone)
			wantCode(t, err, dfs.Conflict)
			wantCode(t, leader.UpdateAddress(testContext(t), clone.cfg.ID, clone.RaftAddr()), dfs.Conflict)
			clone.stop()
		}
		// The members start anew and remember nothing; the copy comes first.
		for _, n := range others(nodes, original) {
			n.stop()
			n.startAgain()
		}
		leader = leaderOf(t, nodes...)
		clone.startAgain()
		if leader.cfg.ID == clone.cfg.ID {
			wantCode(t, checkSeat(t, leader, clone), dfs.Conflict)
		}
		for _, n := range others(nodes, original) {
			if _, err := clone.port.Dial(raft.ServerAddress(n.RaftAddr()), virtual.Timeout); dfs.CodeOf(err) != dfs.Conflict {
				t.Errorf("%s talks raft to a copy: %v", n.cfg.ID, err)
			}
		}
		apply(t, nodes, "c")
		awaitEntry(t, original, "c")
		if got := clone.machine.entries(); len(got) > 1 {
			t.Errorf("the copy was sent %q", got)
		}
	})
}

// TestMovedMember: the old process is gone, and comes back after the new one was
// taken in.
func TestMovedMember(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3, counting)
		leader := leaderOf(t, nodes...)
		original := others(nodes, leader)[0]
		original.stop()
		moved := copyOf(t, original)
		moved.startAgain()
		move(t, leader, moved)
		apply(t, []*node{leader}, "a")
		awaitEntry(t, moved, "a")

		refused := original.rejections()
		original.startAgain()
		awaitRejection(t, refused)
		wantCode(t, checkSeat(t, leader, original), dfs.Conflict)
		original.stop()
		original.cfg.Incarnation.Count = 100 // it was restarted again and again
		original.startAgain()
		awaitRejection(t, refused)
		apply(t, []*node{leader}, "b")
		awaitEntry(t, moved, "b")
	})
}

// TestReaddressedMember: an operator has the copy take the place of the original,
// which lives.
func TestReaddressedMember(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3, counting)
		leader := leaderOf(t, nodes...)
		original := others(nodes, leader)[0]
		original.stop()
		clone := copyOf(t, original)
		refused := original.rejections()
		original.startAgain()
		apply(t, nodes, "a")
		awaitEntry(t, original, "a")
		settle(t, nodes...)
		clone.startAgain()
		wantCode(t, checkSeat(t, leader, clone), dfs.Conflict)

		err := takeSeat(t, leader, clone)
		wantCode(t, err, dfs.Conflict) // it lacks what the original has acknowledged
		if !strings.Contains(err.Error(), "comes back with") {
			t.Error(err)
		}
		clone.stop()
		if err := checkSeat(t, leader, original); err != nil {
			t.Errorf("the original has lost its seat to one that may not have it: %v", err)
		}
		apply(t, nodes, "still")
		awaitEntry(t, original, "still")
		select {
		case err := <-refused:
			t.Errorf("the original: %v", err)
		default:
		}
		original.stop()
		fresh := copyOf(t, original) // it lacks nothing
		original.startAgain()
		fresh.startAgain()
		if err := takeSeat(t, leader, fresh); err != nil {
			t.Fatal(err)
		}
		move(t, leader, fresh)
		apply(t, append(others(nodes, original), fresh), "b")
		awaitEntry(t, fresh, "b")
		awaitRejection(t, refused)
	})
}

// TestOldMetaDirIsRefused puts an old copy in the place of a member's directory.
func TestOldMetaDirIsRefused(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var says atomic.Pointer[member.Known]
		nodes := newGroup(t, 3, counting, func(c *Config) {
			c.Known = func(id dfs.NodeID) (member.Known, bool) {
				if k := says.Load(); k != nil && id == "nn2" {
					return *k, true
				}
				return member.Known{}, false
			}
		})
		leader, victim, follower := nodes[0], nodes[1], nodes[2]
		makeLeader(t, nodes, leader)
		applyMany(t, leader, "a", 5)
		awaitEntry(t, victim, "a4")
		victim.stop()
		old := copyOf(t, victim)
		victim.startAgain()
		applyMany(t, leader, "b", 5)
		awaitEntry(t, victim, "b4")
		virtual.Eventually(t, "the leader hears what the victim holds", func() bool {
			_, acked, _ := leader.port.Seats.State("nn2")
			return acked.Index == leader.raft.LastIndex()
		})
		was := victim.Incarnation()
		victim.stop()

		// It comes back at the address of the victim.
		old.cfg.RaftAddr, old.cfg.Advertise = victim.cfg.RaftAddr, victim.cfg.RaftAddr
		old.cfg.Incarnation.Count = victim.cfg.Incarnation.Count
		refused := old.rejections()
		old.startAgain()
		awaitRejection(t, refused)
		err := checkSeat(t, leader, old)
		wantCode(t, err, dfs.Conflict)
		if !strings.Contains(err.Error(), "has acknowledged entries up to") || !strings.Contains(err.Error(), "dfs admin remove nn2") {
			t.Error(err)
		}
		if got := old.machine.entries(); len(got) > 5 {
			t.Errorf("it was sent %q", got)
		}

		// A follower has seen nothing itself, and goes by the state. It may have let
		// the copy in before that said so.
		says.Store(&member.Known{Instance: victim.cfg.Instance, Incarnation: was, Term: leader.Term(), Index: leader.CommitIndex()})
		if _, err := old.port.Dial(raft.ServerAddress(follower.RaftAddr()), virtual.Timeout); dfs.CodeOf(err) != dfs.Conflict {
			t.Errorf("a follower talks raft to an old copy: %v", err)
		}
		old.stop()
		victim.startAgain()
		apply(t, []*node{leader}, "c")
		awaitEntry(t, victim, "c")
	})
}

// TestRolledBackTermIsRefused: a copy from before a vote holds all entries.
func TestRolledBackTermIsRefused(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3, counting)
		leader := leaderOf(t, nodes...)
		victim := others(nodes, leader)[0]
		virtual.Eventually(t, "the leader hears from the victim", func() bool {
			_, acked, _ := leader.port.Seats.State(victim.cfg.ID)
			return acked.Term == leader.Term()
		})
		victim.stop()
		victim.editStore(func(s *raftdir.Store) error { return s.SetUint64([]byte("CurrentTerm"), leader.Term()-1) })
		refused := victim.rejections()
		victim.startAgain()
		awaitRejection(t, refused)
		wantCode(t, checkSeat(t, leader, victim), dfs.Conflict)
	})
}

// TestMemberCutOffOneWay can reach the others and not be reached.
func TestMemberCutOffOneWay(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3, counting)
		leader := leaderOf(t, nodes...)
		cut := others(nodes, leader)[0]
		cut.stop()
		listen(t, "other", cut.cfg.RaftAddr)
		cut.cfg.Listener = listen(t, "other", "127.0.0.1:0")
		cut.startAgain()
		begun := time.Now()
		for _, n := range others(nodes, cut) {
			// Its own pre-votes claim the seat, and may take all places that wait for the dial-back.
			virtual.Eventually(t, n.host+" gives it the seat", func() bool {
				holder, _, _ := n.port.Seats.State(cut.cfg.ID)
				return holder == cut.Incarnation()
			})
			conn, err := cut.port.Dial(raft.ServerAddress(n.RaftAddr()), virtual.Timeout)
			if err != nil {
				t.Fatal(err)
			}
			conn.Close()
		}
		if took := time.Since(begun); took > 10*time.Second {
			t.Errorf("it took %s", took)
		}
		wantCode(t, checkSeat(t, leader, cut), dfs.Unavailable)
	})
}

// TestOtherGenerationIsRefused: a member of before a restore comes back.
func TestOtherGenerationIsRefused(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		generations := make(map[string]*atomic.Uint64)
		nodes := newGroup(t, 3, func(c *Config) {
			g := new(atomic.Uint64)
			generations[c.Dir] = g
			c.Generation = g.Load
		})
		leader := leaderOf(t, nodes...)
		late := others(nodes, leader)[0]
		late.stop()
		for _, n := range others(nodes, late) {
			generations[n.cfg.Dir].Store(5)
		}
		refused := late.rejections()
		late.start()
		awaitRejection(t, refused)
		for _, n := range others(nodes, late) {
			if _, err := late.port.Dial(raft.ServerAddress(n.RaftAddr()), virtual.Timeout); dfs.CodeOf(err) != dfs.Conflict || !strings.Contains(err.Error(), "generation 5") {
				t.Errorf("%s talks to another generation: %v", n.cfg.ID, err)
			}
		}
		apply(t, others(nodes, late), "a")
	})
}

// TestReplacedMajorityDoesNotLead: two members of a generation that was replaced can
// elect each other, but neither takes over while the third says what has happened.
func TestReplacedMajorityDoesNotLead(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		apply(t, nodes, "a")
		awaitEntryOnAll(t, nodes, "a")
		for _, n := range nodes {
			n.stop()
		}
		renewed, old := nodes[0], nodes[1:]
		renewed.cfg.Generation = func() uint64 { return 5 }
		renewed.start()
		var led atomic.Bool
		for _, n := range old {
			n.cfg.Lead = func(context.Context, *Group) error { led.Store(true); return nil }
			n.start()
			if _, err := n.port.Probe(t.Context(), renewed.RaftAddr(), renewed.cfg.ID); err != nil { // as it does every second
				t.Fatal(err)
			}
		}
		term := old[0].Term()
		time.Sleep(20 * time.Second)
		if elections := old[0].Term() - term; elections < 2 {
			t.Errorf("%d elections", elections)
		}
		if led.Load() {
			t.Error("a member of the replaced generation has taken over")
		}
	})
}

func TestProgress(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3, counting)
		leader := leaderOf(t, nodes...)
		applyMany(t, leader, "a", 10)
		settle(t, nodes...)
		want := leader.CommitIndex()
		virtual.Eventually(t, "all have come so far", func() bool {
			all := leader.Progress()
			for _, p := range all {
				if p.Index != want || p.Term != leader.Term() {
					return false
				}
			}
			return len(all) == 3
		})
		for _, p := range leader.Progress() {
			for _, n := range nodes {
				if n.cfg.ID == p.ID && n.Incarnation() != p.Incarnation {
					t.Errorf("%+v", p)
				}
			}
		}
		// What is not committed may go again.
		if err := leader.port.Seats.Remember(nodes[1].cfg.ID, 0, seat.Memory{Term: leader.Term(), Index: want + 100}); err != nil {
			t.Fatal(err)
		}
		for _, p := range leader.Progress() {
			if p.Index != want {
				t.Errorf("%+v", p)
			}
		}
		if got := others(nodes, leader)[0].Progress(); got != nil {
			t.Errorf("a follower says %+v", got)
		}
	})
}

func TestMemberInfos(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3, counting, func(c *Config) { c.Version, c.Levels = "v"+string(c.ID), member.Levels{Min: 1, Max: 3} })
		gone := nodes[2]
		gone.stop()
		ctx := testContext(t)
		infos, err := nodes[0].MemberInfos(ctx)
		if err != nil || len(infos) != 3 {
			t.Fatalf("%+v, error %v", infos, err)
		}
		for i, info := range infos {
			id := nodes[i].cfg.ID
			switch {
			case info.Member.ID != id:
				t.Errorf("%+v", info)
			case id == gone.cfg.ID:
				wantCode(t, info.Err, dfs.Unavailable)
			case info.Err != nil || info.PeerInfo.Version != "v"+string(id) || info.PeerInfo.Levels != (member.Levels{Min: 1, Max: 3}) || info.PeerInfo.Incarnation != nodes[i].Incarnation():
				t.Errorf("%+v", info)
			}
		}
	})
}

// TestLeaderCorrectsItsAddress: there is nobody else to tell the group.
func TestLeaderCorrectsItsAddress(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newGroup(t, 1)[0]
		n.stop()
		old := n.cfg.RaftAddr
		n.cfg.Peers = nil
		n.cfg.RaftAddr = memnet.For(t).Addr()
		n.start()
		apply(t, []*node{n}, "a")
		if n.AddressSaid() || !n.NeedsAddressUpdate() {
			t.Errorf("said: %t, needs an update: %t", n.AddressSaid(), n.NeedsAddressUpdate())
		}
		if m, _ := memberOf(t, n, "nn1"); m.RaftAddr != old {
			t.Errorf("%s was guessed, and the group knows it now", m.RaftAddr)
		}
		n.stop()
		n.cfg.Advertise = n.cfg.RaftAddr
		n.start()
		virtual.Eventually(t, "the group knows", func() bool {
			m, _ := memberOf(t, n, "nn1")
			return m.RaftAddr == n.cfg.RaftAddr && !n.NeedsAddressUpdate()
		})
	})
}

// TestGuessedAddressIsNoNews: the group may know better.
func TestGuessedAddressIsNoNews(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		n := others(nodes, leaderOf(t, nodes...))[0]
		n.stop()
		link := listen(t, "other", n.cfg.RaftAddr) // leads to it, as a name or a mapped port does
		n.cfg.RaftAddr, n.cfg.Peers = memnet.For(t).Addr(), nil
		n.start()
		if !n.NeedsAddressUpdate() {
			t.Error("nobody answers where the group looks for it, and it does not mind")
		}
		go relay(link, memnet.For(t).Host("other"), n.cfg.RaftAddr)
		if n.NeedsAddressUpdate() {
			t.Error("it is reached where the group looks for it, and wants to be elsewhere")
		}
	})
}

func TestJoinOfOneThatIsTooOld(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		leader := newGroup(t, 1, func(c *Config) {
			c.Level, c.Levels, c.Version = func() uint64 { return 2 }, member.Levels{Min: 1, Max: 2}, "v2.0"
		})[0]
		joiner := newNode(t, "nn2")
		joiner.cfg.Join, joiner.cfg.Version = true, "v1.9"
		joiner.start()
		ctx := testContext(t)
		err := leader.Join(ctx, "nn2", joiner.RaftAddr())
		wantCode(t, err, dfs.Conflict)
		if !strings.Contains(err.Error(), "v1.9") || !strings.Contains(err.Error(), "install version v2.0 or newer") {
			t.Error(err)
		}
		joiner.stop()
		joiner.cfg.Levels = member.Levels{Min: 1, Max: 2}
		joiner.start()
		if err := leader.Join(ctx, "nn2", joiner.RaftAddr()); err != nil {
			t.Fatal(err)
		}
		awaitVoter(t, leader, "nn2")
	})
}

// The others must not elect a member whose floor they do not reach, and it must not follow them.
func TestNoRaftWithMembersBelowTheFloor(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		leader := leaderOf(t, nodes...)
		raised := nodes[0]
		if raised == leader {
			raised = nodes[1]
		}
		restart := func(floor uint64) {
			raised.stop()
			raised.cfg.Floor, raised.cfg.Levels = floor, member.Levels{Min: 1, Max: 2}
			raised.start()
		}
		expectNoLeader := func(when string) {
			time.Sleep(time.Minute)
			if id, _, ok := raised.Leader(); ok {
				t.Fatalf("%s, it takes %s for the leader", when, id)
			}
		}
		restart(2)
		expectNoLeader("while another leads")
		leader.stop()
		expectNoLeader("when it could get the vote of another")
		restart(0)
		virtual.Eventually(t, "it takes part again", func() bool { _, _, ok := raised.Leader(); return ok })
	})
}

// TestSnapshotNeedsItsDirectory: what lies there now may be somebody else's.
func TestSnapshotNeedsItsDirectory(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var gone atomic.Bool
		n := newGroup(t, 1, func(c *Config) {
			c.Check = func() error {
				if gone.Load() {
					return dfs.Errorf(dfs.Conflict, "another directory")
				}
				return nil
			}
		})[0]
		apply(t, []*node{n}, "a")
		gone.Store(true)
		ctx := testContext(t)
		_, err := n.Snapshot(ctx)
		wantCode(t, err, dfs.Unavailable)
		if last, err := n.dir.Snapshots.Last(); err != nil || last != 0 {
			t.Errorf("there is one up to %d, error %v", last, err)
		}
	})
}

func TestRefusedIsCalledOnceASecond(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		calls := 0
		r := &rejections{life: newLifecycle(nil), report: func(error) { calls++ }}
		for range 100 {
			r.record(dfs.Errorf(dfs.Conflict, "no"))
		}
		time.Sleep(refusedEvery)
		r.record(dfs.Errorf(dfs.Conflict, "no"))
		if calls != 2 {
			t.Errorf("called %d times", calls)
		}
	})
}

// relay passes connections on until link is closed.
func relay(link net.Listener, host *memnet.Host, addr string) {
	for {
		from, err := link.Accept()
		if err != nil {
			return
		}
		to, err := host.DialContext(context.Background(), "tcp", addr)
		if err != nil {
			from.Close()
			continue
		}
		for _, way := range [][2]net.Conn{{from, to}, {to, from}} {
			go func() {
				_, _ = io.Copy(way[0], way[1]) // ends with either
				from.Close()
				to.Close()
			}()
		}
	}
}
