package leader

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/test/testbed/fsmtest"
)

// fakeNet is who reaches whom. To dial takes 100 ms.
type fakeNet struct {
	mu   sync.Mutex
	gone map[string]bool // "nn1 http://dn1" does not reach it
	slow bool            // what the leader does not reach takes the connection
	*fsmtest.Machine
}

func newFakeNet(t *testing.T, nodes ...dfs.NodeID) *fakeNet {
	f := &fakeNet{gone: make(map[string]bool), Machine: fsmtest.New(t)}
	f.Apply(&fsm.SetMember{ID: "nn2", Instance: "nn2", URL: "http://nn2", RaftAddr: "nn2:7000"})
	for _, id := range nodes {
		f.Apply(&fsm.Heartbeats{Reports: []fsm.NodeReport{{Node: f.Register(id), Incarnation: 1, Seq: 1}}})
	}
	return f
}

func (f *fakeNet) prober() *Prober {
	return &Prober{self: newSelf(f.Machine.Machine), Dialer: f, suspectAfter: 6 * time.Second, unreachableAfter: 20 * time.Second, maxWaiting: 10}
}

func (f *fakeNet) cut(off bool, paths ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, path := range paths {
		f.gone[path] = off
	}
}

func (f *fakeNet) reaches(who dfs.NodeID, url string) bool {
	time.Sleep(100 * time.Millisecond)
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.gone[string(who)+" "+url]
}

func (f *fakeNet) Dial(_ context.Context, url string, want probe.Want) (response probe.Response, problem probe.Problem) {
	if !f.reaches("nn1", url) {
		return probe.Response{Slow: f.slow}, protocol.ReachTimeout
	}
	response.ID = want.ID
	return response, ""
}

func (f *fakeNet) Ask(_ context.Context, witness probe.Witness, request protocol.ReachRequest) (reached, ok bool) {
	if !f.reaches("nn1", witness.URL) {
		return false, false
	}
	return f.reaches(witness.ID, request.URL), true
}

// A DataNode counts when the leader and another have reached it, and no more when
// nobody has for a while.
func TestDataNodeCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeNet(t, "dn1", "dn2", "dn3")
		ctx, cancel := context.WithCancel(t.Context())
		c := newDataNodeContacts(ctx, f.prober())
		ended := make(chan error)
		go func() { ended <- c.Run() }()
		newcomer := Claim{ID: "dn4", URL: "http://dn4", Instance: "dn4", Incarnation: 1}
		others := []string{"nn2 http://dn4", "dn1 http://dn4", "dn2 http://dn4", "dn3 http://dn4"}
		f.cut(true, others...)
		if err := c.Admit(t.Context(), newcomer, false, false); dfs.CodeOf(err) != dfs.Unreachable {
			t.Errorf("only the leader reaches it: %v", err)
		}
		f.cut(false, others...)
		time.Sleep(admissionRetry)
		if err := c.Admit(t.Context(), newcomer, false, false); dfs.CodeOf(err) != dfs.Unreachable {
			t.Errorf("while it is dialled again: %v", err)
		}
		time.Sleep(admissionRetry)
		if err := c.Admit(t.Context(), newcomer, false, false); err != nil {
			t.Errorf("all reach it: %v", err)
		}

		known := Claim{ID: "dn1", URL: "http://dn1", Instance: "dn1", Incarnation: 1}
		f.cut(true, "nn1 http://dn1", "nn2 http://dn1", "dn2 http://dn1", "dn3 http://dn1")
		refused := time.Duration(0)
		for began := time.Now(); refused == 0 && time.Since(began) < time.Minute; time.Sleep(time.Second) {
			for _, id := range []dfs.NodeID{"dn2", "dn3"} {
				_ = c.Admit(t.Context(), Claim{ID: id, URL: "http://" + string(id), Instance: string(id), Incarnation: 1}, true, true)
			}
			if c.Admit(t.Context(), known, true, true) != nil {
				refused = time.Since(began)
			}
			c.Round()
		}
		if refused < c.unreachableAfter {
			t.Errorf("what nobody reaches is refused after %s; want %s or a little more", refused, c.unreachableAfter)
		}
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

func TestAStarvedServerKeepsItsOwnDataNode(t *testing.T) {
	for name, c := range map[string]struct {
		own          dfs.NodeID
		slow, counts bool
		unreached    string // besides the leader's probe
	}{
		"its own, without a witness":      {"dn1", true, true, "nn1 http://nn2"},
		"a witness fails, too":            {"dn1", true, false, "nn2 http://dn1"},
		"its address takes no connection": {"dn1", false, false, "nn1 http://nn2"},
		"that of another process":         {"dn2", true, false, "nn1 http://nn2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeNet(t, "dn1")
			f.slow = c.slow
			f.cut(true, "nn1 http://dn1", c.unreached)
			prober := f.prober()
			prober.ownDataNode = c.own
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			nodes := newDataNodeContacts(ctx, prober)
			go func() { _ = nodes.Run() }() // it ends with ctx
			claim := Claim{ID: "dn1", URL: "http://dn1", Instance: "dn1", Incarnation: 2}
			for round := range 6 {
				err := nodes.Admit(ctx, claim, true, false)
				shown := health.DataNode{ID: "dn1"}
				nodes.Describe(&shown)
				if (err == nil) != c.counts || (shown.Unreachable == "") != c.counts {
					t.Errorf("%s, round %d: %v; the status says %q", name, round, err, shown.Unreachable)
				}
				nodes.Round()
				time.Sleep(10 * time.Second)
			}
		})
	}
}

// fakePeers is a group of three whose leader hands over.
type fakePeers struct {
	successors []dfs.NodeID
	last       time.Time
	rejection  error
}

func (p *fakePeers) Members() ([]cluster.Member, error) {
	return []cluster.Member{{ID: "nn1", Voter: true}, {ID: "nn2"}, {ID: "nn3", Voter: true}}, nil
}
func (p *fakePeers) URLOf(id dfs.NodeID) string              { return "http://" + string(id) }
func (p *fakePeers) GuessedURL() string                      { return "" }
func (p *fakePeers) RecordURL(context.Context, string) error { return nil }
func (p *fakePeers) HandedOver() time.Time                   { return p.last }
func (p *fakePeers) HandOver(_ context.Context, to dfs.NodeID) error {
	p.successors, p.last = append(p.successors, to), time.Now()
	return p.rejection
}

// A leader that no other NameNode reaches hands over to one with a vote, and does not
// do so again and again.
func TestUnreachableLeaderHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, peers := newFakeNet(t), new(fakePeers)
		c := newNameNodeContacts(t.Context(), f.prober(), peers)
		f.cut(true, "nn2 http://nn1")
		if c.LookAround(); len(peers.successors) > 0 {
			t.Error("one of two reaches it, and it hands over")
		}
		f.cut(true, "nn3 http://nn1")
		c.LookAround()
		c.LookAround()
		if len(peers.successors) != 1 || peers.successors[0] != "nn3" {
			t.Errorf("it hands over to %v; want nn3, once", peers.successors)
		}
		time.Sleep(handOverPause)
		if c.LookAround(); len(peers.successors) != 2 {
			t.Errorf("elected again, it hands over to %v", peers.successors)
		}
		f.cut(false, "nn3 http://nn1")
		c.LookAround()
		f.cut(true, "nn3 http://nn1")
		if c.LookAround(); len(peers.successors) != 3 {
			t.Errorf("behind a new firewall, it hands over to %v", peers.successors)
		}
		time.Sleep(handOverPause)
		peers.rejection = errors.New("it is not fit")
		if c.LookAround(); !slices.Equal(peers.successors[3:], []dfs.NodeID{"nn3", ""}) {
			t.Errorf("without a fit voter, it tries %q", peers.successors[3:])
		}
	})
}
