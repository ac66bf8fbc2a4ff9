package seat

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// seatKit is what the seats of a leader of term 7 know of nn2.
type seatKit struct {
	*Table
	mu     sync.Mutex
	there  *member.Info // who answers at its address
	asked  int
	state  member.Known
	closed []uint64 // but this nonce
	hold   chan struct{}
	tasks  sync.WaitGroup
}

func newSeatKit() *seatKit {
	k := new(seatKit)
	k.Table = New(Config{
		Address: func(id dfs.NodeID) string { return map[dfs.NodeID]string{"nn2": "there:1"}[id] },
		Known: func(dfs.NodeID) (member.Known, bool) {
			k.mu.Lock()
			defer k.mu.Unlock()
			return k.state, true
		},
		TermLed: func() uint64 { return 7 },
		Spawn:   func(f func()) bool { k.tasks.Go(f); return true },
		HangUp:  func(_ dfs.NodeID, but uint64) { k.closed = append(k.closed, but) },
		Ask: func(string) (member.Info, error) {
			if k.hold != nil {
				<-k.hold
			}
			k.mu.Lock()
			defer k.mu.Unlock()
			k.asked++
			if k.there == nil {
				return member.Info{}, errors.New("nobody there")
			}
			return *k.there, nil
		},
	})
	return k
}

// process is a start of nn2 that remembers all that it has acknowledged.
func process(count, nonce uint64) member.Info {
	return member.Info{ID: "nn2", Instance: "i2", Term: 7, LastIndex: 100, Incarnation: member.Incarnation{Count: count, Nonce: nonce}, LastTerm: 7, Ready: true}
}

func (k *seatKit) claims(t *testing.T, who member.Info, want wire.Status) {
	t.Helper()
	got, reason := k.Admit(t.Context(), Claim{Info: who})
	if got != want || (reason == "") != (want == wire.StatusOK) {
		t.Fatalf("start %d, nonce %x: status %d instead of %d, %q", who.Incarnation.Count, who.Incarnation.Nonce, got, want, reason)
	}
}

// found is a claim of one that was dialled at its address.
func (k *seatKit) found(t *testing.T, who member.Info, want wire.Status) {
	t.Helper()
	if got, reason := k.Admit(t.Context(), Claim{Info: who, There: true}); got != want {
		t.Fatalf("nonce %x: status %d instead of %d, %q", who.Incarnation.Nonce, got, want, reason)
	}
}

func (k *seatKit) responds(who member.Info) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.there = &who
}

func (k *seatKit) says(known member.Known) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.state = known
}

func TestSeatOfTheOneThatAnswers(t *testing.T) {
	k := newSeatKit()
	k.responds(process(5, 0xa))
	k.claims(t, process(5, 0xb), wire.StatusSuperseded) // a copy, that came first
	k.claims(t, process(5, 0xa), wire.StatusOK)
	k.claims(t, process(6, 0xb), wire.StatusSuperseded) // the copy was restarted
	if k.asked != 2 {
		t.Errorf("dialled back %d times: to know the holder needs none", k.asked)
	}
	k.responds(process(6, 0xc)) // the right one was
	k.claims(t, process(6, 0xc), wire.StatusOK)
	k.claims(t, process(6, 0xb), wire.StatusSuperseded) // another with the same count
	k.claims(t, process(4, 0xd), wire.StatusSuperseded) // from an older copy
	k.claims(t, process(5, 0xa), wire.StatusSuperseded) // whose place was taken
	if k.asked != 3 || len(k.closed) != 1 || k.closed[0] != 0xc {
		t.Errorf("dialled back %d times, closed all but %x", k.asked, k.closed)
	}
}

func TestSeatOfOneThatHasMoved(t *testing.T) {
	k := newSeatKit()
	k.found(t, process(5, 0xa), wire.StatusOK)
	k.claims(t, process(6, 0xb), wire.StatusOK) // nobody answers
	k.found(t, process(6, 0xc), wire.StatusSuperseded)
	k.found(t, process(5, 0xa), wire.StatusSuperseded) // it was only paused
	k.claims(t, process(6, 0xb), wire.StatusOK)
	if k.asked != 1 {
		t.Errorf("dialled back %d times", k.asked)
	}
	// An empty one that waits there to be let in has no seat.
	waiting := member.Info{ID: "nn2", Instance: "i3", Incarnation: member.Incarnation{Count: 1, Nonce: 0xd}}
	k.responds(waiting)
	k.Meet(waiting, "there:1")
	k.claims(t, process(7, 0xe), wire.StatusOK)
	// Neither has another node.
	k.responds(member.Info{ID: "nn3", Instance: "i2", Incarnation: member.Incarnation{Count: 9, Nonce: 0xf}, Ready: true})
	k.claims(t, process(8, 0xf), wire.StatusOK)
}

// TestSeatOfOneOlderThanTheCopy: who answers at the address is not believed
// because of that alone.
func TestSeatOfOneOlderThanTheCopy(t *testing.T) {
	k := newSeatKit()
	old := process(5, 0xa)
	old.LastIndex = 99
	k.found(t, process(4, 9), wire.StatusOK)
	if err := k.Remember("nn2", 0, Memory{Term: 7, Index: 100, LastTerm: 7}); err != nil {
		t.Fatal(err)
	}
	k.responds(old)
	k.claims(t, process(5, 0xb), wire.StatusOK)
}

func TestSeatNeedsMemory(t *testing.T) {
	k := newSeatKit()
	k.found(t, process(5, 0xa), wire.StatusOK)
	for _, m := range []Memory{{Term: 7, Index: 90, LastTerm: 6}, {Term: 7, Index: 100, LastTerm: 7}, {Term: 7, Index: 95, LastTerm: 7}, {Term: 6, Index: 300, LastTerm: 6}} {
		if err := k.Remember("nn2", 0, m); err != nil {
			t.Fatal(err)
		}
	}
	short, term, last := process(6, 0xb), process(6, 0xb), process(6, 0xb)
	short.LastIndex--
	term.Term--
	last.LastTerm-- // entries that were replaced by those that it acknowledged
	for _, forgetful := range []member.Info{short, term, last} {
		k.claims(t, forgetful, wire.StatusForgetful)
		k.found(t, forgetful, wire.StatusForgetful)
	}
	same := process(5, 0xa)
	same.LastIndex = 80 // said before it acknowledged more
	k.claims(t, same, wire.StatusOK)

	// The entries may go when another leads; the term may not.
	k.TermLed = func() uint64 { return 0 }
	k.found(t, term, wire.StatusForgetful)
	k.found(t, short, wire.StatusOK)

	// Another directory has acknowledged nothing.
	k.TermLed = func() uint64 { return 7 }
	other := short
	other.Instance, other.Incarnation = "i3", member.Incarnation{Count: 1, Nonce: 0xd}
	k.found(t, other, wire.StatusOK)
}

// TestSeatAsTheStateSays: a node that has just started knows nothing else.
func TestSeatAsTheStateSays(t *testing.T) {
	k := newSeatKit()
	k.says(member.Known{Instance: "i2", Incarnation: member.Incarnation{Count: 5, Nonce: 0xa}, Term: 7, Index: 100})
	k.claims(t, process(5, 0xa), wire.StatusOK)
	if k.asked != 0 {
		t.Error("dialled back although the state names the process")
	}
	k.claims(t, process(5, 0xb), wire.StatusSuperseded)
	k.claims(t, process(4, 0xb), wire.StatusSuperseded)
	short, term, other := process(6, 0xb), process(6, 0xb), process(6, 0xb)
	short.LastIndex--
	term.Term--
	other.Instance = "i3"
	k.claims(t, short, wire.StatusForgetful)
	k.claims(t, term, wire.StatusForgetful)
	k.claims(t, other, wire.StatusSuperseded)
	k.claims(t, process(6, 0xb), wire.StatusOK)
	if !k.Settled("nn2") {
		t.Error("not settled")
	}

	// The state may be behind; whoever answers shows that it is.
	k.says(member.Known{Instance: "i2", Incarnation: member.Incarnation{Count: 4, Nonce: 0x9}})
	if k.Settled("nn2") {
		t.Error("settled although the state says something new")
	}
	k.responds(process(6, 0xb))
	k.claims(t, process(6, 0xb), wire.StatusOK)
	if !k.Settled("nn2") || len(k.closed) != 1 {
		t.Errorf("closed all but %x", k.closed)
	}

	// One that came before the state told of what it lacks is refused, too.
	k.says(member.Known{Instance: "i2", Incarnation: member.Incarnation{Count: 5, Nonce: 0xa}, Term: 7, Index: 101})
	k.found(t, process(6, 0xb), wire.StatusForgetful)
	if holder, _, changes := k.Table.State("nn2"); changes != 2 || k.Settled("nn2") || k.closed[len(k.closed)-1] == 0xb {
		t.Errorf("%+v still has the seat", holder)
	}
	k.found(t, process(7, 0xc), wire.StatusForgetful)
	k.says(member.Known{Instance: "i2", Incarnation: member.Incarnation{Count: 7, Nonce: 0xc}, Term: 7, Index: 100})
	k.found(t, process(7, 0xc), wire.StatusOK)

	// A member of the configuration that the state calls removed is just joining.
	k.says(member.Known{Instance: "i9", Term: 99, Removed: true})
	k.found(t, process(7, 0xc), wire.StatusOK)
}

// TestSeatByOrder: an operator has moved a member, and the state says so to all.
func TestSeatByOrder(t *testing.T) {
	k := newSeatKit()
	k.responds(process(8, 0xa))
	k.claims(t, process(8, 0xa), wire.StatusOK)
	if err := k.Remember("nn2", 0, Memory{Term: 7, Index: 100, LastTerm: 7}); err != nil {
		t.Fatal(err)
	}
	forgetful := process(6, 0xb)
	forgetful.LastIndex--
	if got, _ := k.Admit(t.Context(), Claim{Info: forgetful, Ordered: true}); got != wire.StatusForgetful {
		t.Errorf("status %d for one that has forgotten something", got)
	}
	k.claims(t, process(8, 0xa), wire.StatusOK) // nothing has changed
	if len(k.closed) > 0 || !k.Settled("nn2") {
		t.Errorf("closed all but %x for one that may not have the seat", k.closed)
	}
	k.claims(t, process(6, 0xb), wire.StatusSuperseded)
	if got, reason := k.Admit(t.Context(), Claim{Info: process(6, 0xb), Ordered: true}); got != wire.StatusOK {
		t.Fatalf("status %d, %s", got, reason)
	}
	if err := k.Remember("nn2", 0, Memory{Term: 7}); err == nil {
		t.Error("what the one before promises still counts")
	}
	if err := k.Remember("nn2", 1, Memory{Term: 6}); err != nil {
		t.Fatal(err)
	}
	k.found(t, process(8, 0xa), wire.StatusSuperseded)
	k.claims(t, process(6, 0xb), wire.StatusOK)
	k.found(t, process(8, 0xa), wire.StatusSuperseded)
	if k.asked != 1 || len(k.closed) == 0 {
		t.Errorf("dialled back %d times, closed all but %x", k.asked, k.closed)
	}

	follower := newSeatKit()
	follower.responds(process(8, 0xa))
	follower.claims(t, process(8, 0xa), wire.StatusOK)
	follower.says(member.Known{Instance: "i2", Incarnation: member.Incarnation{Count: 6, Nonce: 0xb}})
	follower.responds(process(6, 0xb)) // the configuration has another address
	follower.claims(t, process(8, 0xa), wire.StatusSuperseded)
	follower.claims(t, process(6, 0xb), wire.StatusOK)
}

func TestClaimsShareADialBack(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		k := newSeatKit()
		k.hold = make(chan struct{})
		k.responds(process(5, 0xa))
		verdicts := make(chan wire.Status)
		for range maxClaims {
			go func() {
				verdict, _ := k.Admit(t.Context(), Claim{Info: process(5, 0xa)})
				verdicts <- verdict
			}()
		}
		virtual.Eventually(t, "all wait", func() bool {
			k.Table.mu.Lock()
			defer k.Table.mu.Unlock()
			s := k.held["nn2"]
			return s != nil && s.waiting == maxClaims
		})
		k.claims(t, process(5, 0xb), wire.StatusNotReady) // one too many
		close(k.hold)
		for range maxClaims {
			if got := <-verdicts; got != wire.StatusOK {
				t.Errorf("status %d", got)
			}
		}
		k.tasks.Wait()
		if k.asked != 1 {
			t.Errorf("dialled back %d times", k.asked)
		}
	})
}

func TestClaimsAreBoundedInTime(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		k := newSeatKit()
		k.hold = make(chan struct{})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if got, reason := k.Admit(ctx, Claim{Info: process(5, 0xa)}); got != wire.StatusNotReady || !strings.Contains(reason, "there:1") {
			t.Errorf("status %d, %q", got, reason)
		}
		close(k.hold)
		k.tasks.Wait()
	})
}

func TestSeatsOfFormerMembersAreForgotten(t *testing.T) {
	k := newSeatKit()
	members := map[dfs.NodeID]bool{}
	k.Address = func(id dfs.NodeID) string {
		if members[id] {
			return "there:1"
		}
		return ""
	}
	for i := range 5 * maxSeats {
		who := process(1, 1)
		who.ID = dfs.NodeID("nn" + dfs.RandomHex()[:8])
		members[who.ID] = i%10 == 0
		k.found(t, who, wire.StatusOK)
		members[who.ID] = true
		k.found(t, who, wire.StatusOK)
		members[who.ID] = false
	}
	if len(k.held) > maxSeats {
		t.Errorf("%d seats are kept", len(k.held))
	}
}

// A follower sees no acknowledgements itself, so it goes by what the state says of a member.
func TestFollowerRefusesAShortLog(t *testing.T) {
	k := newSeatKit()
	k.TermLed = func() uint64 { return 0 }
	k.says(member.Known{Instance: "i2", Incarnation: member.Incarnation{Count: 5, Nonce: 0xa}, Term: 7, Index: 100})
	short := process(6, 0xb)
	short.LastIndex--
	k.found(t, short, wire.StatusForgetful)
	k.found(t, process(6, 0xb), wire.StatusOK)
}
