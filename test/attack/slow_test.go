//go:build linux

package attack

import (
	"context"
	"fmt"
	"testing"

	"github.com/dfs-go/dfs-go/internal/protocol"
)

// TestSlow: attackers who are slow on purpose. Their requests begin, and do not
// end.
func TestSlow(t *testing.T) {
	suffer(t, []attack{
		{name: "bodies that never come, where none is read", do: spread(
			[]sloth{
				{begin: head("GET", "/list?path=/&consistency=stale", "Content-Length: 1")},
				{begin: head("POST", "/nothing", "Content-Length: 1")},
				{begin: head("GET", "/nothing", "Transfer-Encoding: chunked")},
			},
			[]sloth{
				{begin: head("GET", "/chunks/0000000000000001", "Content-Length: 1")},
				{begin: head("GET", "/nothing", "Transfer-Encoding: chunked")},
			},
		)},
		{name: "slow heartbeats", long: true, do: atLeader(sloth{begin: announced(protocol.Heartbeat.Path(), 64<<20, `{"id":"`), drip: []byte("x")})},
		{name: "slow commits that announce 32 MiB", do: atLeader(sloth{begin: announced("/uploads/0000000000000001/commit", 32<<20, `{"chunks":[`), drip: []byte("{},")})},
		{name: "slow calls, and calls of operators", do: spread(
			[]sloth{
				{begin: announced(protocol.Mkdir.Path(), 60<<10, `{"path":"/`), drip: []byte("x")},
				{begin: announced(protocol.DrainNode.Path(), 60<<10, `{"id":"`), drip: []byte("x")},
			},
			[]sloth{
				{begin: announced(protocol.StatChunks.Path(), 8<<20, `{"ids":[`), drip: []byte("0,")},
			},
		)},
		{name: "slow headers", do: spread(
			[]sloth{{begin: []byte("GET /list?path=/ HTTP/1.1\r\nHost: x\r\nA: "), drip: []byte("b")}},
			[]sloth{{begin: []byte("GET /chunks/0000000000000001 HTTP/1.1\r\nHost: x\r\nA: "), drip: []byte("b")}},
		)},
		{name: "connections without a word", do: spread([]sloth{{}}, []sloth{{}})},
		{name: "silent chunks with pipelines", do: silentChunks},
	})
}

// announced is the beginning of a POST whose body is to be so long.
func announced(target string, length int64, begin string) []byte {
	return append(head("POST", target, "Content-Type: application/json", fmt.Sprintf("Content-Length: %d", length)), begin...)
}

// atLeader has all attackers at the NameNode that leads.
func atLeader(s sloth) func(context.Context, *field, *hostility) {
	return func(ctx context.Context, f *field, h *hostility) {
		s.addr = f.leader.addr
		h.crowd(ctx, connections, func(ctx context.Context, _ int) { h.hold(ctx, s) })
	}
}

// spread has half of the attackers at the leader, some at the other NameNodes,
// and some at DataNodes, who are asked for something else.
func spread(ofNameNodes, ofDataNodes []sloth) func(context.Context, *field, *hostility) {
	return func(ctx context.Context, f *field, h *hostility) {
		h.crowd(ctx, connections, func(ctx context.Context, i int) {
			s := ofNameNodes[i/4%len(ofNameNodes)]
			switch {
			case i%2 == 0:
				s.addr = f.leader.addr
			case i%4 == 1:
				s.addr = f.followers()[i/4%2].addr
			default:
				s = ofDataNodes[i/4%len(ofDataNodes)]
				s.addr = f.dataNodes()[i/4%dataNodes].addr
			}
			h.hold(ctx, s)
		})
	}
}

// silentChunks announces chunks of which nothing comes, to be passed on to
// nobody, one or two other DataNodes.
func silentChunks(ctx context.Context, f *field, h *hostility) {
	h.crowd(ctx, connections, func(ctx context.Context, i int) {
		to := i % dataNodes
		lines := []string{"Content-Length: 100000", protocol.HeaderChecksum + ": 00000000"}
		switch i / dataNodes % 3 {
		case 1:
			lines = append(lines, fmt.Sprintf("%s: dn%d", protocol.HeaderPipeline, (to+1)%dataNodes+1))
		case 2:
			lines = append(lines, fmt.Sprintf("%s: dn%d,dn%d", protocol.HeaderPipeline, (to+1)%dataNodes+1, (to+2)%dataNodes+1))
		}
		s := sloth{addr: f.dataNodes()[to].addr, begin: head("PUT", fmt.Sprintf("/chunks/ff%014x", i), lines...)}
		if i%5 == 0 {
			s.drip = []byte("x")
		}
		h.hold(ctx, s)
	})
}
