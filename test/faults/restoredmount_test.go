//go:build linux

package faults

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// A program has a file open while the namespace is restored. It may neither go on reading what the
// cluster has lost, nor have its next write merged into the restored bytes.
func TestAMountIsFencedAfterARestore(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	for _, mode := range []string{"--delegations=true", "--delegations=false", "--writeback", "--exclusive"} {
		t.Run(mode, func(t *testing.T) {
			must := func(errs ...error) {
				if t.Helper(); errors.Join(errs...) != nil {
					t.Fatal(errors.Join(errs...))
				}
			}
			b := faults.New(t, faults.Options{Servers: []faults.Server{{}}})
			run := func(args ...string) {
				if out, err := b.Command(args...).CombinedOutput(); err != nil {
					t.Fatalf("%v: %v: %s", args, err, out)
				}
			}
			const saved = "as in the backup"
			c, key, backup := b.Client(), b.Key("alice", "write:/"), b.Path("namespace.dfsbackup")
			_, err := c.Upload(t.Context(), "/f", strings.NewReader(saved), client.UploadOptions{})
			must(err)
			run("admin", "backup", backup)
			dir, kill := b.Mount(key, mode)
			f, err := os.OpenFile(dir+"/f", os.O_RDWR, 0)
			must(err)
			defer f.Close() // it reports the loss again
			_, err = f.WriteAt([]byte("LOST"), 0)
			must(err, f.Sync())

			b.Kill("s1")
			must(os.RemoveAll(b.MetaDir("s1")))
			run("namenode", "restore", "-id", "s1", "-meta-dir", b.MetaDir("s1"), backup)
			b.Start("s1")
			_, err = f.WriteAt([]byte("LATE"), 8) // while the server is still starting
			if errors.Join(err, f.Sync()) == nil {
				t.Fatal("a write is stored after the restore")
			}
			b.WaitReady()
			b.WaitUntil("the open file cannot be read", func() bool {
				_, err := f.ReadAt(make([]byte, 4), 0)
				return errors.Is(err, syscall.EIO)
			})
			if _, err := os.ReadFile(dir + "/f"); !errors.Is(err, syscall.EIO) {
				t.Errorf("a new open on the old mount: %v, want EIO", err)
			}
			kill()
			dir, _ = b.Mount(key, mode)
			if got, err := os.ReadFile(dir + "/f"); err != nil || string(got) != saved {
				t.Errorf("a new mount reads %q, want %q: %v", got, saved, err)
			}
		})
	}
}
