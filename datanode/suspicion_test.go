package datanode_test

import (
	"net/http"
	"testing"

	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func suspect(t *testing.T, d *datanode.DataNode, id dfs.ChunkID) reply {
	t.Helper()
	return do(t, request(t, http.MethodPost, chunkURL(d, id)+"/verify", http.Header{protocol.HeaderNodeID: {string(d.ID())}}, nil))
}

// What a reader suspects is read again; only what is found here counts.
func TestSuspicions(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, d, c := one(t)
		data := content(1, 300_000)
		put(t, d, 1, data, "")
		put(t, d, 2, data, "")
		n.reported(t, "dn1", 2, true)
		inproc.Flip(t, chunkFile(c, 1), 200_000)
		for _, id := range []dfs.ChunkID{1, 2} {
			if a := suspect(t, d, id); a.status != http.StatusAccepted {
				t.Errorf("chunk %s: status %d %s", id, a.status, a.body)
			}
		}
		n.reported(t, "dn1", 1, false)
		checkHoldsNot(t, d, 1)
		virtual.Eventually(t, "both verdicts", func() bool {
			return metric(t, d, `dfs_datanode_suspicions_total{result="damaged"} 1`) && metric(t, d, `dfs_datanode_suspicions_total{result="unfounded"} 1`)
		})
		virtual.Eventually(t, "some to be dropped", func() bool { // it was read a moment ago
			suspect(t, d, 2)
			return metric(t, d, `dfs_datanode_suspicions_total{result="dropped"} 5`)
		})
		if !metric(t, d, `dfs_datanode_suspicions_total{result="unfounded"} 1`) {
			t.Error("it was read again")
		}
		checkHolds(t, d, 2, data)
		n.reported(t, "dn1", 2, true)
		n.checkCorrupt(t, "dn1", 1)
		checkQuarantine(t, c, 1)
	})
}

func TestSuspicionsThatAreRefused(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, d, _ := one(t)
		put(t, d, 1, content(1, 10), "")
		if code := suspect(t, d, 2).code(t); code != dfs.NotFound {
			t.Errorf("of a chunk that is not held: %q", code)
		}
		for path, code := range map[string]dfs.Code{
			"/chunks/0000000000000000/verify":   dfs.Invalid,
			"/chunks/1/verify":                  dfs.Invalid,
			"/chunks/0000000000000001/verify/x": dfs.NotFound,
		} {
			if got := do(t, request(t, http.MethodPost, d.URL()+path, nil, nil)).code(t); got != code {
				t.Errorf("%s: %q", path, got)
			}
		}
		if code := get(t, chunkURL(d, 1)+"/verify", nil).code(t); code != dfs.MethodNotAllowed {
			t.Errorf("GET: %q", code)
		}
		if code := do(t, request(t, http.MethodPost, chunkURL(d, 1)+"/verify", http.Header{protocol.HeaderNodeID: {"dn2"}}, nil)).code(t); code != dfs.Conflict {
			t.Errorf("for another node: %q", code)
		}
	})
}

// A replica can be whole and yet not what the namespace knows: the leader says
// what it should be.
func TestVerifyOrderAgainstTheNamespace(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, d, _ := one(t)
		data, other := content(1, 1000), content(2, 1000)
		putChunks(t, d, 4, data)
		n.reported(t, "dn1", 4, true)
		verify := func(id dfs.ChunkID, data []byte) protocol.Command {
			return protocol.Command{Kind: protocol.CommandVerify, Chunk: id, Size: int64(len(data)), CRC32C: dfs.ChecksumOf(data)}
		}
		n.command(t, "dn1", verify(1, data), verify(2, other), verify(3, data[:999]), protocol.Command{Kind: protocol.CommandVerify, Chunk: 4},
			protocol.Command{Kind: protocol.CommandVerify, Chunk: 4, Size: -1}, protocol.Command{Kind: protocol.CommandVerify, Chunk: 4, Size: dfs.MaxChunkSize + 1})
		n.reported(t, "dn1", 2, false)
		n.reported(t, "dn1", 3, false)
		came(t, d, "verify", "done", 4)
		came(t, d, "verify", "refused", 2)
		checkHolds(t, d, 1, data)
		checkHolds(t, d, 4, data)
		n.checkCorrupt(t, "dn1", 2, 3)
	})
}
