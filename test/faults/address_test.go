//go:build linux

package faults

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	addressRounds = 1                // in a short run
	deadURL       = "http://%s:9"    // nobody listens on the discard port
	judgingTime   = 16 * time.Second // in which daemons would be judged
)

// newAddresses is a cluster on machines of their own, that soon notices who
// cannot be reached.
func newAddresses(t *testing.T, dataNodes int) *healing {
	t.Helper()
	return newHealing(t, dataNodes, func(o *faults.Options) {
		o.Network = faults.Namespaces
		o.NameNodeFlags = []string{"-suspect-after", "2s", "-down-after", "4s", "-heartbeat", "500ms"}
		o.DataNodeFlags = []string{"-heartbeat", "500ms"}
		o.Timeout = 5 * time.Second
	})
}

// TestWrongAddresses: daemons that say that they are where nobody reaches them,
// or somebody else is, do not count there, and the group goes on.
func TestWrongAddresses(t *testing.T) {
	h := newAddresses(t, 3)
	h.fill(9)
	l := newLedger(t, h.b)
	selves := map[string]string{
		"nobody": fmt.Sprintf(deadURL, hostOf(h.b.URL("dn3"))), "forgotten": "", "another's": h.b.URL("dn1"), "loopback": "http://127.0.0.1:7188",
	}
	names := []string{"nobody", "forgotten", "another's", "loopback"}
	first := h.random.IntN(len(names))
	for round := range slowRounds(addressRounds) {
		work := newLoad(t, h.c, l, h.random, fmt.Sprintf("address-%d", round), 1, 2*chunkSize)
		work.start(t.Context())
		name := names[(first+round)%len(names)]
		began := time.Now()
		lap := func(what string) {
			t.Logf("%s: %s", what, time.Since(began).Round(time.Millisecond))
			began = time.Now()
		}
		h.wrongSelf(name, selves[name])
		lap("a DataNode with the URL of " + name)
		h.deadLeader(l)
		lap("a leader at a dead URL")
		joined := h.joinWithoutAdvertise(l)
		lap("a NameNode that was not told its URL")
		work.quit()
		h.checkLoad(l)
		if err := admin.New(h.c).RemoveMember(t.Context(), h.b.Member(joined).ID); err != nil {
			t.Fatal(err)
		}
		h.b.WaitEnded(joined)
		h.b.Retire(joined)
		if t.Failed() {
			return
		}
	}
	h.waitFsck("all is well", healthy)
	h.readAll()
	h.b.SameState(h.c)
}

// wrongSelf starts a DataNode with another URL than it has. What it holds does
// not count until it is started with the right one.
func (h *healing) wrongSelf(name, self string) {
	h.t.Helper()
	const id = "dn3"
	right := h.b.URL(id)
	h.b.SetFlag(id, "-self", self)
	if self == "" { // or it would be told by where it listens
		h.b.SetFlag(id, "-addr", ":7188")
	}
	from := len(h.b.Log(id))
	h.b.Restart(id)
	h.t.Logf("%s gives the URL of %s", id, name)
	h.waitNotCounted(id)
	h.waitFsck("fsck counts two replicas of each chunk", func(r admin.Report) bool { return !r.Healthy && r.UnderReplicated > 0 })
	for range 3 {
		h.heartbeats(2, "dn1")
		if node := h.node(id); node.State == protocol.StateUp {
			h.t.Errorf("%s (%s) counts at %s", id, name, node.URL)
		}
	}
	if said := h.b.Log(id)[from:]; !strings.Contains(said, "-self") {
		h.t.Errorf("%s (%s) is not told what to set: %s", id, name, tail([]byte(said)))
	}
	h.readAll()
	h.b.SetFlag(id, "-self", right)
	h.b.SetFlag(id, "-addr", strings.TrimPrefix(right, "http://"))
	h.b.Restart(id)
	h.waitState(id, protocol.StateUp)
	h.waitFsck("its replicas count again", healthy)
}

func (h *healing) waitNotCounted(id string) {
	h.t.Helper()
	h.b.WaitUntil(id+" does not count", func() bool {
		state := h.node(id).State
		return state != protocol.StateUp && state != protocol.StateSuspect
	})
}

// deadLeader makes a NameNode lead that says that it is where nobody is. It hands
// over to another.
func (h *healing) deadLeader(l *ledger) {
	h.t.Helper()
	leader := h.b.LeaderAmong(h.b.NameNodes()...)
	id := h.b.Others(leader)[h.random.IntN(2)]
	h.b.SetFlag(id, "-advertise", fmt.Sprintf(deadURL, hostOf(h.b.URL(id))))
	h.b.Restart(id)
	h.b.WaitReady()
	h.b.WaitUntil(id+" leads", func() bool {
		return transfer(h.b, h.c, id) == nil || strings.Contains(h.b.Log(id), "no other NameNode reaches this one")
	})
	h.b.WaitUntil("another leads", func() bool {
		for _, other := range h.b.Others(id) {
			if reply, err := admin.New(h.b.ClientOf(h.b.URL(other))).Leader(h.t.Context()); err != nil || reply.Leader == nil || string(reply.Leader.ID) == id {
				return false
			}
		}
		return true
	})
	l.goOn(fewChanges)
	h.b.SetFlag(id, "-advertise", "")
	h.b.Restart(id)
	h.b.WaitReady()
}

// joinWithoutAdvertise starts a NameNode that has not been told where others
// reach it, and lets it in: at a loopback address not, and where the operator
// says it is it can lead.
func (h *healing) joinWithoutAdvertise(l *ledger) (id string) {
	h.t.Helper()
	members := h.b.NameNodes()
	id = h.b.AddNameNode(h.b.LeaderAmong(members...))
	h.b.Kill(id)
	h.b.SetFlag(id, "-advertise", "")
	h.b.SetFlag(id, "-addr", ":7188")
	h.b.Start(id)
	h.b.WaitUntil(id+" listens", func() bool { return listens(h.b.URL(id)) })
	wrong := h.b.Member(id)
	wrong.URL = "http://127.0.0.1:7188"
	if err := admin.New(h.c).Join(h.t.Context(), wrong); err == nil || !strings.Contains(err.Error(), "-advertise") {
		h.t.Errorf("a NameNode at a loopback address among others is let in, or not told what to set: %v", err)
	}
	letIn(h.t, h.b, id, members...)
	h.b.WaitUntil(id+" leads", func() bool {
		_ = transfer(h.b, h.c, id) // is tried again
		return h.b.LeaderAmong(h.b.NameNodes()...) == id
	})
	// A new leader records its URL before it takes changes.
	l.goOn(fewChanges)
	member := admin.New(h.b.ClientOf(h.b.URL(members[0])))
	h.b.WaitUntil(id+" is known as the leader", func() bool {
		reply, err := member.Leader(h.t.Context())
		if err != nil || reply.Leader == nil || reply.Leader.ID != id {
			_ = transfer(h.b, h.c, id) // another may have been elected meanwhile
			return false
		}
		if reply.Leader.URL != h.b.URL(id) {
			h.t.Errorf("the group knows the leader by %+v", reply.Leader)
		}
		return true
	})
	return id
}

func hostOf(baseURL string) string {
	host, _, _ := strings.Cut(strings.TrimPrefix(baseURL, "http://"), ":")
	return host
}
