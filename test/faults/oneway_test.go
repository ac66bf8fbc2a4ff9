//go:build linux

package faults

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/protocol"
)

// oneWay is a way to cut links in one direction only.
type oneWay struct {
	name string
	ends func(leader string, followers, dataNodes []string) (from, to string)
}

func oneWays() []oneWay {
	return []oneWay{
		{name: "from the leader to a follower", ends: func(l string, f, _ []string) (string, string) { return l, f[0] }},
		{name: "from a follower to the leader", ends: func(l string, f, _ []string) (string, string) { return f[0], l }},
		{name: "from a follower to another", ends: func(_ string, f, _ []string) (string, string) { return f[0], f[1] }},
		{name: "from the leader to a DataNode", ends: func(l string, _, d []string) (string, string) { return l, d[0] }},
		{name: "from a DataNode to the leader", ends: func(l string, _, d []string) (string, string) { return d[0], l }},
		{name: "from a DataNode to another", ends: func(_ string, _, d []string) (string, string) { return d[0], d[1] }},
	}
}

// TestOneWay: links are cut in one direction. Nothing acknowledged is lost, and
// work goes on. A DataNode that is heard and cannot be reached does not count; a
// leader that reaches none of them judges nobody.
func TestOneWay(t *testing.T) {
	h := newAddresses(t, 4)
	for _, id := range h.b.DataNodes() {
		h.b.UseSecond(id)
	}
	h.b.Restart(h.b.DataNodes()...)
	h.b.WaitReady()
	h.fill(12)
	l := newLedger(t, h.b)
	ways := oneWays()
	order := h.random.Perm(len(ways))
	first := h.random.IntN(2)
	for round := range slowRounds(addressRounds) {
		work := newLoad(t, h.c, l, h.random, fmt.Sprintf("way-%d", round), 2, 2*chunkSize)
		work.start(t.Context())
		l.goOn(fewChanges)
		way := ways[order[round%len(ways)]]
		leader := h.b.LeaderAmong(h.b.NameNodes()...)
		followers, dataNodes := h.b.Others(leader), h.b.DataNodes()
		h.random.Shuffle(len(followers), func(i, j int) { followers[i], followers[j] = followers[j], followers[i] })
		h.random.Shuffle(len(dataNodes), func(i, j int) { dataNodes[i], dataNodes[j] = dataNodes[j], dataNodes[i] })
		from, to := way.ends(leader, followers, dataNodes)
		began := time.Now()
		h.b.CutOneWay(from, to)
		if slices.Contains(dataNodes, to) {
			h.b.CutFromSecond(from, to)
		}
		l.goOn(fewChanges)
		t.Logf("%s, %s to %s: work went on after %s", way.name, from, to, time.Since(began).Round(time.Millisecond))
		h.b.HealOneWay(from, to)
		if slices.Contains(dataNodes, to) {
			h.b.HealFromSecond(from, to)
		}
		h.b.WaitReady()
		l.goOn(fewChanges)
		if (first+round)%2 == 0 {
			h.unreachable(dataNodes[0])
		} else {
			h.leaderCutOff()
		}
		l.goOn(fewChanges)
		work.quit()
		h.checkLoad(l)
		if t.Failed() {
			return
		}
	}
	h.waitFsck("all is well", healthy)
	h.readAll()
	h.b.SameState(h.c)
}

// unreachable takes away the address at which a DataNode is reached, while it
// goes on sending heartbeats: the replicas on it do not count, so others are made.
func (h *healing) unreachable(id string) {
	h.t.Helper()
	held := len(h.chunkFiles(id))
	h.b.TakeSecond(id)
	h.waitNotCounted(id)
	h.waitFsck("what nobody can read there is copied", healthy)
	h.t.Logf("%s held %d chunks, and is called %q", id, held, h.node(id).Problem)
	h.readAll()
	h.b.GiveSecond(id)
	h.waitState(id, protocol.StateUp)
}

// leaderCutOff loses what the leader sends to the addresses of DataNodes, and
// nothing else: it hears them, and others reach them.
func (h *healing) leaderCutOff() {
	h.t.Helper()
	leader := h.b.LeaderAmong(h.b.NameNodes()...)
	for _, id := range h.b.DataNodes() {
		h.b.CutFromSecond(leader, id)
	}
	end := time.Now().Add(judgingTime)
	for time.Now().Before(end) && h.b.LeaderAmong(h.b.NameNodes()...) == leader {
		for _, id := range h.b.DataNodes() {
			if node := h.node(id); node.State != protocol.StateUp && node.State != protocol.StateSuspect {
				h.t.Errorf("%s is %s because the leader is cut off: %s", id, node.State, node.Problem)
			}
		}
		if h.t.Failed() {
			break
		}
		time.Sleep(time.Second)
	}
	for _, id := range h.b.DataNodes() {
		h.b.HealFromSecond(leader, id)
	}
}
