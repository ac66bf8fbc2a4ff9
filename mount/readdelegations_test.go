//go:build linux

package mount_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// byDefault undoes what bed.holder sets.
func byDefault(s *setup) { s.Writeback = false }

func TestDefaultMountDelegates(t *testing.T) {
	b := newBed(t, 1)
	b.run("search-path", searchPathAsksForNoMissingName)
	b.run("edit-elsewhere", oneEditDoesNotSlowTheNextBuild)
	b.run("new-files", newFileIsNotLookedUpFirst)
	b.run("links", delegationResponsesForLinks)
	b.run("revoked-before-the-read", revokedBeforeTheRead)
	b.run("renamed-during-the-open", renamedDuringTheOpen)
	b.run("turned-off", delegationsCanBeTurnedOff)
	b.run("audit", auditLogEndsDelegations)
}

const projectFiles = 20 // in each of three directories

func (b bed) putProject(root string) {
	b.put(root+"/Makefile", "all:")
	for _, sub := range []string{"a", "b", "c"} {
		for i := range projectFiles {
			b.put(fmt.Sprint(root, "/", sub, "/", i, ".h"), "header")
		}
	}
}

// queries counts the requests about names, attributes and layouts that do causes.
func (b bed) queries(do func()) int {
	counts := b.requests(do)
	return counts["GET /inodes"] + counts["GET /inodes/list"] + counts["GET /files"] + counts["POST /batch/get"] + counts["POST /batch/stat"]
}

// search is a compiler that tries so many headers in each of three directories. It returns its questions.
func (b bed) search(dir string, headers int) int {
	return b.queries(func() {
		b.shows(dir+"/Makefile", "all:")
		for i := range headers {
			for _, sub := range []string{"a", "b", "c"} {
				b.refused("a missing header", syscall.Access(fmt.Sprint(dir, "/", sub, "/missing", i, ".h"), 0), syscall.ENOENT)
			}
		}
	})
}

func searchPathAsksForNoMissingName(b bed, root string) {
	b.putProject(root)
	dir := b.mount(root, neverLapses)
	if count := b.search(dir, 300); count >= 150 {
		b.t.Errorf("900 missing names take %d requests", count)
	}
	for i := range 3 {
		name := fmt.Sprint("/a/missing", i, ".h")
		b.put(root+name, "stored")
		b.shows(dir+name, "stored")
	}
}

func oneEditDoesNotSlowTheNextBuild(b bed, root string) {
	b.putProject(root)
	h := b.holder(root, byDefault, neverLapses)
	h.acquire("", false)
	b.put(root+"/b/1.h", "edited")
	b.shows(h.dir+"/b/1.h", "edited")
	virtual.Eventually(b.t, "300 missing names take few requests again", func() bool { return b.search(h.dir, 100) < 60 })
}

func newFileIsNotLookedUpFirst(b bed, root string) {
	dir := b.mount(root, neverLapses)
	count := b.queries(func() {
		must(b.t, os.Mkdir(dir+"/project", 0o755))
		for _, sub := range []string{"/project/a", "/project/b", "/project/c"} {
			must(b.t, os.Mkdir(dir+sub, 0o755))
			for i := range projectFiles {
				must(b.t, writeFile(fmt.Sprint(dir, sub, "/", i), "unpacked"))
			}
		}
	})
	if count >= 25 {
		b.t.Errorf("unpacking 64 names takes %d questions", count)
	}
	b.stored(fmt.Sprint(root, "/project/c/", projectFiles-1), "unpacked")
}

// delegationResponsesForLinks is a release behind the link current, which another machine then switches.
func delegationResponsesForLinks(b bed, root string) {
	const opens = 200
	b.put(root+"/1/f", "one")
	b.put(root+"/2/f", "two")
	dir, other := b.mount(root, neverLapses), b.mount(root, uncached)
	must(b.t, os.Symlink("1", other+"/current"), os.Symlink("2", other+"/next"))
	count := b.queries(func() {
		for range opens {
			b.shows(dir+"/current/f", "one")
		}
	})
	if count > opens/4 {
		b.t.Errorf("%d opens behind a link take %d requests", opens, count)
	}
	must(b.t, os.Rename(other+"/next", other+"/current"))
	b.shows(dir+"/current/f", "two")
}

// revokedBeforeTheRead replaces a file that was opened without a request, while its mount can neither hear nor pin.
func revokedBeforeTheRead(b bed, root string) {
	var link cable
	b.put(root+"/f", "old")
	h := b.holder(root, byDefault, noRounds, link.carries(b))
	h.acquire("", false)
	unread := b.open(h.dir+"/f", os.O_RDONLY)
	link.Lock()
	b.put(root+"/f", "new")
	link.Unlock()
	if got, err := io.ReadAll(unread); string(got) != "old" && (len(got) > 0 || !errors.Is(err, syscall.ESTALE)) {
		b.t.Errorf("the open file gives %q and %v, want the old bytes or ESTALE", got, err)
	}
	b.shows(h.dir+"/f", "new")
}

// renamedDuringTheOpen has the open wait for the end of an earlier pin, which the rename must not take for its own.
func renamedDuringTheOpen(b bed, root string) {
	var link cable
	h := b.holder(root, byDefault, noRounds, neverLapses, link.carries(b))
	must(b.t, writeFile(h.dir+"/f", "content"))
	h.acquire("", false)
	inode := b.stat(h.dir + "/f").Ino
	virtual.Eventually(b.t, "the pin is idle", func() bool { return h.probe.PinIsIdle(inode) })
	link.Lock()
	var waiting sync.WaitGroup
	var f *os.File
	var opened, renamed error
	waiting.Go(h.probe.UnpinIdle)
	virtual.Eventually(b.t, "the pin is ending", func() bool { return !h.probe.PinIsIdle(inode) })
	waiting.Go(func() { f, opened = os.OpenFile(h.dir+"/f", os.O_RDONLY|syscall.O_DIRECT, 0) })
	virtual.Eventually(b.t, "the open waits", func() bool { return h.probe.OpenFiles() > 0 })
	waiting.Go(func() { renamed = os.Rename(h.dir+"/f", h.dir+"/g") })
	time.AfterFunc(200*time.Millisecond, link.Unlock) // a rename that comes later finds the open over
	waiting.Wait()
	must(b.t, opened, renamed)
	defer f.Close()
	must(b.t, b.Operator.Rename(b.t.Context(), root+"/g", root+"/h")) // only a pin finds it now
	b.holds(f, "content")
}

func delegationsCanBeTurnedOff(b bed, root string) {
	b.putProject(root)
	for name, change := range map[string]func(*setup){"NoDelegations": func(s *setup) { s.NoDelegations = true }, "AttrTimeout 0": uncached} {
		if count := b.search(b.mount(root, change), 30); count < 90 {
			b.t.Errorf("with %s, 90 missing names take only %d requests", name, count)
		}
	}
}

func auditLogEndsDelegations(b bed, root string) {
	b.putProject(root)
	unasked, named := b.holder(root, byDefault), b.holder(root, delegates)
	unasked.acquire("", false)
	must(b.t, errorOf(admin.New(b.Operator).SetConfig(b.t.Context(), "audit", "true", false)))
	virtual.Eventually(b.t, "a busy default mount returns its delegation", func() bool { return b.search(unasked.dir, 10) >= 30 })
	if count := b.search(unasked.dir, 100); count < 300 || unasked.probe.Token() != 0 {
		b.t.Errorf("300 missing names take only %d requests", count)
	}
	named.acquire("", false)
}
