package namenode_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func (n *nameNode) fsck() (report protocol.FsckReply) {
	n.t.Helper()
	n.must(http.MethodGet, "/fsck", nil, &report)
	return report
}

// fleet is fake DataNodes that report what they hold, as real ones do.
type fleet struct {
	n     *nameNode
	nodes map[dfs.NodeID]*fakeDataNode
	mute  map[dfs.NodeID]bool // takes effect with the next beat
}

// newFleet registers DataNodes with a leader.
func newFleet(n *nameNode, ids ...dfs.NodeID) *fleet {
	n.t.Helper()
	return &fleet{n: n, nodes: register(n.t, n, ids...), mute: make(map[dfs.NodeID]bool)}
}

// beat has every node that is not mute send a heartbeat, all at once, and
// returns the orders that were given.
func (f *fleet) beat() map[dfs.NodeID][]protocol.Command {
	f.n.t.Helper()
	time.Sleep(500 * time.Millisecond) // as a DataNode that has work
	speaking := slices.DeleteFunc(slices.Collect(maps.Keys(f.nodes)), func(id dfs.NodeID) bool { return f.mute[id] })
	var mu sync.Mutex
	var wg sync.WaitGroup
	commands := make(map[dfs.NodeID][]protocol.Command)
	for _, id := range speaking {
		wg.Go(func() {
			reply, failure := f.nodes[id].beat(f.n)
			if failure.Code != "" || reply.Term == 0 {
				f.n.t.Errorf("heartbeat of %s: %+v %+v", id, failure, reply)
			}
			if len(reply.Commands) > 0 {
				mu.Lock()
				defer mu.Unlock()
				commands[id] = reply.Commands
			}
		})
	}
	wg.Wait()
	return commands
}

// report has a node tell that it gained or lost chunks.
func (f *fleet) report(id dfs.NodeID, change func(*protocol.HeartbeatRequest)) {
	f.n.t.Helper()
	d := f.nodes[id]
	change(&d.heartbeat)
	for _, chunk := range d.heartbeat.Added {
		d.heartbeat.ChunkCount++
		d.heartbeat.Digest = d.heartbeat.Digest.Add(chunk)
	}
	for _, chunk := range append(d.heartbeat.Removed, d.heartbeat.Corrupt...) {
		d.heartbeat.ChunkCount--
		d.heartbeat.Digest = d.heartbeat.Digest.Remove(chunk)
	}
	if _, failure := d.beat(f.n); failure.Code != "" {
		f.n.t.Fatalf("report of %s: %+v", id, failure)
	}
	d.heartbeat.Added, d.heartbeat.Removed, d.heartbeat.Corrupt = nil, nil, nil
}

// upload stores a file of one chunk, which its nodes report, and returns it.
func (f *fleet) upload(path string) (chunk dfs.ChunkID, on []dfs.NodeID) {
	f.n.t.Helper()
	f.n.upload(f.nodes, path, "some data")
	file := f.n.file(path)
	chunk = file.Chunks[0].ID
	for _, l := range file.Chunks[0].Locations {
		f.hold(l.ID, chunk)
		on = append(on, l.ID)
	}
	return chunk, on
}

// waitCommands beats until somebody is ordered something.
func (f *fleet) waitCommands() (commands map[dfs.NodeID][]protocol.Command) {
	f.n.t.Helper()
	virtual.Eventually(f.n.t, "an order arrives", func() bool {
		commands = f.beat()
		return len(commands) > 0
	})
	return commands
}

// TestLostDataNodeIsRepaired is the way of an order: to the right node, once,
// until it is carried out.
func TestLostDataNodeIsRepaired(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		f := newFleet(single(t), "dn1", "dn2", "dn3", "dn4")
		chunk, on := f.upload("/f")
		if report := f.n.fsck(); !report.Healthy || report.Chunks != 1 || report.Files != 1 || report.Problems == nil {
			t.Fatalf("at first: %+v", report)
		}
		lost := on[0]
		f.mute[lost] = true
		commands := f.waitCommands()
		var free dfs.NodeID
		for id := range f.nodes {
			if !slices.Contains(on, id) {
				free = id
			}
		}
		if len(commands) != 1 || len(commands[free]) != 1 {
			t.Fatalf("the chunk is on %v, %s fell silent, and the orders are %+v", on, lost, commands)
		}
		command := commands[free][0]
		if command.Kind != protocol.CommandCopy || command.Chunk != chunk || command.Size != 9 || command.CRC32C != dfs.ChecksumOf([]byte("some data")) || len(command.Sources) != 2 {
			t.Fatalf("%+v", command)
		}
		for _, source := range command.Sources {
			if source.ID == lost || source.URL != f.nodes[source.ID].server.URL {
				t.Errorf("source %+v", source)
			}
		}
		report := f.n.fsck()
		if report.Healthy || report.UnderReplicated != 1 || report.Repairing != 1 || len(report.Problems) != 1 {
			t.Fatalf("while it is being copied: %+v", report)
		}
		if p := report.Problems[0]; p.Action != "a copy to "+string(free)+" is under way" || p.Kind != protocol.ProblemUnderReplicated || p.Wanted != 3 ||
			len(p.Live) != 2 || !slices.Equal(p.Lost, []dfs.NodeID{lost}) || !slices.Equal(p.Files, []string{"/f"}) {
			t.Errorf("%+v", p)
		}
		f.wantMetrics("copies_under_way 1", "chunks_under_replicated 1")
		for range 10 {
			if again := f.beat(); len(again) != 0 {
				t.Fatalf("ordered again: %+v", again)
			}
		}
		f.hold(free, chunk)
		if report := f.n.fsck(); !report.Healthy || report.Repairing != 0 || len(report.Problems) != 0 {
			t.Fatalf("after it was copied: %+v", report)
		}
		f.mute[lost] = false
		// A DataNode that has only just come back is given some time first.
		virtual.Eventually(t, "only the replica too many, or the inventory, is left to see to", func() bool {
			f.beat()
			report := f.n.fsck()
			if !report.Healthy || report.OverReplicated != 1 {
				t.Fatalf("after the lost one came back: %+v", report)
			}
			action := report.Problems[0].Action
			return strings.HasPrefix(action, "a replica ") || action == "waiting for the inventory of "+string(lost)
		})
	})
}

func TestDamagedReplicaIsRepaired(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		f := newFleet(single(t), "dn1", "dn2", "dn3", "dn4")
		chunk, on := f.upload("/f")
		f.report(on[0], func(h *protocol.HeartbeatRequest) { h.Corrupt = []dfs.ChunkID{chunk} })
		report := f.n.fsck()
		if report.Healthy || report.Corrupt != 1 || report.UnderReplicated != 1 || !strings.HasPrefix(report.Problems[0].Action, "a replica on "+string(on[0])+" was damaged; ") {
			t.Fatalf("%+v", report)
		}
		for id, commands := range f.waitCommands() {
			if id != on[0] && slices.Contains(on, id) || len(commands) != 1 {
				t.Fatalf("an order to %s: %+v", id, commands)
			}
			f.hold(id, chunk)
		}
		if report := f.n.fsck(); !report.Healthy || report.Corrupt != 0 {
			t.Fatalf("%+v", report)
		}
	})
}

// What an open upload has stored is its client's business.
func TestOpenUploadIsNotRepaired(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		f := newFleet(single(t), "dn1", "dn2", "dn3")
		f.n.store(f.nodes, "/open", "data")
		if report := f.n.fsck(); !report.Healthy || report.Files != 0 || report.Chunks != 0 {
			t.Fatalf("%+v", report)
		}
	})
}

func TestFsckSaysWhatIsMissing(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		f := newFleet(single(t), "dn1", "dn2", "dn3")
		chunk, on := f.upload("/f")
		action := func() string {
			t.Helper()
			f.beat()
			if report := f.n.fsck(); len(report.Problems) == 1 {
				return report.Problems[0].Action
			}
			return ""
		}
		wait := func(words string) {
			t.Helper()
			virtual.Eventually(t, "fsck says: "+words, func() bool { return strings.Contains(action(), words) })
		}
		f.mute[on[0]] = true
		wait("waiting for another DataNode")
		f.nodes["dn4"] = newDataNode(t, "dn4")
		f.nodes["dn4"].heartbeat.Unwritable = true // from its first word on, or a copy may be ordered to it
		wait("waiting for a DataNode with free space")
		f.mute[on[1]], f.mute["dn4"] = true, true
		f.nodes["dn4"].heartbeat.Unwritable = false
		f.mute[on[2]] = true
		wait("no live replica: bring back ")
		report := f.n.fsck()
		if report.Healthy || report.Missing != 1 || len(report.Problems[0].Lost) != 3 || report.Problems[0].Live == nil {
			t.Fatalf("%+v", report)
		}
		for _, id := range on {
			f.mute[id] = false
			f.report(id, func(h *protocol.HeartbeatRequest) { h.Corrupt = []dfs.ChunkID{chunk} })
		}
		wait("no good replica is left: the damaged ones are in quarantine on dn1, dn2 and dn3")
	})
}

// TestMassLossHoldsRepair cuts half of the nodes off: what has two replicas left
// waits, what has one is copied.
func TestMassLossHoldsRepair(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		f := newFleet(single(t), "dn1", "dn2", "dn3", "dn4", "dn5", "dn6")
		f.beat()
		for i := range 20 {
			f.n.upload(f.nodes, fmt.Sprintf("/f%d", i), "some data")
		}
		f.beat()
		f.mute["dn1"], f.mute["dn2"], f.mute["dn3"] = true, true, true
		ordered := make(map[dfs.ChunkID]bool)
		beat := func() {
			for _, commands := range f.beat() {
				for _, o := range commands {
					ordered[o.Chunk] = true
				}
			}
		}
		waiting := make(map[dfs.ChunkID]bool)
		var singles []dfs.ChunkID
		virtual.Eventually(t, "fsck speaks of a partition", func() bool {
			beat()
			for _, p := range f.n.fsck().Problems {
				switch {
				case strings.Contains(p.Action, "3 of 6 DataNodes are down, which suggests a network partition"):
					waiting[p.Chunk] = true
				case p.Kind == protocol.ProblemUnderReplicated && len(p.Live) == 1:
					singles = append(singles, p.Chunk)
				}
			}
			return len(waiting) > 0
		})
		virtual.Eventually(t, "chunks with a single replica are copied", func() bool {
			beat()
			return len(singles) == 0 || slices.ContainsFunc(singles, func(chunk dfs.ChunkID) bool { return ordered[chunk] })
		})
		for chunk := range waiting {
			if ordered[chunk] {
				t.Errorf("chunk %s waits, and was copied", chunk)
			}
		}
	})
}

func TestFsckThroughFollowers(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		fakes := register(t, leader, "dn1", "dn2", "dn3")
		leader.upload(fakes, "/f", "data")
		for _, follower := range others(nodes, leader) {
			response, _ := follower.raw(http.MethodGet, "/fsck", nil)
			if response.StatusCode != http.StatusTemporaryRedirect {
				t.Errorf("status %d", response.StatusCode)
			}
			virtual.Eventually(t, "the follower knows the file", func() bool {
				var report protocol.FsckReply
				follower.must(http.MethodGet, "/fsck?consistency=stale", nil, &report)
				return report.Files == 1
			})
		}
	})
}
