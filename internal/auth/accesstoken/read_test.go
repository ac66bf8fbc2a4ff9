package accesstoken_test

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func threeNodes() *accesstoken.Mint {
	return accesstoken.NewMint([][32]byte{{1}}, 7, map[dfs.NodeID]dfs.Fingerprint{"dn1": "a", "dn2": "b", "dn3": "c"}, true)
}

// TestTextsStayTheSame: daemons and clients of different versions check each other's.
func TestTextsStayTheSame(t *testing.T) {
	mint := threeNodes()
	write := mint.AccessToken("dn1", accesstoken.Scope{Operation: accesstoken.Write, Chunk: 0xabc, MaxSize: 4096})
	for _, test := range []struct{ what, got, want string }{
		{"ticket", string(write), "w.7.4096.slqENWmem5uBLItJO0o3gw"},
		{"proof", accesstoken.Prove(write, accesstoken.Digest([]byte("data"))), "w.7.4096.a4zBi5rRa5xjw_R9q9BuQQ"},
		{"claim", mint.Claim("alice", 5, 0xabc), "Va6MHm0TjLU6PusAtVFgfQ"},
	} {
		if test.got != test.want {
			t.Errorf("the %s is %s; want %s", test.what, test.got, test.want)
		}
	}
}

// BenchmarkSmallRead is what a NameNode, a client and a DataNode do for each small file.
func BenchmarkSmallRead(b *testing.B) {
	mint := threeNodes()
	ring := accesstoken.Ring{Keys: mint.Keys("dn1"), Epoch: 7}
	replicas := []protocol.Target{{ID: "dn1"}, {ID: "dn2"}, {ID: "dn3"}}
	b.ReportAllocs()
	for b.Loop() {
		targets := mint.Targets(replicas, accesstoken.Scope{Operation: accesstoken.Read, Chunk: 0xabc})
		if err := ring.CheckItem(accesstoken.Prove(targets[0].Ticket, ""), accesstoken.Read, 0xabc, nil); err != nil {
			b.Fatal(err)
		}
	}
}
