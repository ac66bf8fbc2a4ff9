//go:build linux

package protocols

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// lateWriter leaves writes uncommitted, and makes its calls when it is told to. It is a process of its own, because
// each program that a test starts closes the test's files, which commits them or waits for a frozen mount.
const lateWriter = `
import errno, mmap, os, sys, threading
os.chdir(sys.argv[1])
small, large, kept = (os.open(name, os.O_RDWR) for name in ("small", "large", "kept"))
os.write(small, b"late")
os.pwrite(large, bytes(1 << 20), 3 << 20)
os.pwrite(large, bytes(1 << 20), 0)
os.read(kept, 5)
mapped = mmap.mmap(os.open("mapped", os.O_RDWR), 5)
mapped[:4] = b"late"
def refused(name, call):
    try:
        call()
        print(name, "has worked")
    except OSError as e:
        if e.errno != errno.EIO:
            print(name, e)
print("written", flush=True)
input()
calls = [threading.Thread(target=refused, args=call) for call in {
    "fsync": lambda: os.fsync(small), "fsync of the spool": lambda: os.fsync(large),
    "truncate": lambda: os.ftruncate(kept, 0), "chmod": lambda: os.fchmod(kept, 0o600),
    "unlink": lambda: os.unlink("kept"), "rename": lambda: os.rename("dir", "moved"),
    "mkdir": lambda: os.mkdir("late"), "create": lambda: open("created", "w"),
}.items()]
for call in calls:
    call.start()
for call in calls:
    call.join()
input()
refused("write", lambda: os.write(kept, b"x"))
refused("open", lambda: open("kept"))
refused("list", lambda: os.listdir("."))
`

// TestProgramIsFencedWithItsExclusiveMount freezes an exclusive mount with uncommitted writes, lets another take
// over, and thaws it. With DFS_PROGRAMS it waits half a minute for the lease to expire; otherwise that is released.
func TestProgramIsFencedWithItsExclusiveMount(t *testing.T) {
	need(t, "/dev/fuse", "python3")
	site := newSite(t, faults.Options{NameNodes: 3, DataNodes: 2})
	c, ctx := site.Client(), t.Context()
	check(t, c.Mkdir(ctx, "/volume"))
	site.env = []string{"DFS_SECRET_FILE=", "DFS_KEY_FILE=" + site.Path("alice.key")}
	flags := []string{"--exclusive", "--root", "/volume", "--commit-interval", "1h"}
	spool := t.TempDir()
	old := site.mount(append([]string{"--spool-dir", spool}, flags...)...)
	holders := func() []client.HeldLock {
		locks, err := c.Locks(ctx, "/volume")
		check(t, err)
		return locks
	}
	listing := func() (all string) {
		for entry, err := range c.List(ctx, "/volume") {
			check(t, err)
			all += fmt.Sprintf("%+v\n", entry)
		}
		return all
	}
	for _, name := range []string{"small", "large", "kept", "mapped"} {
		check(t, os.WriteFile(old.dir+"/"+name, []byte("first"), 0o644))
	}

	leader := site.Leader()
	site.Kill(leader)
	check(t, os.Mkdir(old.dir+"/dir", 0o755))
	site.Start(leader)
	for _, mode := range []string{"--foreground=true", "--foreground=false"} {
		dir := t.TempDir()
		t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) }) // in case it is not refused
		out, err := site.Command("mount", "--exclusive", "--root", "/volume", mode, dir).CombinedOutput()
		if exit := new(exec.ExitError); !errors.As(err, &exit) || exit.ExitCode() != 4 || !strings.Contains(string(out), old.dir) {
			t.Fatalf("a second mount with %s: %v: %s", mode, err, out)
		}
		t.Logf("%s", out)
	}

	writer := exec.CommandContext(ctx, "python3", "-c", lateWriter, old.dir)
	proceed, err := writer.StdinPipe()
	check(t, err)
	stdout, err := writer.StdoutPipe()
	check(t, err)
	writer.Stderr = writer.Stdout
	check(t, writer.Start())
	said := bufio.NewReader(stdout)
	if line, err := said.ReadString('\n'); line != "written\n" {
		t.Fatalf("the writer says %q: %v", line, err)
	}
	var next *mount
	var before string
	func() {
		site.PauseProcess(old.cmd.Process.Pid)
		defer site.ContinueProcess(old.cmd.Process.Pid)
		_, err = io.WriteString(proceed, "\n")
		check(t, err)
		if !*programsFlag {
			check(t, c.Release(ctx, holders()[0].Token))
		}
		site.WaitUntil("another mount gets the root", func() bool {
			rival := site.Client()
			session, err := clientcore.Of(rival).TakeLease(ctx, time.Minute, protocol.LeaseRequest{Path: "/volume", Owner: "a rival", Exclusive: true})
			return err == nil && rival.Release(ctx, session.Token) == nil
		})
		next = site.mount(flags...)
		check(t, os.WriteFile(next.dir+"/small", []byte("next"), 0o644))
		before = listing()
	}()
	site.WaitUntil("the old mount fails all calls", func() bool {
		return errors.Is(syscall.Statfs(old.dir, new(syscall.Statfs_t)), syscall.EIO)
	})
	_, err = io.WriteString(proceed, "\n")
	check(t, err)
	complaints, err := io.ReadAll(said)
	if err := errors.Join(err, writer.Wait()); err != nil || len(complaints) > 0 {
		t.Errorf("not all calls gave EIO: %v\n%s", err, complaints)
	}

	// The old mount can be unmounted, and reports its loss once.
	if out, err := site.Command("umount", old.dir).CombinedOutput(); err == nil || !strings.Contains(string(out), "not stored") {
		t.Errorf("the first umount: %v: %s", err, out)
	}
	site.WaitUntil("the old mount is unmounted", func() bool { return site.Command("umount", old.dir).Run() == nil })
	_ = old.cmd.Wait() // it may report the loss again
	if after := listing(); after != before {
		t.Errorf("the fenced mount has changed\n%sinto\n%s", before, after)
	}
	if saved, _ := filepath.Glob(spool + "/dfs-saved-mapped-*"); len(saved) != 1 || readFile(t, saved[0]) != "latet" {
		t.Errorf("the mapped page is not saved in %q", saved)
	}

	// A mount that ends hands its root over.
	check(t, site.Command("umount", next.dir).Run())
	check(t, next.cmd.Wait())
	if left := holders(); len(left) > 0 {
		t.Errorf("the root is still held: %+v", left)
	}
	old.start()
	next.args = []string{"mount", "--foreground", "--root", "/volume", next.dir} // others are not kept out
	next.start()
	old.shows("/small", "next")
	fencesEveryWay(t, site)
}

// fencesEveryWay leaves out the mount, which stops asking: it is the cluster that refuses, also in batches.
func fencesEveryWay(t *testing.T, site *site) {
	c, ctx := site.Client(), t.Context()
	check(t, c.Mkdir(ctx, "/library"))
	core := clientcore.Of(c)
	fenced := core.NameNodes.BindToGeneration()
	session, err := core.TakeLease(ctx, time.Hour, protocol.LeaseRequest{Path: "/library", Owner: "a program", Exclusive: true})
	check(t, err)
	core.NameNodes.SetSession(dfs.Session{Token: session.Token, Exclusive: true})
	upload := func(name string, size int) error {
		_, err := c.Upload(ctx, "/library/"+name, bytes.NewReader(make([]byte, size)), client.UploadOptions{})
		return err
	}
	check(t, upload("early", 10))
	check(t, site.Client().Release(ctx, session.Token))
	var running sync.WaitGroup
	for i := range 32 {
		running.Go(func() {
			name := fmt.Sprint(i)
			for _, err := range []error{upload(name, 0), upload(name, 10), upload(name, 100<<10), c.Mkdir(ctx, "/library/"+name), c.Remove(ctx, "/library/early")} {
				if !errors.Is(err, client.ErrFenced) {
					t.Errorf("a change of a fenced client: %v", err)
				}
			}
		})
	}
	running.Wait()
	select {
	case <-fenced:
	default:
		t.Error("the client was not told")
	}
	for entry, err := range c.List(ctx, "/library") {
		check(t, err)
		if entry.Path != "/library/early" {
			t.Errorf("a fenced client has made %s", entry.Path)
		}
	}
}
