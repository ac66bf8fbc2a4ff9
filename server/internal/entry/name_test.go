package entry_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/internal/entry"
)

func TestNameOfANewServer(t *testing.T) {
	cluster := entry.Cluster{
		Members: []admin.Member{
			{ID: "alive", URL: "https://10.0.0.1:8000"},
			{ID: "dead", URL: "https://10.0.0.2:8000", Problem: "nobody reaches it"},
			{ID: "10.0.0.5", URL: "https://10.0.0.5:8000"},
		},
		DataNodes: []admin.Node{
			{ID: "alive", URL: "http://10.0.0.1:9000", State: admin.StateUp},
			{ID: "dead", URL: "https://10.0.0.2:9000", State: admin.StateDown},
			{ID: "10.0.0.3", URL: "http://10.0.0.3:9000", State: admin.StateDown},
			{ID: "10.0.0.4_2", URL: "http://10.0.0.4:9000", State: admin.StateDown},
			{ID: "spare", URL: "http://10.0.0.6:9000", State: admin.StateUp},
		},
		Enrolled: []string{"alive", "dead", "10.0.0.3", "10.0.0.4", "10.0.0.4_2", "spare", "removed"},
	}
	for _, test := range []struct {
		address, hostname string
		asked, meta, data dfs.NodeID
		want              string
	}{
		{address: "10.0.0.9", hostname: "New.example.com", want: "new new false"},
		{address: "10.0.0.9:8010", hostname: "new", want: "new-8010 new-8010 false"},
		{address: "store.example", hostname: "new", want: "store store false"},
		{address: "127.0.0.2", hostname: "new", want: "127.0.0.2 127.0.0.2 false"},
		{address: "10.0.0.9", hostname: "localhost.localdomain", want: "10.0.0.9 10.0.0.9 false"},
		{address: "10.0.0.9", hostname: "3f2a9c1b7d4e", want: "10.0.0.9 10.0.0.9 false"},
		{address: "10.0.0.9", hostname: "(none)", want: "10.0.0.9 10.0.0.9 false"},
		{address: "10.0.0.9", hostname: "alive", want: "10.0.0.9 10.0.0.9 false"},
		{address: "alive.other.example", want: "alive_2 alive_2 false"},
		{address: "10.0.0.9", asked: "alive", want: "choose another --id"},
		{address: "10.0.0.5", want: "10.0.0.5 10.0.0.5 false"}, // a late founder

		{address: "10.0.0.2", hostname: "dead", want: "dead dead true"},
		{address: "10.0.0.2", hostname: "new", asked: "dead", want: "dead dead true"},
		{address: "10.0.0.2", hostname: "new", want: "new new false"},
		{address: "10.0.0.3", hostname: "new", want: "10.0.0.3 10.0.0.3 true"},
		{address: "10.0.0.4", hostname: "new", want: "10.0.0.4_2 10.0.0.4_2 true"},
		{address: "10.0.0.9", hostname: "dead", want: "dfs admin server remove dead"},
		{address: "10.0.0.9", hostname: "removed", want: "removed removed true"},

		{address: "10.0.0.9", hostname: "new", data: "dead", want: "dead dead true"},
		{address: "10.0.0.2", hostname: "dead", meta: "dead", data: "dead", want: "dead dead false"},
		{address: "10.0.0.6", hostname: "new", data: "spare", want: "spare spare false"},
		{address: "10.0.0.9", hostname: "new", data: "alive", want: "10.0.0.9 alive false"},
	} {
		self, err := entry.ParsePeer(test.address)
		if err != nil {
			t.Fatal(err)
		}
		name, err := cluster.NameOf(entry.Machine{
			Self: self, DataURL: "http://" + self.Host + ":9000", Hostname: test.hostname, Asked: test.asked, NameNodeID: test.meta, DataNodeID: test.data,
		})
		got := fmt.Sprintf("%s %s %t", name.NameNodeID, name.DataNodeID, name.Replaces)
		if got != test.want && (err == nil || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%+v: %s, %v", test, got, err)
		}
	}
}
