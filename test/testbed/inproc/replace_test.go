package inproc_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/transfer"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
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
