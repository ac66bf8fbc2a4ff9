package synctest

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"strings"
	"syscall"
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
		to := r.dir + "/download"
		must(r.T, os.MkdirAll(to+"/team", 0o700))
		sum := sha256.Sum256([]byte("review"))
		killed := fmt.Sprintf("%s/team/.dfs-%x", to, sum[:16]) // just before its rename
		must(r.T, os.WriteFile(killed, []byte("private"), 0o600))
		must(r.T, os.Chown(killed, 2001, 3001))
		r.arrives(to, "download", "-r", "--preserve", "/in/.", to)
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
	r.run("users", trip.users)
	r.run("sockets and devices", trip.specials)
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
		if !l.isDir() {
			l.first = key
		}
		if !l.isDir() && !l.isLink() {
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
		expectLooks(r.T, looks(r.T, r.mnt+"/bucket/tree"), want)
	}
}

// plant makes one difference at a time in a copy. Check must name it, and sync must mend it.
func (r trip) plant() {
	plants := []struct{ what, key, command string }{
		{"owner", "alice", "chown 2002 alice"},
		{"owner", notes, "chgrp 3002 " + notes},
		{"owner", "team/link", "chown -h 2002 team/link"},
		{"mode", "alice", "chmod 755 alice"},
		{"mode", "team/pipe", "chmod 666 team/pipe"},
		{"type", "team/pipe", "rm team/pipe && touch team/pipe"},
		{"ACL", "team/review", "setfacl -m g::r team/review"},
		{"ACL", "team/review", "setfacl -b team/review"},
		{"ACL", "team", "setfacl -m d:u:2002:r team"},
		{"ACL", "alice/docs", "setfacl -k alice/docs"},
		{"hard links", "alice/docs/same", "cd alice/docs && cp -a same new && mv new same"},
		{"hard links", "alice/docs/twin", "ln -f " + notes + " alice/docs/twin"},
		{"hard links", "team/queue2", "cd team && cp -a queue new && mv new queue2"},
		{"hard links", "team/latest2", "cd team && cp -a latest new && mv new latest2"},
		{"content", "team/review", "echo PRIVATE | head -c 7 | dd of=team/review conv=notrunc"},
		{"content", "team/link", "ln -sf Müller/plan team/link"},
	}
	filter := []string{"--include=/alice/***", "--include=/team/***", "--exclude=*"}
	for from, to := range map[string]string{r.source: "dfs:/sync", "dfs:/beside": r.dir + "/sync"} {
		dir := r.local(to)
		expect := func(what, key string) {
			line := fmt.Sprintf("differ %s (", path.Join(strings.TrimPrefix(to, "dfs:"), key))
			code, out, said := dfs(r.T, append([]string{"check", "--verbose", from, to}, filter...)...)
			if _, found, _ := strings.Cut(out, line); code != 1 || strings.Contains(said, "(internal)") || !strings.Contains(strings.SplitN(found, "\n", 2)[0], what) {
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

// specials are the two that do not come back to a disk.
func (r trip) specials() {
	source, archive := r.TempDir(), r.TempDir()+"/archive"
	must(r.T, unix.Mknod(source+"/agent", unix.S_IFSOCK|0o600, 0))
	must(r.T, unix.Mknod(source+"/whiteout", unix.S_IFCHR|0o600, 0))
	if code, _, said := dfs(r.T, "sync", source, "dfs:/specials"); code != 0 || !strings.Contains(said, "skipped "+source+"/agent") {
		r.Errorf("exit code %d: %s", code, said)
	}
	mustDFS(r.T, "check", source, "dfs:/specials")
	want := looks(r.T, source)
	delete(want, "agent")
	expectLooks(r.T, looks(r.T, r.mnt+"/specials"), want)
	mustDFS(r.T, "offsite", "run", "/specials", archive)
	for _, args := range [][]string{{"sync", "dfs:/specials"}, {"offsite", "restore", archive}} {
		if code, _, said := dfs(r.T, append(args, r.TempDir())...); code != 1 || !strings.Contains(said, "device (char 0 0)") {
			r.Errorf("%s: exit code %d: %s", args[0], code, said)
		}
	}
}

// users are not root. Each has a primary group, which a guest shares, and ann is also in the team.
func (r trip) users() {
	const primary, team = 3005, 3001
	ann := syscall.Credential{Uid: 2005, Gid: primary, Groups: []uint32{team}}
	bob := syscall.Credential{Uid: 2006, Gid: primary}
	dir, err := os.MkdirTemp("", "users")
	must(r.T, err)
	defer os.RemoveAll(dir)
	must(r.T, os.Chmod(dir, 0o777))
	mustRun(r.T, exec.CommandContext(r.Context(), "install", "-m755", os.Args[0], dir+"/dfs"))
	mustRun(r.T, exec.CommandContext(r.Context(), "install", "-m644", os.Getenv("DFS_SECRET_FILE"), dir+"/secret"))
	run := func(user syscall.Credential, script string) {
		r.Helper()
		home := fmt.Sprint(user.Uid)
		command := exec.CommandContext(r.Context(), "sh", "-ec", "mkdir -p $HOME; cd $HOME; install -m600 ../secret .; "+script)
		command.Dir = dir
		command.SysProcAttr = &syscall.SysProcAttr{Credential: &user}
		command.Env = []string{
			programVariable + "=dfs", "PATH=" + dir + ":/usr/bin:/bin", "HOME=" + dir + "/" + home,
			"DFS_SECRET_FILE=" + dir + "/" + home + "/secret", "DFS_NAMENODES=" + os.Getenv("DFS_NAMENODES"),
		}
		mustRun(r.T, command)
	}
	expect := func(root string, gid, dirMode, fileMode uint32, content string) {
		r.Helper()
		got := looks(r.T, root)
		data, err := os.ReadFile(root + "/plan")
		if top, plan := got["."], got["plan"]; err != nil || string(data) != content || top.gid != gid || plan.gid != gid || top.mode&0o777 != dirMode || plan.mode&0o777 != fileMode {
			r.Errorf("%s has %+v with %q, %v", root, got, data, err)
		}
	}
	stored := func(content string) { r.Helper(); expect(r.mnt+"/shared", team, 0o770, 0o660, content) }

	run(ann, "mkdir -m770 up; printf 1 >up/plan; chmod 660 up/plan; chgrp -R 3001 up; dfs sync up dfs:/shared; dfs sync dfs:/shared down; dfs download -r /shared plain")
	stored("1")
	expect(dir+"/2005/down", team, 0o770, 0o660, "1")
	expect(dir+"/2005/plain", primary, 0o700, 0o600, "1")

	run(bob, "dfs sync dfs:/shared down; printf 2 >>down/plan; dfs sync down dfs:/shared; dfs check down dfs:/shared; dfs check dfs:/shared down")
	expect(dir+"/2006/down", primary, 0o700, 0o600, "12")
	stored("12")

	// Neither an editor nor another tree changes who may read.
	run(bob, "cd down; cp plan new; printf 3 >>new; mv new plan; dfs sync . dfs:/shared")
	stored("123")
	run(bob, "mkdir -p own; printf 4 >own/plan; dfs sync own dfs:/shared 2>&1 | grep 'do not get the wider mode'")
	stored("4")

	// The team's directory has files of a colleague, which bob edits, renames and adds to.
	mustRun(r.T, exec.CommandContext(r.Context(), "sh", "-ec", `mkdir -p "$0/old"; cd "$0"; printf 5 >old/plan; printf 55 >old/edited; printf 6 >acl
		printf 77 >program; printf 888 >closed; printf 9999 >memo; chown -R 2001:3001 .; chmod 2770 . old; chmod 660 old/* memo
		chmod 600 acl closed; setfacl -m u:2002:rw acl; chmod 6755 program`, r.mnt+"/team"))
	want := looks(r.T, r.mnt+"/team")
	run(bob, `dfs sync dfs:/team team; cd team; printf 7 >new; chmod --reference acl new; mv new acl; mv old new; printf 5 >>new/edited
		touch new; mv closed closed2; mv memo memo2; mkdir -m750 added; dfs sync --delete . dfs:/team; dfs check . dfs:/team
		test -z "$(dfs sync -n . dfs:/team)"`)
	got := looks(r.T, r.mnt+"/team")
	want["added"] = look{mode: unix.S_IFDIR | 0o2750, gid: team}
	for from, to := range map[string]string{
		".": ".", "acl": "acl", "program": "program", "added": "added",
		"old": "new", "old/plan": "new/plan", "old/edited": "new/edited", "closed": "closed2", "memo": "memo2",
	} {
		if a, b := want[from], got[to]; a.mode != b.mode || a.uid != b.uid || a.gid != b.gid || a.xattrs != b.xattrs {
			r.Errorf("%s has %+v; want the permissions of %+v", to, b, a)
		}
	}

	key := mustDFS(r.T, "admin", "key", "new", "bob", "--uid", "2002", "--groups", "2002,3001", "--grant", "write:/team")
	run(bob, "unset DFS_SECRET_FILE; export DFS_KEY="+strings.TrimSpace(key)+"; printf 8 >>team/acl; dfs sync team dfs:/team")
	if listed := mustDFS(r.T, "find", "/team/acl", "-user", "2001"); listed != "/team/acl\n" || mustDFS(r.T, "cat", "/team/acl") != "78" {
		r.Errorf("after an edit with a colleague's key, the content is old, or find lists %q", listed)
	}

	run(bob, "chmod -R go= own; dfs sync --no-owner own dfs:/shared")
	expect(r.mnt+"/shared", team, 0o700, 0o600, "4")
}
