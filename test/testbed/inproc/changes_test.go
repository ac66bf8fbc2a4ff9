package inproc_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestEachChangeIsJudged(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		log := filepath.Join(t.TempDir(), "audit")
		cluster, c := inproc.Run(t, 1, 1, inproc.OnNameNodes(func(n *namenode.Config) { inproc.AuditTo(n, log) }))
		nn := cluster.URLs()[0]
		alice := visitor{bearer: inproc.NewKey(t, c, "alice", "write:/a", "read:/b")}
		if err := errors.Join(c.MkdirAll(t.Context(), "/a/old"), c.MkdirAll(t.Context(), "/b")); err != nil {
			t.Fatal(err)
		}
		change := func(method, target, body string) frame.Change {
			return frame.Change{RequestID: dfs.NewRequestID(), Method: method, Target: target, Body: []byte(body)}
		}
		changes := []frame.Change{
			change("POST", "/mkdir", `{"path":"/a/new"}`),
			change("DELETE", "/files?path=/a/old", ""),
			change("POST", "/mkdir", `{"path":"/b/new"}`),
			change("POST", "/mkdir", `{"path":"/a/x","unknown":1}`),
			change("DELETE", "/files?path=/a/new&unknown=1", ""),
			change("DELETE", "/files?path=/a/new", "{}"),
			{Method: "POST", Target: "/mkdir", Body: []byte(`{"path":"/a/x"}`)},
			change("POST", "/files", `{"path":"/a/large","num_chunks":500,"chunk_size":1024,"replication":1}`),
			change("POST", protocol.DropKept.Pattern, `{"lose":0}`), // for admins
			change("POST", protocol.BatchChange.Pattern, ""),
		}
		for range 2 { // the second time they get the remembered responses
			results := inBatch(t, alice, nn+"/batch/change", &frame.Changes, changes,
				"", "", dfs.Forbidden, dfs.Invalid, dfs.Invalid, dfs.Invalid, dfs.Invalid, dfs.UnknownOutcome)
			if got := string(results[0].Response); got != `{"path":"/a/new"}` || results[8].Err != frame.ErrAlone || results[9].Err != frame.ErrAlone {
				t.Fatalf(`%s, %v, %v; want "/a/new", and the others to be left alone`, got, results[8].Err, results[9].Err)
			}
		}
		for _, i := range []int{0, 1, 7} { // and so they do alone
			again := alice
			again.sign = func(r *http.Request) { r.Header.Set(protocol.HeaderRequestID, string(changes[i].RequestID)) }
			again.expect(t, "", changes[i].Method, nn+changes[i].Target, string(changes[i].Body))
		}
		virtual.Eventually(t, "the audit log has the items", func() bool {
			lines, _ := os.ReadFile(log) // it may not be there yet
			return regexp.MustCompile(`alice.*DELETE /files.*/a/old.*ok.*` + string(changes[1].RequestID) + `(?s:.*)alice.*POST /mkdir.*/b/new.*forbidden`).Match(lines)
		})
	})
}

// Concurrent changes share batches, and each happens once whatever becomes of its batch.
func TestChangesHappenOnce(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, direct := inproc.Run(t, 1, 1, open)
		for _, fate := range []string{"answered", "lost", "unknown"} {
			var batches atomic.Int32
			proxy := proxyTo(t, cluster.URLs()[0])
			proxy.ModifyResponse = func(r *http.Response) error {
				if strings.HasPrefix(r.Request.URL.Path, protocol.BatchChange.Pattern) {
					if batches.Add(1); fate == "lost" {
						panic(http.ErrAbortHandler)
					}
				}
				return nil
			}
			server := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == protocol.BatchChange.Pattern && fate == "unknown" {
					r.URL.Path += "-of-a-later-version"
				}
				proxy.ServeHTTP(w, r)
			}))
			c := inproc.NewClient(t, client.Config{NameNodes: []string{server.URL}})
			round := 0
			virtual.Eventually(t, "changes were sent in a batch", func() bool {
				round++
				var workers sync.WaitGroup
				for i := range 16 {
					workers.Go(func() {
						dir := fmt.Sprintf("/%s-%d-%d", fate, round, i)
						if err := c.Mkdir(t.Context(), dir); err != nil {
							t.Errorf("mkdir %s: %v", dir, err)
						}
						if err := c.Mkdir(t.Context(), dir); !errors.Is(err, client.ErrExists) {
							t.Errorf("mkdir %s again: %v", dir, err)
						}
						if err := c.Rename(t.Context(), dir, dir+"-moved"); err != nil {
							t.Errorf("rename %s: %v", dir, err)
						}
						if _, err := direct.Stat(t.Context(), dir+"-moved"); err != nil {
							t.Error(err)
						}
						if err := c.Remove(t.Context(), dir+"-moved"); err != nil {
							t.Errorf("remove %s-moved: %v", dir, err)
						}
					})
				}
				workers.Wait()
				return batches.Load() > 0
			})
		}
	})
}
