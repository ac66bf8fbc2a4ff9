//go:build linux

package faults

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// quickServer counts as down after a few seconds.
var quickServer = faults.Server{Env: []string{
	"DFS_NAMENODE_HEARTBEAT=500ms", "DFS_NAMENODE_SUSPECT_AFTER=3s", "DFS_NAMENODE_DOWN_AFTER=5s", "DFS_NAMENODE_TRIM_DELAY=1s", "DFS_DATANODE_HEARTBEAT=500ms",
}}

func dataNodeIn(s *health.Status, id string) health.DataNode {
	if at := slices.IndexFunc(s.DataNodes, func(n health.DataNode) bool { return n.ID == id }); at >= 0 {
		return s.DataNodes[at]
	}
	return health.DataNode{}
}

func TestServerRemoval(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	b := faults.New(t, faults.Options{Servers: []faults.Server{quickServer, quickServer, quickServer}})
	o := shellOf(t, b, "s3")
	o.expect(0, "", "seq 100000 | dfs put -q - /file")
	o.expect(1, "some files need 3 DataNodes", "dfs admin server remove s1")
	o.expect(1, "there is no server nobody", "dfs admin server remove nobody")

	var list struct {
		Servers []struct {
			Name, Vote   string
			Gateways     []health.Gateway
			Certificates []health.Certificate
		}
	}
	spare := b.AddServer(quickServer)
	b.WaitUntil("the spare is listed with its certificate", func() bool {
		out, _ := o.run("dfs admin server ls --json 2>/dev/null")
		return json.Unmarshal([]byte(out), &list) == nil && len(list.Servers) == 4 && len(list.Servers[3].Certificates) == 1
	})
	if s := list.Servers[3]; s.Name != spare || s.Vote != "none" || len(s.Gateways) != 3 || s.Gateways[0].URL != b.S3URL(spare) || !s.Certificates[0].Managed {
		t.Errorf("the spare is listed as %+v", s)
	}

	// The command and the leader are killed during the drain.
	b.WaitUntil("s2 leads", func() bool { // another wins the election if its fsync is slow
		_, code := o.run("dfs --timeout 10s admin transfer s2")
		return code == 0
	})
	command := b.Command("admin", "server", "remove", "s1")
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	o.awaitStatus("the removal has begun", func(s *health.Status) bool { return dataNodeIn(s, "s1").Service != "in_service" })
	_ = command.Process.Kill() // it may have ended
	_ = command.Wait()         // with the signal
	b.Kill("s2")
	b.Start("s2")
	o.awaitStatus("s2 is back", func(s *health.Status) bool { return slices.Contains(liveVoters(s), "s2") })
	o.expect(0, "s1 is removed", "dfs admin server remove s1")
	b.WaitEnded("s1")
	o.awaitStatus("the spare votes", func(s *health.Status) bool { return slices.Equal(liveVoters(s), []string{"s2", "s3", spare}) })
	o.expect(0, "s1 is removed", "dfs admin server remove s1")

	// A dead server is not removed with the last replica of a chunk, nor a live one with the quorum.
	o.expect(0, "", "dfs admin drain --no-wait --force s2 && dfs admin drain --no-wait --force s3 && echo only | dfs put -q --replication 1 - /only")
	o.expect(0, "", "dfs admin undrain s2 && dfs admin undrain s3")
	b.Kill(spare)
	o.awaitStatus("it is down", func(s *health.Status) bool { return dataNodeIn(s, spare).State == "down" })
	o.expect(1, "no quorum; first bring back or remove "+spare, "dfs admin server remove s2")
	o.expect(1, "--yes-i-lose 1", "dfs admin server remove "+spare)
	o.awaitStatus("the refusals have changed nothing", func(s *health.Status) bool {
		return len(s.NameNodes) == 3 && len(s.DataNodes) == 3 && dataNodeIn(s, "s2").Service == "in_service"
	})
	o.expect(0, "Voters: s2, s3", "dfs admin server remove --yes-i-lose 1 "+spare)

	// Neither comes back for the vacant vote, not even without the meta-dir that says that it was removed.
	if err := os.RemoveAll(b.MetaDir("s1")); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"s1", spare} {
		const removed = "was removed from its cluster"
		before := strings.Count(b.Log(id), removed)
		b.Start(id)
		b.WaitEnded(id)
		if strings.Count(b.Log(id), removed) == before {
			t.Errorf("%s has not said why it exits", id)
		}
	}
	o.awaitStatus("two are left", func(s *health.Status) bool { return len(s.NameNodes) == 2 && len(s.DataNodes) == 2 })
	o.expect(0, "100000", "dfs cat /file | tail -1")
}

func TestReplacementsEndTheAssumedPartition(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	mute := quickServer
	mute.Flags = []string{"--voters", "0"}
	b := faults.New(t, faults.Options{Servers: []faults.Server{quickServer, mute, mute}})
	o := shellOf(t, b, "s1")
	o.expect(0, "", "echo hello | dfs put -q - /file")
	o.expect(1, "it is the only voter", "dfs admin server remove s1")

	// A server that is being drained is not invited to vote.
	o.expect(0, "", "dfs admin drain --no-wait --force s2")
	b.Stop("s2")
	b.StartServer("s2", "--voters", "3")
	o.awaitStatus("the leader passes it over", func(s *health.Status) bool {
		willing := slices.ContainsFunc(s.DataNodes, func(n health.DataNode) bool { return n.ID == "s2" && n.Server != nil && n.Server.Voters == 3 })
		return willing && s.Votes != nil && s.Votes.Invited == "" && len(s.NameNodes) == 1
	})
	b.Kill("s2", "s3")
	o.expect(0, "", "dfs admin undrain s2")
	o.awaitStatus("a partition is assumed", func(s *health.Status) bool { return s.Chunks.Partition })
	b.AddServer(mute)
	b.AddServer(mute)
	o.awaitStatus("the file has three replicas", func(s *health.Status) bool {
		return !s.Chunks.Partition && s.Chunks.Surveyed && s.Chunks.UnderReplicated == 0
	})
}
