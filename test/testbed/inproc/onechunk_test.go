package inproc_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// callsOf returns how many requests a NameNode has served whose labels match.
func callsOf(t *testing.T, nameNode, labels string) (calls int) {
	t.Helper()
	metrics := visitor{}.expect(t, "", "GET", nameNode+"/metrics", "")
	for _, match := range regexp.MustCompile(`(?m)^dfs_namenode_call_seconds_count\{`+labels+`,status="\d+"\} (\d+)$`).FindAllStringSubmatch(metrics, -1) {
		count, err := strconv.Atoi(match[1])
		if err != nil {
			t.Fatal(err)
		}
		calls += count
	}
	return calls
}

// putWhole is inproc.Put with the default chunk size.
func putWhole(t *testing.T, c *client.Client, path string, data []byte) {
	t.Helper()
	if _, err := c.Upload(t.Context(), path, bytes.NewReader(data), client.UploadOptions{Size: int64(len(data))}); err != nil {
		t.Fatal(err)
	}
}

// Any single chunk comes from a pool, so no upload is opened for it. One of up to 1 MiB is in stock.
func TestOneChunkTakesOneCommit(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, direct := inproc.Run(t, 1, 3, open)
		nameNode := cluster.URLs()[0]
		c := longRunning(t, nameNode)
		warmUp(t, c, "/warm")
		putWhole(t, c, "/log", nil)
		upload := func(data []byte) error {
			_, err := c.Upload(t.Context(), fmt.Sprint("/", len(data)), bytes.NewReader(data), client.UploadOptions{Size: int64(len(data))})
			return err
		}
		var log []byte
		extend := func(data []byte) error {
			log = append(log, data...)
			return appendByDraft(t, c, "/log", data)
		}
		for i, step := range []struct {
			write       func([]byte) error
			size, calls int
		}{{upload, 100 << 10, 1}, {extend, 100 << 10, 1}, {upload, frame.MaxReserved, 1}, {extend, frame.MaxReserved, 1}, {upload, frame.MaxReserved + 1, 2}} {
			const changes, commits = `method="(?:POST|PUT)",route="/(?:files|write)"`, `method="POST",route="/uploads/[^"]*"`
			synctest.Wait() // for the stock
			calls, uploads := callsOf(t, nameNode, changes), callsOf(t, nameNode, commits)
			if err := step.write(inproc.Content(step.size, 2)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait() // a call is counted after its response
			calls, uploads = callsOf(t, nameNode, changes)-calls, callsOf(t, nameNode, commits)-uploads
			if calls != step.calls || uploads != 0 {
				t.Errorf("step %d, of %d bytes, took %d requests, and %d of an upload; want %d", i, step.size, calls, uploads, step.calls)
			}
		}
		inproc.Expect(t, direct, "/log", log)
		inproc.Expect(t, direct, fmt.Sprint("/", frame.MaxReserved), inproc.Content(frame.MaxReserved, 2))
	})
}

// warmUp stores files until the leader has pools, and the client has chunks in stock.
// Each of those follows from a file that needs it.
func warmUp(t *testing.T, c *client.Client, prefix string) {
	t.Helper()
	for i := range 5 {
		putWhole(t, c, fmt.Sprint(prefix, i), inproc.Content(100<<10, 1))
		synctest.Wait()
	}
}

// Above 64 KiB, the first writer to commit wins also when the file is one chunk.
func TestOneChunkDoesNotReplaceAnotherWritersFile(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 3, open)
		mine, theirs := inproc.Content(100<<10, 1), inproc.Content(100, 2)
		putWhole(t, c, "/replaced", mine)
		synctest.Wait() // for the leader to reserve chunks
		for path, want := range map[string]error{"/replaced": client.ErrConflict, "/new": client.ErrExists} {
			meanwhile := onRead(func() error {
				if _, err := c.Upload(t.Context(), path, bytes.NewReader(theirs), client.UploadOptions{Overwrite: true}); err != nil {
					t.Error(err)
				}
				return nil
			})
			options := client.UploadOptions{Size: int64(len(mine)), Overwrite: path == "/replaced"}
			if _, err := c.Upload(t.Context(), path, io.MultiReader(bytes.NewReader(mine), meanwhile), options); !errors.Is(err, want) {
				t.Errorf("the upload of %s returned %v; want %v", path, err, want)
			}
			inproc.Expect(t, c, path, theirs)
		}
	})
}

// A client that has chunks in stock does not know the policy of a directory.
func TestChunkInStockDoesNotEscapeCompression(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, direct := inproc.Run(t, 1, 3, open)
		data := bytes.Repeat([]byte("text"), 50<<10)
		putWhole(t, direct, "/packed/appended", nil)
		if _, err := direct.SetPolicy(t.Context(), "/packed", client.PolicyChange{Set: map[string]string{"compression": "zstd"}}); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"appended", "put"} {
			c := longRunning(t, cluster.URLs()[0])
			warmUp(t, c, "/"+name)
			if name == "put" {
				putWhole(t, c, "/packed/put", data)
			} else if err := appendByDraft(t, c, "/packed/appended", data); err != nil {
				t.Fatal(err)
			}
			inproc.Expect(t, direct, "/packed/"+name, data)
		}
		policy, err := direct.Policy(t.Context(), "/packed")
		if err != nil || policy.SavedByCompression <= int64(len(data)) {
			t.Errorf("not both files are compressed: %+v, %v", policy, err)
		}
	})
}
