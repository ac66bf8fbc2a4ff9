package entry_test

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/internal/entry"
)

func TestPeers(t *testing.T) {
	for text, want := range map[string]string{
		"Host1":                     "host1 https://host1:8000 host1:7000",
		"https://a.example:8000":    "a https://a.example:8000 a.example:7000",
		"taken.example":             "taken_3 https://taken.example:8000 taken.example:7000",
		"10.0.0.1:2000":             "10.0.0.1-2000 https://10.0.0.1:2000 10.0.0.1:2001",
		"fd00::1":                   "fd00--1 https://[fd00::1]:8000 [fd00::1]:7000",
		"[::1]:2000":                "1-2000 https://[::1]:2000 [::1]:2001",
		strings.Repeat("a", 63):     strings.Repeat("a", 52) + " ",
		"http://host1:8000":         "",
		"host1:0":                   "",
		"host1:65535":               "",
		"0.0.0.0":                   "",
		"two words":                 "",
		"nn1=host1:7000@host1:8000": "",
	} {
		peer, err := entry.ParsePeer(text)
		if want == "" {
			if err == nil {
				t.Errorf("%q is accepted", text)
			}
			continue
		}
		id := peer.ID([]string{"taken", "taken_2"})
		if _, badID := dfs.ParseNodeID(string(id)); err != nil || badID != nil || !strings.HasPrefix(string(id)+" "+peer.URL()+" "+peer.RaftAddr(), want) {
			t.Errorf("%q: %s %s %s, %v, %v; want %s", text, id, peer.URL(), peer.RaftAddr(), err, badID, want)
		}
	}
}

func TestLoopbackIsNotMixed(t *testing.T) {
	for _, test := range []struct {
		member, host string
		good         bool
	}{{"localhost", "127.0.0.2", true}, {"host1", "10.0.0.2", true}, {"localhost", "10.0.0.2", false}, {"host1", "127.0.0.1", false}} {
		cluster := entry.Cluster{Members: []admin.Member{{ID: "a", URL: "https://" + test.member + ":8000"}}}
		if err := cluster.CheckLoopback(test.host); (err == nil) != test.good {
			t.Errorf("%+v: %v", test, err)
		}
	}
}
