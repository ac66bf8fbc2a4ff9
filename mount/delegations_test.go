//go:build linux

package mount_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/mount"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func delegates(s *setup)  { s.Delegations, s.Writeback = true, false }
func writesBack(s *setup) { s.Writeback = true }

// noRounds keeps the background tasks of a mount from running.
func noRounds(s *setup) { s.SetRound(time.Hour) }

// keepsQueue keeps operations queued until something waits for them.
func keepsQueue(s *setup) { s.SetQueueDelay(time.Hour) }

// neverLapses has a mount rely on its delegation also while a slow machine holds up the renewals.
func neverLapses(s *setup) { s.SetDelegationTime(time.Hour) }

// holder is a mount with Config.Writeback, unless a change says otherwise.
type holder struct {
	bed
	root, dir string
	probe     *mount.Probe
}

func (b bed) holder(root string, change ...func(*setup)) holder {
	h := holder{bed: b, root: root, probe: new(mount.Probe)}
	h.dir = b.mount(root, append([]func(*setup){writesBack, func(s *setup) { s.SetProbe(h.probe) }}, change...)...)
	return h
}

// acquire works in a directory until it is delegated.
func (h holder) acquire(sub string, write bool) {
	h.t.Helper()
	virtual.Eventually(h.t, "a delegation is granted", func() bool {
		for range 4 {
			if write {
				must(h.t, os.Mkdir(h.dir+sub+"/probe", 0o755), syscall.Rmdir(h.dir+sub+"/probe"))
			} else {
				h.refused("a missing name", syscall.Access(h.dir+sub+"/probe", 0), syscall.ENOENT)
			}
		}
		return h.probe.Covers(h.root+sub, write)
	})
}

func (b bed) sync(dir string) error { return b.open(dir, os.O_RDONLY).Sync() }

func TestDelegations(t *testing.T) {
	b := newBed(t, 1)
	b.run("requests", countedRequests)
	b.run("recall", recalls)
	b.run("read-only-delegations", delegationsQueueNothing)
	b.run("hard-links", linksAreNotCovered)
	b.run("exclusive-create", exclusiveCreateUnderDelegations)
	b.run("quotas", delegationsRespectQuotas)
	b.run("room-of-a-queued-unlink", spaceOfAQueuedUnlink)
	b.run("ended-delegation", endedDelegation)
	b.run("replay", replayAfterARevocation)
	b.run("times", timesStay)
	b.run("loss-after-close", lossAfterClose)
	b.run("overtaken-close", overtakenClose)
	b.run("unlink-after-close", unlinkAfterClose)
	b.run("expired-session", closeOutlivesItsSession)
	b.run("exclusive-mount", exclusiveHolder)
}

func TestHolderAgainstAModel(t *testing.T) {
	b := newBed(t, 1)
	b.run("model", func(b bed, root string) { againstALocalTree(b, root, delegates) })
	b.run("writeback-model", func(b bed, root string) { againstALocalTree(b, root, writesBack) })
}

func TestPartitionedHolder(t *testing.T) { newBed(t, 1).run("partition", partitionedHolder) }

// TestPromisesUnderDelegations repeats tests of ordinary mounts with mounts that ask for a delegation at once.
func TestPromisesUnderDelegations(t *testing.T) {
	b := newBed(t, 1)
	b.eager = true
	for name, test := range map[string]func(bed, string){
		"close-to-open": closeToOpen, "outdated-names": outdatedNames, "attributes": attributes, "xattrs": extendedAttributes, "names": names,
		"unlink": unlinkWhileOpen, "rename": renameWhileWriting, "snapshot": snapshot, "links": hardLinks, "counter": lockedCounter,
		"default-acl": defaultACLs, "bytes": namesOfAnyBytes, "exchange": exchange, "offsets": stableOffsets, "moved-directory": movedDirectory,
		"moved-while-open": movedWhileOpen,
	} {
		b.run(name, test)
	}
}

// requests returns how many the NameNode has answered while do ran, by route.
func (b bed) requests(do func()) map[string]int {
	line := regexp.MustCompile(`(?m)^dfs_namenode_call_seconds_count\{method="(\w+)",route="([^"]+)",status="\d+"\} (\d+)$`)
	counts := make(map[string]int)
	add := func(sign int) {
		text, err := admin.New(b.Operator).Metrics(b.t.Context(), b.URLs()[0])
		must(b.t, err)
		for _, match := range line.FindAllStringSubmatch(text, -1) {
			count, _ := strconv.Atoi(match[3])
			counts[match[1]+" "+match[2]] += sign * count
		}
	}
	add(-1)
	do()
	add(1)
	maps.DeleteFunc(counts, func(_ string, count int) bool { return count == 0 })
	return counts
}

// countedRequests does what tar x, grep -r and rm -r do. Without a delegation, each file takes one of each of the
// requests that are to be rare.
func countedRequests(b bed, root string) {
	const dirs, each = 3, 40
	h, then := b.holder(root, keepsQueue, neverLapses), time.Unix(1e9, 0)
	rare := func(what string, counts map[string]int, routes ...string) {
		b.t.Logf("%s: %v", what, counts)
		for _, route := range routes {
			if counts[route] > dirs*each/3 {
				b.t.Errorf("%s of %d files takes %d of %s", what, dirs*each, counts[route], route)
			}
		}
	}
	h.acquire("", true)
	unpacking := b.requests(func() {
		for i := range dirs {
			sub := fmt.Sprint(h.dir, "/", i)
			must(b.t, os.Mkdir(sub, 0o700))
			for j := range each {
				f := b.open(fmt.Sprint(sub, "/", j), os.O_CREATE|os.O_EXCL|os.O_WRONLY)
				must(b.t, write(f, fmt.Sprint(j)), os.Chtimes(f.Name(), then, then), f.Chown(7, 7), f.Chmod(0o640), f.Close())
			}
			must(b.t, os.Chtimes(sub, then, then), os.Chmod(sub, 0o750))
		}
		must(b.t, b.sync(h.dir))
	})
	rare("unpacking", unpacking, "GET /inodes", "POST /inodes/make", "POST /inodes/attributes", "POST /inodes/operations", "POST /preflight")
	other := b.holder(root, delegates, neverLapses)
	for name, mode := range map[string]uint32{"/1": 0o750, "/1/1": 0o640} {
		if st := b.stat(other.dir + name); st.Mode&0o777 != mode || st.Mtim.Sec != then.Unix() || st.Ino != b.stat(h.dir+name).Ino {
			b.t.Errorf("%s is %+v", name, st)
		}
	}

	search := func() {
		must(b.t, filepath.WalkDir(other.dir+"/0", func(name string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() {
				b.shows(name, entry.Name())
			}
			return err
		}))
	}
	other.acquire("/0", false)
	search()
	rare("searching again", b.requests(func() {
		for range dirs {
			search()
		}
	}), "GET /inodes", "GET /files")

	h.acquire("/1", true)
	must(b.t, os.Mkdir(h.dir+"/1/tree", 0o755))
	for i := range dirs * each {
		must(b.t, syscall.Mkdir(fmt.Sprint(h.dir, "/1/tree/", i), 0o755))
	}
	rare("removing", b.requests(func() {
		must(b.t, os.RemoveAll(h.dir+"/1/tree"))
		for j := range each {
			must(b.t, os.Remove(fmt.Sprint(h.dir, "/1/", j)))
		}
	}), "GET /inodes", "POST /inodes/remove", "POST /inodes/operations")
	b.lists(other.dir + "/1")
}

// recalls has others look at what is only queued, and change what the holder has cached.
func recalls(b bed, root string) {
	ctx := b.t.Context()
	for _, sub := range []string{"/read", "/snapshot", "/write", "/open", "/above/sub"} {
		b.put(root+sub+"/f", "old")
	}
	h := b.holder(root, keepsQueue)
	// Each recall keeps the root from being delegated, so the next delegation is that of the next directory.
	h.acquire("/read", true)
	must(b.t, os.Remove(h.dir+"/read/f"), writeFile(h.dir+"/read/new", "closed"))
	b.stored(root+"/read/new", "closed")
	if _, err := b.Operator.Stat(ctx, root+"/read/f"); !errors.Is(err, client.ErrNotFound) {
		b.t.Errorf("the file that was unlinked: %v", err)
	}

	h.acquire("/snapshot", true)
	must(b.t, writeFile(h.dir+"/snapshot/new", "closed"), b.Operator.TakeSnapshot(ctx, root, "s"))
	b.stored(root+"/.snapshot/s/snapshot/new", "closed")

	h.acquire("/write", false)
	b.shows(h.dir+"/write/f", "old")
	b.put(root+"/write/f", "new")
	b.put(root+"/write/probe", "added")
	b.shows(h.dir+"/write/f", "new")
	b.shows(h.dir+"/write/probe", "added")

	h.acquire("/open", false)
	unread := b.open(h.dir+"/open/f", os.O_RDONLY)
	b.put(root+"/open/f", "new")
	b.holds(unread, "old")

	h.acquire("/above/sub", true)
	must(b.t, os.Mkdir(h.dir+"/above/sub/d", 0o755), b.Operator.Rename(ctx, root+"/above", root+"/moved"))
	b.lists(h.dir+"/moved/sub", "d", "f")
}

// delegationsQueueNothing has a mount without Config.Writeback make changes of each kind that could be queued.
func delegationsQueueNothing(b bed, root string) {
	const each = 20
	h := b.holder(root, delegates, keepsQueue)
	h.acquire("", false)
	counts := b.requests(func() {
		for range each {
			must(b.t, os.Mkdir(h.dir+"/d", 0o755), os.Chmod(h.dir+"/d", 0o700), syscall.Rmdir(h.dir+"/d"))
			must(b.t, writeFile(h.dir+"/f", ""), syscall.Unlink(h.dir+"/f"))
		}
	})
	if counts["POST /inodes/make"] < 2*each || counts["POST /inodes/remove"] < 2*each || counts["POST /inodes/operations"] > 0 || h.probe.Covers(root, true) {
		b.t.Errorf("not every change was a request: %v", counts)
	}
}

func linksAreNotCovered(b bed, root string) {
	b.put(root+"/held/f", "old")
	other, h := b.mount(root), b.holder(root+"/held")
	must(b.t, os.Link(other+"/held/f", other+"/outside"))
	h.acquire("", true)
	b.shows(h.dir+"/f", "old")
	must(b.t, writeFile(other+"/outside", "new"))
	b.shows(h.dir+"/f", "new")
}

// exclusiveCreateUnderDelegations has the holder, another mount and the library race for each name.
func exclusiveCreateUnderDelegations(b bed, root string) {
	h, other := b.holder(root, keepsQueue), b.mount(root, writesBack)
	for round := range 3 {
		sub := fmt.Sprint("/", round)
		must(b.t, b.Operator.Mkdir(b.t.Context(), root+sub))
		h.acquire(sub, true)
		var winners [8]atomic.Int32
		var racing sync.WaitGroup
		for _, dir := range []string{h.dir, other, ""} {
			racing.Go(func() {
				for i := range winners {
					name := fmt.Sprint(sub, "/", i)
					var err error
					if dir == "" {
						_, err = b.Operator.Upload(b.t.Context(), root+name, io.MultiReader(), client.UploadOptions{})
					} else if f, refused := os.OpenFile(dir+name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644); refused != nil {
						err = refused
					} else {
						err = f.Close()
					}
					if err == nil {
						winners[i].Add(1)
					} else if !errors.Is(err, fs.ErrExist) {
						b.t.Error(err)
					}
				}
			})
		}
		racing.Wait()
		for i := range winners {
			if count := winners[i].Load(); count != 1 {
				b.t.Errorf("%s/%d was made %d times", sub, i, count)
			}
		}
	}
	must(b.t, b.sync(h.dir))
}

// delegationsRespectQuotas is mv of a tree, which deletes the originals unless a call fails.
func delegationsRespectQuotas(b bed, root string) {
	for sub, quota := range map[string]client.Quota{"/bytes": {Bytes: 10}, "/files": {Files: 2}} {
		must(b.t, b.Operator.Mkdir(b.t.Context(), root+sub), b.Operator.SetQuota(b.t.Context(), root+sub, quota))
		h := b.holder(root+sub, keepsQueue)
		h.acquire("", quota.Files == 0)
		must(b.t, writeFile(h.dir+"/1", "fits"), writeFile(h.dir+"/2", "fits"))
		b.refused("the third file in "+sub, writeFile(h.dir+"/3", "more"), syscall.EDQUOT)
		must(b.t, os.Remove(h.dir+"/2"), writeFile(h.dir+"/3", "fits"), b.sync(h.dir))
		b.stored(root+sub+"/1", "fits")
		b.stored(root+sub+"/3", "fits")
	}
}

// spaceOfAQueuedUnlink commits a write that fits only without a file that was removed since.
func spaceOfAQueuedUnlink(b bed, root string) {
	b.put(root+"/removed", "full")
	b.put(root+"/open", "")
	b.put(root+"/grown", "")
	must(b.t, b.Operator.SetQuota(b.t.Context(), root, client.Quota{Bytes: 10}))
	h := b.holder(root, keepsQueue, noRounds, neverLapses)
	h.acquire("", true)
	f := b.open(h.dir+"/open", os.O_WRONLY)
	must(b.t, write(f, "fits"), os.Truncate(h.dir+"/grown", 4), os.Remove(h.dir+"/removed"), f.Close())
	b.stored(root+"/open", "fits")
}

// queueFile returns a new file that has content, and is only in the queue.
func (h holder) queueFile(name string) (f *os.File) {
	virtual.Eventually(h.t, "a file is queued", func() bool { // not while the delegation has lapsed
		_ = os.Remove(h.dir + name) // of an earlier try
		h.acquire(path.Dir(name), true)
		must(h.t, h.sync(h.dir+path.Dir(name))) // what acquire has queued
		f = h.open(h.dir+name, os.O_CREATE|os.O_EXCL|os.O_WRONLY)
		must(h.t, write(f, "lost"))
		return h.probe.Queued(h.stat(f.Name()).Ino)
	})
	return f
}

// endedDelegation has an admin release one under its queue. Only those whom that concerns hear of it.
func endedDelegation(b bed, root string) {
	for _, name := range []string{"/tree/sub/db", "/unrelated"} {
		b.put(root+name, "old")
	}
	h := b.holder(root, keepsQueue, noRounds)
	db, unrelated := b.open(h.dir+"/tree/sub/db", os.O_RDWR), b.open(h.dir+"/unrelated", os.O_RDONLY)
	must(b.t, flock(db, syscall.LOCK_EX), flock(unrelated, syscall.LOCK_SH))
	unclosed := h.queueFile("/tree/sub/new")
	must(b.t, b.Operator.Release(b.t.Context(), h.probe.Token()))
	b.refused("the fsync", unclosed.Sync(), syscall.EIO)
	b.refused("the close", unclosed.Close(), syscall.EIO)
	b.refused("the unlock", flock(db, syscall.LOCK_UN), syscall.EIO)
	must(b.t, unrelated.Sync(), flock(unrelated, syscall.LOCK_UN), os.Rename(unrelated.Name(), h.dir+"/renamed"))
	b.refused("publishing the tree", os.Rename(h.dir+"/tree", h.dir+"/done"), syscall.EIO)
	b.refused("sync", b.sync(h.dir), syscall.EIO)
	b.refused("the lost file", errorOf(os.ReadFile(unclosed.Name())), syscall.ENOENT)
	must(b.t, unrelated.Sync(), b.sync(h.dir), writeFile(unclosed.Name(), "again"))
	b.stored(root+"/tree/sub/new", "again")
}

// replayAfterARevocation has a reader come while the holder is cut off with its queue.
func replayAfterARevocation(b bed, root string) {
	var link cable
	b.put(root+"/key", "secret")
	b.put(root+"/old", "old")
	h := b.holder(root, keepsQueue, noRounds, link.carries(b))
	h.acquire("", true)
	must(b.t, os.Mkdir(h.dir+"/d", 0o755), os.Chmod(h.dir+"/key", 0o600), os.Remove(h.dir+"/old"))
	must(b.t, writeFile(h.dir+"/d/one", "one"), writeFile(h.dir+"/d/two", "two"))
	link.Lock()
	err := b.Operator.TakeSnapshot(b.t.Context(), root, "s")
	link.Unlock()
	must(b.t, err, b.sync(h.dir))

	other := b.mount(root)
	b.lists(other, "d", "key")
	b.shows(other+"/d/one", "one")
	b.shows(other+"/d/two", "two")
	b.hasMode(other+"/key", 0o600)
}

// timesStay compares what the holder has shown before its queue was stored with what the cluster has then.
func timesStay(b bed, root string) {
	b.put(root+"/emptied/f", "")
	b.put(root+"/private", "")
	h := b.holder(root, keepsQueue, noRounds, neverLapses, uncached)
	h.acquire("", true)
	must(b.t, os.Mkdir(h.dir+"/new", 0o755), os.Mkdir(h.dir+"/d", 0o755), os.Remove(h.dir+"/emptied/f"), os.Chmod(h.dir+"/private", 0o600))
	must(b.t, writeFile(h.dir+"/d/empty", ""))
	f := b.open(h.dir+"/d/f", os.O_CREATE|os.O_WRONLY)
	time.Sleep(5 * time.Millisecond) // times have milliseconds
	must(b.t, write(f, "content"), f.Close())
	shown := make(map[string]syscall.Stat_t)
	for _, name := range []string{"", "/emptied", "/private", "/new", "/d", "/d/empty", "/d/f"} {
		shown[name] = b.stat(h.dir + name)
	}
	time.Sleep(5 * time.Millisecond)
	must(b.t, b.sync(h.dir))
	other := b.mount(root)
	for name, before := range shown {
		if after := b.stat(other + name); after.Mtim != before.Mtim || after.Ctim != before.Ctim {
			b.t.Errorf("the times of %q have moved from %v and %v to %v and %v", name, before.Mtim, before.Ctim, after.Mtim, after.Ctim)
		}
	}
}

// lossAfterClose ends a delegation while the commit of a closed file is on its way.
func lossAfterClose(b bed, root string) {
	var link cable
	must(b.t, b.Operator.Mkdir(b.t.Context(), root+"/d"))
	h := b.holder(root, keepsQueue, noRounds, link.carries(b))
	f := h.queueFile("/d/new")
	token, closed := h.probe.Token(), make(chan error, 1)
	link.Lock()
	go func() { closed <- f.Close() }()
	virtual.Eventually(b.t, "the close returns, unless the delegation lapses first", func() bool { return len(closed) > 0 || !h.probe.Covers(root+"/d", true) })
	released := b.Operator.Release(b.t.Context(), token)
	link.Unlock()
	must(b.t, released)
	b.t.Logf("the close: %v", <-closed)
	b.refused("sync", b.sync(h.dir), syscall.EIO)
	b.lists(h.dir + "/d")
}

// overtakenClose is lossAfterClose for a file whose name is stored, and which another mount then rewrites.
func overtakenClose(b bed, root string) {
	var link cable
	must(b.t, b.Operator.Mkdir(b.t.Context(), root+"/d"))
	h, other := b.holder(root, noRounds, link.carries(b)), b.mount(root)
	var name string
	tries := 0
	virtual.Eventually(b.t, "a close returns before its commit", func() bool { // not if the delegation lapses first
		tries++
		name = fmt.Sprint("/d/", tries)
		h.acquire("/d", true)
		f := b.open(h.dir+name, os.O_CREATE|os.O_EXCL|os.O_WRONLY)
		inode := b.stat(f.Name()).Ino
		virtual.Eventually(b.t, "the name is stored", func() bool { return !h.probe.Queued(inode) })
		must(b.t, write(f, "late"))
		closed := make(chan error, 1)
		link.Lock()
		go func() { closed <- f.Close() }()
		virtual.Eventually(b.t, "the close returns, or the delegation lapses", func() bool { return len(closed) > 0 || !h.probe.Covers(root+"/d", true) })
		late := len(closed) > 0
		var rewritten error
		if late {
			rewritten = writeFile(other+name, "newer content") // waits for the revocation
		}
		link.Unlock()
		must(b.t, rewritten, <-closed)
		return late
	})
	b.refused("sync", b.sync(h.dir), syscall.EIO)
	b.stored(root+name, "newer content")
	b.shows(h.dir+name, "newer content")
}

// closeLate writes a new file in the root, whose commit then waits until something needs it.
func (h holder) closeLate(name, text string) {
	virtual.Eventually(h.t, "a close returns before its commit", func() bool { // not while the delegation has lapsed
		_ = os.Remove(h.dir + name) // of an earlier try
		h.acquire("", true)
		must(h.t, writeFile(h.dir+name, text))
		return h.probe.Closing() > 0
	})
}

// unlinkAfterClose is gzip, which removes its input once it has closed its output.
func unlinkAfterClose(b bed, root string) {
	b.put(root+"/1", "original")
	h := b.holder(root, keepsQueue, noRounds)
	h.closeLate("/1.gz", "copy")
	must(b.t, os.Remove(h.dir+"/1"))
	if h.probe.Closing() > 0 {
		b.t.Error("the original was removed before its copy was stored")
	}
	b.stored(root+"/1.gz", "copy")
}

// closeOutlivesItsSession is a mount that was cut off for longer than its session lasts, while nobody wanted its subtree.
func closeOutlivesItsSession(b bed, root string) {
	h := b.holder(root, keepsQueue, noRounds)
	h.closeLate("/f", "kept")
	expired := h.probe.Session()
	must(b.t, b.Operator.Release(b.t.Context(), expired))
	next := h.probe.RenewSession(b.t.Context())
	if next == 0 || next == expired {
		b.t.Fatalf("session %d is followed by %d", expired, next)
	}
	must(b.t, b.sync(h.dir))
	virtual.Eventually(b.t, "requests name the new session", func() bool { return h.probe.Session() == next })
	h.acquire("", true)
	b.stored(root+"/f", "kept")
}

func exclusiveHolder(b bed, root string) {
	h := b.holder(root, keepsQueue, func(s *setup) { s.Exclusive = true })
	h.acquire("", true)
	must(b.t, os.Mkdir(h.dir+"/d", 0o755), writeFile(h.dir+"/d/f", "closed"))
	b.stored(root+"/d/f", "closed")
}

func errorOf[T any](_ T, err error) error { return err }

// cable passes connections on to an address, but no bytes while it is locked.
type cable struct{ sync.RWMutex }

// carries has a mount reach the NameNode through the cable.
func (c *cable) carries(b bed) func(*setup) {
	address, err := url.Parse(b.URLs()[0])
	must(b.t, err)
	address.Host = c.serve(b.t, address.Host)
	return func(s *setup) { s.client.NameNodes = []string{address.String()} }
}

func (c *cable) serve(t *testing.T, target string) (address string) {
	listener := port.Listen(t)
	t.Cleanup(func() { _ = listener.Close() })
	pass := func(to, from net.Conn) {
		defer to.Close()
		buffer := make([]byte, 1<<15)
		for {
			n, err := from.Read(buffer)
			c.RLock()
			_, failure := to.Write(buffer[:n])
			c.RUnlock()
			if err != nil || failure != nil {
				return
			}
		}
	}
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			if far, err := net.Dial("tcp", target); err == nil {
				go pass(near, far)
				go pass(far, near)
			}
		}
	}()
	return listener.Addr().String()
}

// partitionedHolder cannot hear the recall, so only its clock keeps it from opening what it has cached.
func partitionedHolder(b bed, root string) {
	var link cable
	b.put(root+"/f", "old")
	h := b.holder(root, link.carries(b))
	h.acquire("", false)
	b.shows(h.dir+"/f", "old")

	link.Lock()
	b.put(root+"/f", "new")
	if h.probe.Covers(root, false) {
		b.t.Error("the holder relies on a delegation that was revoked")
	}
	time.AfterFunc(100*time.Millisecond, link.Unlock)
	b.shows(h.dir+"/f", "new")
}

// treeOf describes all below a directory.
func treeOf(t *testing.T, top string) map[string]string {
	all := make(map[string]string)
	must(t, filepath.WalkDir(top, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == top {
			return err
		}
		info, err := os.Lstat(name)
		if err != nil {
			return err
		}
		var content []byte
		if info.Mode().IsRegular() {
			content, err = os.ReadFile(name)
			content = fmt.Append(content, info.Size(), info.Sys().(*syscall.Stat_t).Nlink)
		}
		all[name[len(top):]] = fmt.Sprint(info.Mode(), string(content))
		return err
	}))
	return all
}

// againstALocalTree makes random calls in a local directory and through a holder.
func againstALocalTree(b bed, root string, flag func(*setup)) {
	seed := rand.Uint64()
	b.t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	h, local := b.holder(root, flag, uncached, func(s *setup) { s.SetAskAfter(1) }), b.t.TempDir()
	h.acquire("", false)
	name := func() string {
		name := ""
		for range 1 + random.IntN(2) + random.IntN(2)*random.IntN(2) {
			name = path.Join(name, string(rune('a'+random.IntN(3))))
		}
		return "/" + name
	}
	for step := range 500 {
		one, two, text, mode := name(), name(), fmt.Sprint(step), 0o700|uint32(random.IntN(64))
		calls := []func(top string) error{
			func(top string) error { return syscall.Mkdir(top+one, mode) },
			func(top string) error { return syscall.Mkdir(top+one, mode) },
			func(top string) error { return writeFile(top+one, text) },
			func(top string) error { return writeFile(top+one, text) },
			func(top string) error { return writeFile(top+one, "") },
			func(top string) error { return appendFile(top+one, text) },
			func(top string) error { return syscall.Unlink(top + one) },
			func(top string) error { return syscall.Rmdir(top + one) },
			func(top string) error { return syscall.Chmod(top+one, mode) },
			func(top string) error { return syscall.Rename(top+one, top+two) },
			func(top string) error { return syscall.Link(top+one, top+two) },
			func(top string) error { return syscall.Truncate(top+one, 1) },
		}
		i := random.IntN(len(calls))
		var got, want syscall.Errno
		failure := calls[i](h.dir)
		errors.As(failure, &got)
		errors.As(calls[i](local), &want)
		if got != want {
			b.t.Fatalf("step %d, call %d of %s and %s: %v, want %v", step, i, one, two, failure, want)
		}
		if step%25 == 0 && !maps.Equal(treeOf(b.t, h.dir), treeOf(b.t, local)) {
			b.t.Fatalf("after step %d the holder has %q, want %q", step, treeOf(b.t, h.dir), treeOf(b.t, local))
		}
	}
	if got, want := treeOf(b.t, b.mount(root)), treeOf(b.t, local); !maps.Equal(got, want) {
		b.t.Errorf("another mount has %q, want %q", got, want)
	}
	must(b.t, b.sync(h.dir))
}
