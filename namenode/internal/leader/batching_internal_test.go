package leader

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Repair and deletion of small chunks take a few heartbeats, and repair needs no second survey.
func TestSmallChunksTakeFewHeartbeats(t *testing.T) {
	const count = 5000
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, func(c *setup) {
			c.SurveyPause = time.Minute
			c.set(clusterconfig.ReclaimGrace, "0")
		})
		l.refills = true
		nodes := l.start("dn1", "dn2", "dn3")
		target := nodes[2]
		nodes[0].stop()
		l.until("dn1 is suspect", l.settings().Duration(clusterconfig.DownAfter), func() bool { return l.node("dn1").Liveness == fsm.Suspect })
		time.Sleep(l.settings().Duration(clusterconfig.DownAfter) - l.config.SuspectAfter - time.Second)
		for i := range count {
			l.put(fmt.Sprintf("/d/%d", i), nodes[:2]...)
		}
		l.until("dn1 is down", l.settings().Duration(clusterconfig.DownAfter), func() bool { return l.node("dn1").Liveness == fsm.Down })
		l.until("all is copied", 5*l.config.RepairBeat, func() bool { return l.node(target.id).Chunks == count })
		if told := len(target.told()); told != count {
			t.Errorf("%d orders for %d chunks", told, count)
		}
		l.apply(&fsm.Delete{Path: pathOf("/d"), Recursive: true})
		l.until("all is deleted", 10*time.Second, func() bool { return l.node(target.id).Chunks == 0 })
	})
}

// A DataNode rejects a response above the limit of the route, with all its commands.
func TestOrdersFitTheResponse(t *testing.T) {
	mint := accesstoken.NewMint([][32]byte{{1}}, 1<<63, nil, true)
	command := protocol.Command{ID: 1 << 53, Kind: protocol.CommandTrim, Chunk: 1, Size: dfs.MaxChunkSize, CRC32C: 1, Keep: dfs.MaxReplication}
	var nodes []fsm.Node
	for range dfs.MaxReplication {
		n := fsm.Node{ID: dfs.NodeID(strings.Repeat("n", dfs.MaxNodeIDLength)), URL: strings.Repeat("u", dfs.MaxURLLength)}
		nodes = append(nodes, n)
		command.Retained = append(command.Retained, protocol.Target{ID: n.ID, URL: n.URL, Ticket: mint.AccessToken(n.ID, accesstoken.Scope{Operation: accesstoken.Stat})})
		if text, err := json.Marshal(command); err != nil || len(text) >= largestCommand(nodes) {
			t.Errorf("an order of %d bytes, where %d are expected at most; %v", len(text), largestCommand(nodes), err)
		}
	}
}

// Surveys of a large namespace are minutes apart. Replicas that are wanted again meanwhile stay.
func TestRaisedReplicationStopsTrims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, func(c *setup) { c.SurveyPause, c.SurveyAnyway = time.Minute, time.Minute })
		nodes := l.start("dn1", "dn2", "dn3")
		l.put("/raised", nodes...)
		lowered := l.put("/lowered", nodes...)
		set := func(path string, replication int) {
			l.apply(&fsm.SetReplication{Path: pathOf(path), Replication: replication})
			l.Repair.ReplicationChanged()
		}
		set("/raised", 1)
		set("/lowered", 2)
		l.until("the surplus is found", 2*time.Minute, func() bool { r := l.Repair.Surveyed(); return r != nil && r.Over == 2 })
		set("/raised", 3)
		time.Sleep(3 * time.Minute)
		var commands []protocol.Command
		for _, n := range nodes {
			commands = append(commands, n.told()...)
		}
		if len(commands) != 1 || commands[0].Kind != protocol.CommandTrim || commands[0].Chunk != lowered {
			t.Errorf("want only a trim of chunk %s, got %+v", lowered, commands)
		}
	})
}
