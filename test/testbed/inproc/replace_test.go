package inproc_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/transfer"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// syncOver syncs two versions of some files to dir, and checks that the first is in the trash.
// It returns how often the second run left a name missing.
func syncOver(t *testing.T, c *client.Client, dir string, files int) (missing int) {
	t.Helper()
	ctx, source := t.Context(), t.TempDir()
	var since uint64
	for _, content := range []string{"old", "newer"} {
		var err error
		if since, err = c.LastEvent(ctx, "/"); err != nil {
			t.Fatal(err)
		}
		for i := range files {
			if err := os.WriteFile(fmt.Sprint(source, "/", i), []byte(content), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		var steps []transfer.Step
		options := transfer.Options{Existing: transfer.Overwrite, Report: func(step transfer.Step) { steps = append(steps, step) }}
		if _, err := transfer.UploadTree(ctx, c, source, dir, options); err != nil {
			t.Fatalf("%v: %+v", err, steps)
		}
	}
	trashed := 0
	for item, err := range c.Trash(ctx, dir, false) {
		if err != nil {
			t.Fatal(err)
		}
		inproc.Expect(t, c, item.Path, []byte("newer"))
		if err := c.Restore(ctx, item.ID, "/restored"+item.Path); err != nil {
			t.Fatal(err)
		}
		inproc.Expect(t, c, "/restored"+item.Path, []byte("old"))
		trashed++
	}
	if trashed != files {
		t.Fatalf("%d of %d files were in the trash", trashed, files)
	}
	if err := c.Mkdir(ctx, dir+"/end"); err != nil {
		t.Fatal(err)
	}
	for event, err := range c.Watch(ctx, dir, since) {
		if err != nil {
			t.Fatal(err)
		}
		if event.Path == dir+"/end" {
			break
		}
		if event.Type == "delete" {
			missing++
		}
	}
	return missing
}

func TestSyncReplacesAtomically(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		t.Setenv("XDG_CACHE_HOME", t.TempDir())
		_, c := inproc.Run(t, 1, 2)
		if missing := syncOver(t, c, "/d", 20); missing != 0 {
			t.Errorf("%d names were missing for a moment", missing)
		}
	})
}

func TestSyncReplacesInOlderClusters(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		t.Setenv("XDG_CACHE_HOME", t.TempDir())
		cluster, _ := inproc.Run(t, 1, 2, open)
		// A proxy provokes the errors of older clusters. It keeps the length, which batches record.
		const fields = `"replace_all":true,"trash":true`
		for name, provocation := range map[string]string{"invalid": `"replace_all":true,"other":true`, "conflict": `"if":{"version":99999999999999}`} {
			const files = 150  // more than are in flight at once
			var asked sync.Map // the targets of renames with the field
			targets := regexp.MustCompile(`"to":"[^"]*"[^{}]*"trash":true`)
			proxy := proxyTo(t, cluster.URLs()[0])
			older := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, err := io.ReadAll(r.Body)
				if err != nil {
					return // the client has gone
				}
				for _, target := range targets.FindAll(body, -1) {
					asked.Store(string(target), true)
				}
				r.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte(fields), []byte(provocation))))
				proxy.ServeHTTP(w, r)
			}))
			c := inproc.NewClient(t, client.Config{NameNodes: []string{older.URL}})
			missing, refused := syncOver(t, c, "/"+name, files), 0
			for range asked.Range {
				refused++
			}
			// Only the files that are in flight before the first has been replaced may try.
			if missing != files || refused == 0 || refused == files {
				t.Errorf("%s: %d of %d files took two steps, after %d refusals", name, missing, files, refused)
			}
		}
	})
}
