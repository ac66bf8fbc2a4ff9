package inproc_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// A process has one processor profile at a time, so this test runs alone. It runs in real time,
// because the profiler waits in the runtime, which stops a virtual clock.
func TestWhoGetsProfiles(t *testing.T) {
	secured, c := inproc.Run(t, 1, 1)
	insecure, _ := inproc.Run(t, 1, 1, open, inproc.OnNameNodes(func(n *namenode.Config) { n.Insecure = true }), inproc.OnDataNodes(func(d *datanode.Config) { d.Insecure = true }))
	near, far, boss := visitor{}, visitor{header: fromAfar()}, visitor{bearer: inproc.NewKey(t, c, "boss", "admin"), header: fromAfar()}
	plain := strings.Replace(secured.URLs()[0], "https", "http", 1)
	for daemon, allowed := range map[string]visitor{
		insecure.URLs()[0]: near, insecure.DataNode("dn1").URL(): near, secured.URLs()[0]: boss, secured.URLs()[0] + "/nodes/dn1": boss,
	} {
		if got := allowed.expect(t, "", http.MethodGet, daemon+"/debug/pprof/goroutine?debug=1", ""); !strings.HasPrefix(got, "goroutine profile") {
			t.Errorf("the goroutines are %.100q", got)
		}
		allowed.expect(t, dfs.NotFound, http.MethodGet, daemon+"/debug/pprof/cmdline", "")
		allowed.expect(t, "", http.MethodGet, daemon+"/debug/pprof/heap?gc=1", "")
		for _, wrong := range []string{"goroutine?gc=1", "goroutine?debug=2", "heap?seconds=1", "profile?seconds=31", "profile?seconds=0"} {
			allowed.expect(t, dfs.Invalid, http.MethodGet, daemon+"/debug/pprof/"+wrong, "")
		}
	}
	for _, daemon := range []string{insecure.URLs()[0], insecure.DataNode("dn1").URL(), insecure.URLs()[0] + "/nodes/dn1"} {
		far.expect(t, dfs.Forbidden, http.MethodGet, daemon+"/debug/pprof/heap", "")
	}
	for _, daemon := range []string{plain, secured.URLs()[0], secured.DataNode("dn1").URL(), secured.URLs()[0] + "/nodes/dn1"} {
		near.expect(t, dfs.Unauthenticated, http.MethodGet, daemon+"/debug/pprof/heap", "")
		far.expect(t, dfs.Unauthenticated, http.MethodGet, daemon+"/debug/pprof/heap", "")
	}
	near.expect(t, dfs.Unauthenticated, http.MethodGet, secured.URLs()[0]+"/debug/log", "")
	if _, err := gzip.NewReader(strings.NewReader(boss.expect(t, "", http.MethodGet, secured.URLs()[0]+"/nodes/dn1/debug/pprof/profile?seconds=1", ""))); err != nil {
		t.Errorf("the profile of the processor: %v", err)
	}
}

func TestScrubThatLosesADiskIsNotClean(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		second := filepath.Join(t.TempDir(), "second")
		var slow atomic.Bool
		_, c := inproc.Run(t, 1, 1, inproc.OnDataNodes(func(d *datanode.Config) {
			d.DataDirs = append(d.DataDirs, second)
			d.DiskHook = func(op disk.Op, _ string) error {
				if op == disk.OpRead && slow.Load() {
					<-time.After(time.Second)
				}
				return nil
			}
		}))
		data := inproc.Content(60*128<<10, 1)
		if _, err := c.Upload(t.Context(), "/f", bytes.NewReader(data), client.UploadOptions{Size: int64(len(data)), ChunkSize: 128 << 10, Replication: new(1)}); err != nil {
			t.Fatal(err)
		}
		slow.Store(true)
		scrub, err := admin.New(c).ScrubNodes(t.Context(), "dn1")
		if err = errors.Join(err, os.Rename(second, second+".gone")); err != nil {
			t.Fatal(err)
		}
		slow.Store(false)
		if report, err := scrub.Wait(t.Context(), func(admin.ScrubReport) {}); err != nil || report.Clean || report.Good+report.Damaged+report.Unchecked != 60 {
			t.Errorf("%+v, %v", report, err)
		}
		if err := c.Remove(t.Context(), "/f"); err != nil { // all that is left is read in the end
			t.Fatal(err)
		}
	})
}

func TestInspectionsThatAreRefused(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 1)
		const chunk = "0000000000000001"
		boss, nn := visitor{bearer: inproc.NewKey(t, c, "boss", "admin")}, cluster.URLs()[0]
		for _, query := range []string{"", "?path=/d&chunks=" + chunk, "?chunks=7", "?path=/d&cursor=x"} {
			boss.expect(t, dfs.Invalid, "GET", nn+"/replicas"+query, "")
		}
		boss.expect(t, dfs.TooLarge, "GET", nn+"/replicas?chunks="+strings.Repeat(chunk+",", 512)+chunk, "")
		for _, body := range []string{`{}`, `{"name":"a"}`, `{"name":"a b","all":true}`, `{"name":"a","all":true,"chunks":["` + chunk + `"]}`} {
			boss.expect(t, dfs.Invalid, "POST", nn+"/nodes/dn1/scrubs", body)
		}
		boss.expect(t, dfs.NotFound, "GET", nn+"/nodes/dn1/scrubs/a", "")
		boss.expect(t, dfs.NotFound, "DELETE", nn+"/nodes/dn9/scrubs", "")
		for _, body := range []string{`{"level":"loud"}`, `{"level":"info","for_ms":-1}`, `{"level":"info","for_ms":999999999999}`, `{}`} {
			boss.expect(t, dfs.Invalid, "POST", nn+"/debug/log-level", body)
			boss.expect(t, dfs.Invalid, "POST", nn+"/nodes/dn1/debug/log-level", body)
		}
	})
}
