//go:build linux

package attack

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// TestState: attackers who make the state of the cluster grow, or take what all
// share and never use it.
func TestState(t *testing.T) {
	suffer(t, []attack{
		{name: "uploads of 4096 chunks that never come", do: func(ctx context.Context, f *field, h *hostility) {
			f.callLeader(ctx, h, 8, func(i, k int) (string, string, string) {
				return "POST", protocol.CreateFile.Path(), fmt.Sprintf(`{"path":"/open/%d-%d","num_chunks":4096,"chunk_size":1024}`, i, k)
			})
		}},
		{name: "room for terabytes that never come", do: func(ctx context.Context, f *field, h *hostility) {
			f.callLeader(ctx, h, 8, func(i, k int) (string, string, string) {
				return "POST", protocol.CreateFile.Path(), fmt.Sprintf(`{"path":"/room/%d-%d","num_chunks":%d,"chunk_size":67108864}`, i, k, 1024>>(k%10))
			})
		}},
		{name: "small files that are begun and never come", do: func(ctx context.Context, f *field, h *hostility) {
			f.callLeader(ctx, h, 16, func(i, k int) (string, string, string) {
				return "POST", protocol.CreateFile.Path(), fmt.Sprintf(`{"path":"/small/%d-%d","num_chunks":1,"single":true}`, i, k)
			})
		}},
		{name: "an upload that asks for more and more chunks", do: moreChunks},
		{name: "small directories without end", do: func(ctx context.Context, f *field, h *hostility) {
			long := strings.Repeat("/"+strings.Repeat("s", 250), 15)
			f.callLeader(ctx, h, 8, func(i, k int) (string, string, string) { // each is answered, and remembered, with its path
				return "POST", protocol.Mkdir.Path(), fmt.Sprintf(`{"path":"%s/%d","parents":true}`, long, i)
			})
		}},
		{name: "members that want to join", do: func(ctx context.Context, f *field, h *hostility) {
			f.callLeader(ctx, h, 64, func(i, k int) (string, string, string) {
				if k%2 == 0 {
					return "POST", protocol.Announce.Path(), fmt.Sprintf(`{"id":"nobody-%d-%d","instance":"i","url":"http://127.0.0.1:1","raft_addr":"127.0.0.1:1"}`, i, k)
				}
				return "POST", protocol.JoinCluster.Path(), fmt.Sprintf(`{"id":"nobody-%d-%d","url":"http://127.0.0.1:1","raft_addr":"127.0.0.1:1"}`, i, k)
			})
		}},
		{name: "request IDs again and again with other bodies", do: reuseIDs, after: func(t *testing.T, f *field) {
			for _, row := range []struct {
				path string
				want int
			}{{"/reused-one", http.StatusCreated}, {"/reused-other", http.StatusPreconditionFailed}, {"/reused-one", http.StatusCreated}} {
				status, response := newHostility().ask(t.Context(), http.DefaultClient, "POST", f.leader.url+protocol.Mkdir.Path(), fmt.Appendf(nil, `{"path":%q}`, row.path), protocol.HeaderRequestID, "reused-by-the-test")
				if status != row.want && (row.want != http.StatusPreconditionFailed || status < 400 || status >= 500) {
					t.Errorf("%s: %d %s; want %d", row.path, status, response, row.want)
				}
			}
		}},
		{name: "directories that are moved ever deeper", do: deepRenames},
		{name: "DataNodes that are not there", long: true, do: func(ctx context.Context, f *field, h *hostility) {
			f.callLeader(ctx, h, 32, func(i, k int) (string, string, string) {
				return "POST", protocol.Heartbeat.Path(), fmt.Sprintf(`{"id":"ghost-%d-%d","url":"http://127.0.0.1:1","capacity":1000000000000,"free":1000000000000,"chunks":[]}`, i, k)
			})
		}},
		{name: "false reports", long: true, prepare: makeChunk("/slandered", 64<<20), do: func(ctx context.Context, f *field, h *hostility) {
			f.callLeader(ctx, h, 16, func(i, k int) (string, string, string) {
				return "POST", protocol.ReportUnreachable.Path(), `{"ids":["dn1","dn2","dn3","dn4"]}`
			})
			caller := h.caller(ctx, "")
			h.rush(ctx, 16, func(ctx context.Context, i int) { // that good replicas are bad
				h.ask(ctx, caller, "POST", f.holders[i%len(f.holders)].url+protocol.VerifyChunk.Path(f.chunk), nil)
			})
		}},
	})
}

// callLeader has a few attackers call the leader as fast as it answers. The kth
// call of the ith is what of returns.
func (f *field) callLeader(ctx context.Context, h *hostility, n int, of func(i, k int) (method, target, body string)) {
	caller := h.caller(ctx, "")
	calls := make([]int, n)
	h.rush(ctx, n, func(ctx context.Context, i int) {
		method, target, body := of(i, calls[i])
		calls[i]++
		h.ask(ctx, caller, method, f.leader.url+target, []byte(body))
	})
}

// moreChunks has each attacker begin one upload, and then ask for chunks for it
// that it never sends.
func moreChunks(ctx context.Context, f *field, h *hostility) {
	caller := h.caller(ctx, "")
	uploads := make([]dfs.UploadID, 4)
	h.rush(ctx, len(uploads), func(ctx context.Context, i int) {
		if uploads[i] != 0 {
			h.ask(ctx, caller, "POST", f.leader.url+protocol.AddChunks.Path(uploads[i].String()), []byte(`{"num_chunks":4096}`))
			return
		}
		var allocation protocol.Allocation
		if _, response := h.ask(ctx, caller, "POST", f.leader.url+protocol.CreateFile.Path(), fmt.Appendf(nil, `{"path":"/more-%d","num_chunks":1,"chunk_size":1024}`, i)); json.Unmarshal(response, &allocation) == nil {
			uploads[i] = allocation.UploadID
		}
	})
}

func reuseIDs(ctx context.Context, f *field, h *hostility) {
	caller := h.caller(ctx, "")
	var calls atomic.Int64
	h.rush(ctx, 16, func(ctx context.Context, i int) {
		k := calls.Add(1)
		h.ask(ctx, caller, "POST", f.leader.url+protocol.Mkdir.Path(), fmt.Appendf(nil, `{"path":"/reused/%d","parents":true}`, k), protocol.HeaderRequestID, fmt.Sprintf("reused-%d", k%20))
	})
}

// deepRenames makes trees whose paths could be far longer than any path, and
// publishes files in them that were begun before: their paths are remembered.
func deepRenames(ctx context.Context, f *field, h *hostility) {
	caller := h.caller(ctx, "")
	long := strings.Repeat("/"+strings.Repeat("x", 250), 14)
	const begun = 60
	calls := make([]int, 4)
	uploads := make([][]string, len(calls))
	h.rush(ctx, len(calls), func(ctx context.Context, i int) {
		k := calls[i]
		calls[i]++
		if k < begun {
			_, response := h.ask(ctx, caller, "POST", f.leader.url+protocol.CreateFile.Path(), fmt.Appendf(nil, `{"path":"/deep-%d-0/u%d","num_chunks":0}`, i, k))
			var allocation protocol.Allocation
			if json.Unmarshal(response, &allocation) == nil && allocation.UploadID != 0 {
				uploads[i] = append(uploads[i], allocation.UploadID.String())
			}
			if k == begun-1 { // or there is nothing to move
				h.ask(ctx, caller, "PUT", f.leader.url+protocol.PutFile.Path(), fmt.Appendf(nil, `{"path":"/deep-%d-0/file"}`, i))
			}
			return
		}
		k -= begun
		below := fmt.Sprintf("/deep-%d-%d%s", i, k+1, long)
		h.ask(ctx, caller, "POST", f.leader.url+protocol.Mkdir.Path(), fmt.Appendf(nil, `{"path":%q,"parents":true}`, below))
		h.ask(ctx, caller, "POST", f.leader.url+protocol.Rename.Path(), fmt.Appendf(nil, `{"from":"/deep-%d-%d","to":"%s/t"}`, i, k, below))
		if k%3 == 2 && len(uploads[i]) > 0 {
			last := len(uploads[i]) - 1
			h.ask(ctx, caller, "POST", f.leader.url+protocol.CommitUpload.Path(uploads[i][last]), []byte(`{"chunks":[]}`))
			uploads[i] = uploads[i][:last]
		}
	})
}
