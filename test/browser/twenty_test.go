//go:build linux

package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestScaleOfTwentyServers opens the page at a server without a vote, and loses one of four racks.
func TestScaleOfTwentyServers(t *testing.T) {
	if !*scaleFlag {
		t.Skip("it takes minutes, and runs with 'make bench NAME=dashboard'")
	}
	var servers []faults.Server
	for i := range 20 {
		servers = append(servers, faults.Server{Env: []string{fmt.Sprint("DFS_DATANODE_RACK=room-", []int{1, 2, 10, 11}[i%4])}})
	}
	bed := faults.New(t, faults.Options{Servers: servers})
	cluster := bed.Client()
	for i := range 20 {
		if _, err := cluster.Upload(t.Context(), fmt.Sprint("/s3/data/file-", i), strings.NewReader(strings.Repeat("x", 100_000)), client.UploadOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	tab := Open(t, bed)
	tab.mu.Lock()
	tab.mayAsk = append(tab.mayAsk, tab.origin("s20")+"/")
	tab.mu.Unlock()
	tab.MayFail(bed.Servers()...)
	tab.LogIn("s20", bed.Key("ops", "admin"))
	tab.WaitForState("healthy")

	bed.Kill("s2", "s6", "s10", "s14", "s18")
	if rack := tab.WaitForCause(string(health.RackDown)); rack.Subject != "room-2" || tab.State() != "at_risk" {
		t.Errorf("the page says %s, and %+v", tab.State(), rack)
	}
	tab.visit("#events")
	tab.waitFor(".events", "Rack room-2 is down")
	for _, event := range tab.texts(".events li") {
		if strings.Contains(event, "Server s6 ") || strings.Contains(event, "DataNode s6 is") {
			t.Errorf("a server of the rack has an event of its own: %s", event)
		}
	}

	tab.visit("#servers") // before a spare takes the vote of s2
	tab.waitForTexts("tr.rack strong", "Rack room-1", "Rack room-2", "Rack room-10", "Rack room-11")
	for filter, want := range map[string][]string{
		"down":        {"s2", "s6", "s10", "s14", "s18"},
		"rack:room-1": {"s1", "s5", "s9", "s13", "s17"},
		"down voter":  {"s2"},
	} {
		tab.fill("input[type=search]", filter)
		tab.waitForTexts("[data-label=Server] a", want...)
	}
	tab.inspect("twenty-filtered")

	for _, view := range []string{"overview", "problems", "servers", "server?name=s6", "nodes", "charts", "events", "settings", "files?path=/s3/data", "buckets", "storage", "keys"} {
		tab.visit("#" + view)
		name, _, _ := strings.Cut(view, "?")
		tab.inspect("twenty-" + name)
	}
	tab.visit("#server?name=s6")
	tab.WaitForCause(string(health.RackDown))

	tab.visit("#server?name=s20")
	tab.click("main", "Remove server")
	tab.waitFor("dialog", "s20 has served this page")
}
