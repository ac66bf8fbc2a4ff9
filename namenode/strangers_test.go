package namenode_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// marker is what strangers say, and what nobody else must hear.
const marker = "marker-7731"

// stranger answers all questions but who it is as serve does.
func (d *fakeDataNode) turnStrange(t *testing.T, serve http.HandlerFunc) {
	t.Helper()
	server := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == protocol.Identity.Pattern {
			d.stat(w, r)
			return
		}
		serve(w, r)
	}))
	d.heartbeat.URL = server.URL
}

// TestCommitQuotesNobody: who commits a file does not learn what answers where a
// DataNode that it names is said to be.
func TestCommitQuotesNobody(t *testing.T) {
	say := func(status int, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body) // the caller notices
		}
	}
	for name, serve := range map[string]http.HandlerFunc{
		"an error of ours":   say(503, `{"error":{"code":"unavailable","message":"`+marker+`"}}`),
		"an error of others": say(404, "<html>"+marker),
		"a code of its own":  say(400, `{"error":{"code":"`+marker+`","message":"x"}}`),
		"no JSON":            say(200, marker),
		"another field":      say(200, `{"`+marker+`":1,"chunks":[{"id":"`+marker+`"}]}`),
		"a type of its own":  say(200, `{"chunks":"`+marker+`"}`),
		"a cut connection":   func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				n := single(t)
				nodes := make(map[dfs.NodeID]*fakeDataNode)
				for _, id := range []dfs.NodeID{"dn1", "dn2"} {
					nodes[id] = newDataNode(t, id)
					nodes[id].turnStrange(t, serve)
					if _, failure := nodes[id].beat(n); failure.Code != "" {
						t.Fatal(failure)
					}
				}
				allocation, commit := n.store(nodes, "/f", "data")
				pooled := n.reserve(protocol.CreateRequest{Path: "/g"})
				for _, call := range []struct {
					method, path string
					body         any
				}{
					{http.MethodPost, protocol.CommitUpload.Path(allocation.UploadID.String()), commit},
					{http.MethodPut, "/files", send(nodes, pooled, "data")},
				} {
					status, failure := n.call(call.method, call.path, call.body, nil)
					if status != 503 || failure.Code != dfs.Unavailable || !strings.Contains(failure.Message, "does not respond about chunk") {
						t.Errorf("%s: %d %+v", call.path, status, failure)
					}
					for _, secret := range []string{marker, "127.0.0.1", "JSON", "EOF"} {
						if strings.Contains(failure.Message, secret) || strings.Contains(string(failure.Code), secret) {
							t.Errorf("%s: %q is in %+v", call.path, secret, failure)
						}
					}
				}
			})
		})
	}
}

// TestOperatorsQuoteNobody: who is let in or moved by mistake is named by the
// address that the operator gave, and not by what it says.
func TestOperatorsQuoteNobody(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		nodes := register(t, n, "dn1")
		nodes["dn1"].mu.Lock()
		nodes["dn1"].identity.Version = marker + " <b>"
		nodes["dn1"].mu.Unlock()
		web := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			protocol.WriteJSON(w, http.StatusOK, protocol.IdentityReply{ID: marker, Role: dfs.RoleDataNode, Version: marker})
		}))
		raft := babbler(t)
		for _, call := range []struct {
			path string
			body any
			says string
		}{
			{"/cluster/join", protocol.JoinRequest{ID: "nn2", RaftAddr: raft, URL: web.URL}, raft},
			{"/cluster/join", protocol.JoinRequest{ID: "nn2", RaftAddr: marker + ".invalid:7000", URL: web.URL}, "start it with -join first"},
			{"/cluster/readdress", protocol.ReaddressRequest{ID: "dn1", URL: web.URL}, web.URL},
			{"/cluster/readdress", protocol.ReaddressRequest{ID: "nn1", URL: web.URL, RaftAddr: raft}, web.URL},
		} {
			status, failure := n.call(http.MethodPost, call.path, call.body, nil)
			said := strings.ReplaceAll(fmt.Sprint(failure), marker+".invalid:7000", "ADDRESS") // the operator has said that
			if status < 400 || !strings.Contains(failure.Message, call.says) || strings.Contains(said, marker) || strings.Contains(said, "lookup") || strings.Contains(said, "version ") {
				t.Errorf("%+v: %d %s", call.body, status, said)
			}
		}
		for _, path := range []string{"/cluster/upgrade", "/nodes", "/leader", "/fsck", "/health", "/ready", "/metrics"} {
			if _, content := n.raw(http.MethodGet, path, nil); strings.Contains(string(content), marker) {
				t.Errorf("%s: %s", path, content)
			}
		}
	})
}

// babbler is a Raft port at which something else answers.
func babbler(t *testing.T) string {
	listener := port.Listen(t)
	var answering sync.WaitGroup
	answering.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, strings.Repeat(marker, 10)) // the caller hangs up
			conn.Close()
		}
	})
	t.Cleanup(func() {
		listener.Close()
		answering.Wait()
	})
	return listener.Addr().String()
}
