package synctest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/mount"
)

var tripSeed = flag.Uint64("trip-seed", 0, "the seed of the round trip; 0 for a fresh one")

// trip is a tree, and a cluster whose root is mounted for all users.
type trip struct {
	*testing.T
	dir, mnt string // local
	source   string
	want     map[string]look
	secrets  map[person][]string
}

func newTrip(t *testing.T) trip {
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Geteuid() != 0 {
		t.Skip("needs root and /dev/fuse")
	}
	if _, err := exec.LookPath("setfacl"); err != nil {
		lacking(t, "setfacl")
	}
	seed := *tripSeed
	if seed == 0 {
		seed = rand.Uint64N(1e9) + 1
	}
	t.Logf("-trip-seed=%d", seed)
	before := unix.Umask(0o022)
	t.Cleanup(func() { unix.Umask(before) })
	r := trip{T: t, dir: t.TempDir(), mnt: t.TempDir()}
	r.source = r.dir + "/source"
	makeServer(t, r.source, rand.New(rand.NewPCG(seed, 2)))
	r.want, r.secrets = looks(t, r.source), secrets(t, r.source)
	serveMount(t, startCluster(t), r.mnt)
	return r
}

func serveMount(t *testing.T, c *client.Client, dir string) {
	ready, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- mount.Serve(t.Context(), c, mount.Config{Dir: dir, AllowOther: true}, func() { close(ready) })
	}()
	select {
	case <-ready:
		t.Cleanup(func() { must(t, <-ended) })
	case err := <-ended:
		t.Fatal(err)
	}
}

func (r trip) run(name string, test func(r trip)) {
	r.Run(name, func(t *testing.T) {
		r.T = t
		test(r)
	})
}

// local returns where a side of sync is on this machine.
func (r trip) local(side string) string {
	if name, remote := strings.CutPrefix(side, "dfs:"); remote {
		return r.mnt + name
	}
	return side
}

// arrives runs a command that makes the tree at a side, while people try to read what they could not.
func (r trip) arrives(side string, args ...string) {
	r.Helper()
	spyOn(r.T, r.local(side), r.secrets, func() {
		if args[0] == "cp" {
			mustRun(r.T, exec.CommandContext(r.Context(), args[0], args[1:]...))
		} else {
			mustDFS(r.T, args...)
		}
	})
	expectLooks(r.T, looks(r.T, r.local(side)), r.want)
	mustDFS(r.T, "check", r.source, "dfs:/in")
	if strings.HasPrefix(side, "dfs:") {
		mustDFS(r.T, "check", r.source, side)
	} else {
		mustDFS(r.T, "check", "dfs:/in", side)
	}
}

// notesArrive is arrives for a command that brings one file into a home that is gone.
func (r trip) notesArrive(side string, args ...string) {
	r.Helper()
	spyOn(r.T, r.local(side), r.secrets, func() { mustDFS(r.T, args...) })
	got := looks(r.T, r.local(side))
	for _, key := range []string{"alice", "alice/docs", notes} {
		want := r.want[key]
		expectLooks(r.T, map[string]look{key: got[key]}, map[string]look{key: want})
	}
}

const notes = "alice/docs/notes"

// A random tree goes in by each way, and comes out by each. The way in that the others start from changes with the seed.
func TestATreeComesBackWholeAndPrivate(t *testing.T) {
	r := newTrip(t)
	waysIn := []func(to string) []string{
		func(to string) []string { return []string{"sync", r.source, "dfs:" + to} },
		func(to string) []string { return []string{"upload", "-r", "--preserve", r.source, to} },
		func(to string) []string { return []string{"cp", "-a", r.source, r.mnt + to} },
	}
	for i, to := range []string{"/in", "/second", "/third"} {
		r.arrives("dfs:"+to, waysIn[(i+len(r.want))%len(waysIn)](to)...)
	}
	if t.Failed() {
		return
	}
	if out := mustDFS(t, "sync", "--delete", "-n", r.source, "dfs:/in"); out != "" {
		t.Errorf("another sync would do:\n%s", out)
	}
	archive := r.dir + "/archive"
	mustDFS(t, "offsite", "run", "/in", archive)
	mustDFS(t, "snapshot", "create", "/in", "monday")

	r.run("sync", func(r trip) {
		r.arrives(r.dir+"/sync", "sync", "dfs:/in", r.dir+"/sync")
		r.arrives("dfs:/sync", "sync", "dfs:/in", "dfs:/sync")
	})
	r.run("download", func(r trip) {
		r.arrives(r.dir+"/download", "download", "-r", "--preserve", "/in", r.dir+"/download")
	})
	r.run("off-site", func(r trip) {
		r.arrives(r.dir+"/disk", "offsite", "restore", archive, r.dir+"/disk")
		r.arrives("dfs:/site", "offsite", "restore", archive, "dfs:/site")
		must(r.T, os.Mkdir(r.dir+"/file", 0o755))
		must(r.T, os.Mkdir(r.mnt+"/file", 0o755))
		for _, side := range []string{r.dir + "/file", "dfs:/file"} {
			r.notesArrive(side, "offsite", "restore", archive, side+"/"+notes, "--path", notes)
		}
		for key, l := range looks(r.T, archive) {
			if l.mode&0o077 != 0 {
				r.Errorf("%s of the archive has the mode %o", key, l.mode)
			}
		}
	})
	r.run("snapshot", func(r trip) {
		r.arrives("dfs:/beside", "snapshot", "restore", "/in", "monday", "--to", "/beside")
		mustDFS(r.T, "rm", "-r", "--permanent", "/in/*", "/in/-n", "-f")
		r.notesArrive("dfs:/in", "snapshot", "restore", "/in/"+notes, "monday")
		r.arrives("dfs:/in", "snapshot", "restore", "/in", "monday")
	})
	r.run("trash", func(r trip) {
		mustDFS(r.T, "rm", "/second/"+notes)
		mustDFS(r.T, "rm", "-r", "/second")
		r.notesArrive("dfs:/second", "trash", "restore", "/second/"+notes)
		mustDFS(r.T, "rm", "-r", "/third")
		r.arrives("dfs:/third", "trash", "restore", "/third")
	})
	r.run("versions", trip.versions)
	r.run("check", trip.plant)
}

// versions keep neither hard links, nor symbolic links, nor directories without files.
func (r trip) versions() {
	mustDFS(r.T, "mkdir", "/bucket")
	mustDFS(r.T, "versions", "enable", "/bucket")
	if code, _, said := dfs(r.T, "sync", r.source, "dfs:/bucket/tree"); code != 1 || !strings.Contains(said, "docs/same is a copy of /bucket/tree/"+notes) {
		r.Fatalf("exit code %d: %s", code, said)
	}
	want := make(map[string]look)
	for key, l := range r.want {
		if l.isFile() {
			l.first = key
			for want[key] = l; key != "."; want[key] = r.want[key] {
				key = path.Dir(key)
			}
		}
	}
	whole := time.Now().UTC().Format(time.RFC3339Nano)
	for _, args := range [][]string{{"versions", "undelete", "/bucket/tree"}, {"versions", "restore", "-r", "/bucket/tree", "--at", whole}} {
		time.Sleep(2 * time.Millisecond) // versions are dated to the millisecond
		mustDFS(r.T, "rm", "-r", "/bucket/tree")
		spyOn(r.T, r.mnt+"/bucket/tree", r.secrets, func() { mustDFS(r.T, args...) })
		got := looks(r.T, r.mnt+"/bucket/tree")
		for key, l := range got {
			if l.isDir() { // it gets back its permissions, and no other attributes
				l.xattrs, want[key] = acls(l), look{mode: want[key].mode, uid: want[key].uid, gid: want[key].gid, xattrs: acls(want[key])}
			} else if args[1] == "restore" { // it fills holes
				l.sparse = want[key].sparse
			}
			got[key] = l
		}
		expectLooks(r.T, got, want)
	}
}

func acls(l look) (only string) {
	for xattr := range strings.FieldsSeq(l.xattrs) {
		if strings.HasPrefix(xattr, `"system.`) {
			only += xattr + " "
		}
	}
	return only
}

// plant makes one difference at a time in a copy. Check must name it, and sync must mend it.
func (r trip) plant() {
	plants := []struct{ what, key, command string }{
		{"owner", "alice", "chown 2002 alice"},
		{"owner", notes, "chgrp 3002 " + notes},
		{"owner", "team/link", "chown -h 2002 team/link"},
		{"mode", "alice", "chmod 755 alice"},
		{"ACL", "team/review", "setfacl -m g::r team/review"},
		{"ACL", "team/review", "setfacl -b team/review"},
		{"ACL", "team", "setfacl -m d:u:2002:r team"},
		{"ACL", "alice/docs", "setfacl -k alice/docs"},
		{"hard links", "alice/docs/same", "cd alice/docs && cp -a same new && mv new same"},
		{"hard links", "alice/docs/twin", "ln -f " + notes + " alice/docs/twin"},
		{"content", "team/review", "echo PRIVATE | head -c 7 | dd of=team/review conv=notrunc"},
		{"content", "team/link", "ln -sf Müller/plan team/link"},
	}
	filter := []string{"--include=/alice/***", "--include=/team/***", "--exclude=*"}
	for from, to := range map[string]string{r.source: "dfs:/sync", "dfs:/beside": r.dir + "/sync"} {
		dir := r.local(to)
		expect := func(what, key string) {
			line := fmt.Sprintf("differ %s (", path.Join(strings.TrimPrefix(to, "dfs:"), key))
			code, out, _ := dfs(r.T, append([]string{"check", "--verbose", from, to}, filter...)...)
			if _, found, _ := strings.Cut(out, line); code != 1 || !strings.Contains(strings.SplitN(found, "\n", 2)[0], what) {
				r.Errorf("another %s of %s: exit code %d:\n%s", what, key, code, out)
			}
			mustDFS(r.T, append([]string{"sync", "--delete", from, to}, filter...)...)
			mustDFS(r.T, append([]string{"check", from, to}, filter...)...)
		}
		for _, p := range plants {
			command := exec.CommandContext(r.Context(), "sh", "-c", `cd "$0" && `+p.command, dir)
			mustRun(r.T, command)
			expect(p.what, p.key)
		}
		for _, xattr := range []string{"user.color", "trusted.new"} {
			must(r.T, unix.Setxattr(dir+"/team/review", xattr, []byte("blue"), 0))
			expect("extended attributes", "team/review")
		}
		must(r.T, unix.Removexattr(dir+"/team/review", "user.color"))
		expect("extended attributes", "team/review")
		expectLooks(r.T, looks(r.T, dir), r.want)
	}
}
