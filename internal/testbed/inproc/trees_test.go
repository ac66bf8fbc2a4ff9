package inproc_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/transfer"
	"github.com/dfs-go/dfs-go/internal/testbed/inproc"
	"github.com/dfs-go/dfs-go/internal/testbed/model"
)

// stamps returns the permissions and the time of all in a local directory.
func stamps(t *testing.T, dir string) map[string]string {
	all, err := model.Describe(os.DirFS(filepath.Dir(dir)), filepath.Base(dir))
	if err != nil {
		t.Fatal(err)
	}
	for key := range all {
		info, err := os.Lstat(dir + key)
		if err != nil {
			t.Fatal(err)
		}
		all[key] += fmt.Sprint(info.Mode(), info.ModTime())
	}
	return all
}

// A tree goes up and comes down, interrupted half way each time.
func TestTreesResume(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	_, c := inproc.Run(t, 1, 2)
	const size = 4 << 20
	source, back := t.TempDir(), t.TempDir()+"/back"
	if err := errors.Join(os.MkdirAll(source+"/d/empty", 0o750), os.WriteFile(source+"/d/big", inproc.Content(size, 1), 0o400), os.WriteFile(source+"/nothing", nil, 0o775), os.Symlink("/etc", source+"/link")); err != nil {
		t.Fatal(err)
	}
	options := transfer.Options{Preserve: true, Upload: client.UploadOptions{ChunkSize: 64 << 10}}
	for _, way := range []struct {
		move     func(context.Context, *client.Client, string, string, transfer.Options) (transfer.Summary, error)
		from, to string
	}{{transfer.UploadTree, source, "/t"}, {transfer.DownloadTree, "/t", back}} {
		ctx, cancel := context.WithCancel(t.Context())
		first, safe := options, int64(0)
		first.Progress = func(n int64) {
			if safe += n; safe >= size/2 {
				cancel()
			}
		}
		_, err := way.move(ctx, c, way.from, way.to, first)
		if cancel(); !errors.Is(err, context.Canceled) {
			t.Fatalf("to %s, interrupted: %v", way.to, err)
		}
		for _, most := range []int64{size / 2, 0} {
			if summary, err := way.move(t.Context(), c, way.from, way.to, options); err != nil || summary.Bytes > most {
				t.Fatalf("to %s again: %+v, %v; want at most %d bytes", way.to, summary, err, most)
			}
		}
	}
	if got, want := stamps(t, back), stamps(t, source); !maps.Equal(got, want) {
		t.Errorf("%q came back; want %q", got, want)
	}
}

// What an earlier try has left is used only where it is the same bytes.
func TestResumeComparesTheBytes(t *testing.T) {
	t.Parallel()
	_, c := inproc.Run(t, 1, 2)
	const chunk = 64 << 10
	data, local := inproc.Content(32*chunk, 1), t.TempDir()+"/f"
	interrupting := func() (context.Context, func(int64)) {
		ctx, cancel := context.WithCancel(t.Context())
		var done atomic.Int32
		return ctx, func(int64) {
			if done.Add(1) == 12 {
				cancel()
			}
		}
	}
	ctx, progress := interrupting()
	options := client.UploadOptions{ChunkSize: chunk, Journal: t.TempDir() + "/journal", Progress: progress}
	_, first := c.Upload(ctx, "/f", bytes.NewReader(data), options)
	for i := range 6 {
		data[i*chunk]++
	}
	if result, err := c.Upload(t.Context(), "/f", bytes.NewReader(data), options); first == nil || err != nil || result.Resumed < 6*chunk {
		t.Fatalf("%v, then %+v, %v", first, result, err)
	}
	inproc.Expect(t, c, "/f", data)
	ctx, progress = interrupting()
	_, first = c.DownloadFile(ctx, "/f", local, client.DownloadOptions{KeepPartial: true, Progress: progress})
	data[3*chunk]++
	_, err := c.Splice(t.Context(), "/f", 3*chunk, 1, bytes.NewReader(data[3*chunk:][:1]))
	if err != nil {
		t.Fatal(err)
	}
	var resumed int64
	_, err = c.DownloadFile(t.Context(), "/f", local, client.DownloadOptions{Resumed: func(n int64) { resumed = n }})
	if got, _ := os.ReadFile(local); first == nil || err != nil || resumed != 3*chunk || !bytes.Equal(got, data) {
		t.Errorf("it came back different: %v, then %v with %d bytes kept", first, err, resumed)
	}
}
