//go:build linux

package mount_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// tap stands between a mount and its NameNode.
type tap struct {
	mu      sync.Mutex
	paths   []string
	bytes   int
	commits sync.RWMutex // locked to hold them back
}

type countingWriter struct {
	http.ResponseWriter
	tap *tap
}

func (w countingWriter) Write(p []byte) (int, error) {
	w.tap.mu.Lock()
	w.tap.bytes += len(p)
	w.tap.mu.Unlock()
	return w.ResponseWriter.Write(p)
}

// tapped mounts through a tap.
func (b bed) tapped(root string) (string, *tap) {
	target, err := url.Parse(b.URLs()[0])
	must(b.t, err)
	proxy, t := httputil.NewSingleHostReverseProxy(target), new(tap)
	proxy.Transport = port.Transport(b.t)
	server := port.Serve(b.t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != protocol.Invalidations.Pattern {
			t.mu.Lock()
			t.paths = append(t.paths, r.URL.Path)
			t.mu.Unlock()
		}
		if r.URL.Path == "/write" {
			t.commits.RLock()
			defer t.commits.RUnlock()
		}
		r.Header["X-Forwarded-For"] = nil // an open cluster refuses what was forwarded
		proxy.ServeHTTP(countingWriter{w, t}, r)
	}))
	return b.mount(root, func(s *setup) { s.client.Network = detour{from: target.Host, to: server.Listener.Addr().String()} }), t
}

// detour is TCP that dials another address in the place of one.
type detour struct {
	client.Network
	from, to string
}

func (d detour) Dial(ctx context.Context, dialer *net.Dialer, address string) (net.Conn, error) {
	if address == d.from {
		address = d.to
	}
	return dialer.DialContext(ctx, "tcp", address)
}

func (t *tap) count(path string) (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, other := range t.paths {
		if other == path {
			n++
		}
	}
	return n
}

// during returns the requests about files that do has caused, and the bytes of all responses.
func (t *tap) during(do func()) (paths []string, bytes int) {
	t.mu.Lock()
	t.paths, t.bytes = nil, 0
	t.mu.Unlock()
	do()
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(t.paths, func(path string) bool { return strings.HasPrefix(path, "/le") }), t.bytes // /level and /leases
}

const page = 4 << 10

// putPages stores a file with a chunk for each page.
func (b bed) putPages(path string, pages int) string {
	content := random(pages * page)
	_, err := b.Operator.Upload(b.t.Context(), path, strings.NewReader(content), client.UploadOptions{ChunkSize: page, Replication: new(1)})
	must(b.t, err)
	return content
}

// aligned returns memory that O_DIRECT takes.
func aligned(t *testing.T, text string) []byte {
	memory, err := unix.Mmap(-1, 0, len(text), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	must(t, err)
	t.Cleanup(func() { must(t, unix.Munmap(memory)) })
	copy(memory, text)
	return memory
}

func TestRequests(t *testing.T) {
	t.Parallel()
	b := newSerialBed(t, inproc.Config{NameNodes: 1, DataNodes: 2, Open: true})
	b.run("open-to-write", oneRequestOpensToWrite)
	b.run("polls", ownChangesCostFewPolls)
	b.run("paced-stat", statIsCurrentWhileOthersWrite)
	b.run("stat-after-fsync", statAfterFsyncIsFree)
	b.run("long-layout", openTakesTheStartOfALongLayout)
	b.run("read-during-fsync", readsPassAnFsync)
	b.run("no-label", lsStopsAskingForLabels)
	b.run("second-pass", secondPassComesFromThePageCache)
	b.run("many-streams", manyFilesAreReadAhead)
	b.run("split-direct-io", splitDirectIO)
}

func oneRequestOpensToWrite(b bed, root string) {
	b.put(root+"/old/f", "old")
	dir, tap := b.tapped(root)
	b.stat(dir + "/old/f")
	for _, open := range [][2]string{{"/old/f", "/inodes/open"}, {"/new", "/inodes/make"}} { // after a change, an idle mount would look /old/f up
		name, want := open[0], open[1]
		var f *os.File
		paths, _ := tap.during(func() {
			f = b.open(dir+name, os.O_RDWR|os.O_CREATE)
			must(b.t, write(f, "longer than before"))
		})
		// The kernel looks up a name that it does not know.
		if paths = slices.DeleteFunc(paths, func(path string) bool { return path == "/inodes" && name == "/new" }); !slices.Equal(paths, []string{want}) {
			b.t.Errorf("to open and write %s takes the requests %q", name, paths)
		}
		must(b.t, f.Close())
		b.stored(root+name, "longer than before")
	}
}

func openTakesTheStartOfALongLayout(b bed, root string) {
	content := b.putPages(root+"/long", 200)
	b.putPages(root+"/short", 70)
	dir, tap := b.tapped(root)
	var f *os.File
	_, short := tap.during(func() { b.open(dir+"/short", os.O_RDONLY) })
	_, long := tap.during(func() { f = b.open(dir+"/long", os.O_RDONLY) })
	if long > short*3/2 {
		b.t.Errorf("an open moves %d bytes with 70 chunks, and %d with 200", short, long)
	}
	must(b.t, b.Operator.Delete(b.t.Context(), root+"/long", client.DeleteOptions{Permanent: true}))
	b.put(root+"/long", "replaced")
	b.holds(f, content)
}

func readsPassAnFsync(b bed, root string) {
	content := random(4 * page)
	b.put(root+"/f", content)
	dir, tap := b.tapped(root)
	f, written := b.open(dir+"/f", os.O_RDWR|syscall.O_DIRECT), random(page)
	_, err := f.WriteAt(aligned(b.t, written), 0)
	must(b.t, err)
	tap.commits.Lock()
	synced := make(chan error, 1)
	go func() { synced <- f.Sync() }()
	func() {
		defer tap.commits.Unlock()
		virtual.Eventually(b.t, "the commit is on its way", func() bool { return tap.count("/write") > 0 })
		got, read := aligned(b.t, strings.Repeat("?", len(content))), make(chan error, 1)
		go func() {
			_, err := f.ReadAt(got, 0)
			read <- err
		}()
		virtual.Eventually(b.t, "the read returns", func() bool { return len(read) > 0 })
		if len(synced) > 0 {
			b.t.Error("the read has waited for the commit")
		}
		b.same("the file during its commit", got, <-read, written+content[page:])
	}()
	must(b.t, <-synced)
}

// splitDirectIO reads and writes more at once than a request holds. The parts of an append keep their
// order, also where another machine has just put the end of the file at the offset of a later part.
func splitDirectIO(b bed, root string) {
	const size = 3<<20 + page
	b.put(root+"/f", random(size))
	dir, content := b.mount(root), random(size)
	f := b.open(dir+"/f", os.O_RDWR|syscall.O_DIRECT)
	cached := b.open(dir+"/f", os.O_RDONLY)
	_, err := cached.Read(make([]byte, page))
	must(b.t, err)
	_, err = f.WriteAt(aligned(b.t, content), 0)
	must(b.t, err)
	b.holds(cached, content)

	_, err = unix.FcntlInt(f.Fd(), unix.F_SETFL, syscall.O_DIRECT|syscall.O_APPEND)
	must(b.t, err)
	other := b.open(b.mount(root)+"/f", os.O_WRONLY|os.O_APPEND)
	for range 4 {
		theirs, ours := random(1<<20), random(size)
		must(b.t, f.Sync())
		_, err = other.WriteString(theirs)
		must(b.t, err)
		must(b.t, other.Sync())
		_, err = f.Write(aligned(b.t, ours))
		must(b.t, err)
		content += theirs + ours
	}
	must(b.t, f.Sync())
	got := aligned(b.t, strings.Repeat("?", len(content)))
	_, err = b.open(dir+"/f", os.O_RDONLY|syscall.O_DIRECT).ReadAt(got, 0)
	b.same("the file", got, err, content)
	must(b.t, f.Close())
	b.stored(root+"/f", content)
}

func ownChangesCostFewPolls(b bed, root string) {
	dir, began := b.mount(root), time.Now()
	polls := b.requests(func() {
		for i := range 100 {
			must(b.t, os.Mkdir(fmt.Sprint(dir, "/", i), 0o755))
			time.Sleep(5 * time.Millisecond)
		}
	})["GET /inodes/changes"]
	if most := 3 + int(4*time.Since(began).Seconds()); polls > most {
		b.t.Errorf("%d polls, want at most %d", polls, most)
	}
}

func statAfterFsyncIsFree(b bed, root string) {
	const rounds = 20
	dir, tap := b.tapped(root)
	f := b.open(dir+"/log", os.O_CREATE|os.O_WRONLY)
	before := tap.count("/inodes")
	for i := range int64(rounds) {
		must(b.t, write(f, "x"), f.Sync())
		if info, err := f.Stat(); err != nil || info.Size() != i+1 {
			b.t.Fatalf("after %d writes: %v, %v", i+1, info, err)
		}
	}
	if asked := tap.count("/inodes") - before; asked >= rounds/2 {
		b.t.Errorf("%d rounds have asked for the inode %d times", rounds, asked)
	}
}

// link is TCP that counts what passes.
type link struct {
	client.Network
	sends, received atomic.Int64
}

type linkConn struct {
	net.Conn
	link *link
}

func (l *link) Dial(ctx context.Context, dialer *net.Dialer, address string) (net.Conn, error) {
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return linkConn{conn, l}, nil
}

func (c linkConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.link.received.Add(int64(n))
	return n, err
}

func (c linkConn) Write(p []byte) (int, error) {
	c.link.sends.Add(1)
	return c.Conn.Write(p)
}

// linked mounts as on a machine that has so much memory for the mount.
func (b bed) linked(root string, memory int64) (string, *link) {
	l := new(link)
	return b.mount(root, func(s *setup) {
		s.client.Network = l
		s.SetMemory(memory)
	}), l
}

func secondPassComesFromThePageCache(b bed, root string) {
	content := random(4 << 20)
	b.put(root+"/f", content)
	dir, link := b.linked(root, 1<<30)
	must(b.t, os.Truncate(dir+"/f", 512<<20))
	pass := func() (received int64) {
		before := link.received.Load()
		f := b.open(dir+"/f", os.O_RDONLY)
		got := make([]byte, len(content))
		_, err := f.ReadAt(got, 0)
		b.same("the start of the file", got, err, content)
		must(b.t, f.Close())
		return link.received.Load() - before
	}
	if first, second := pass(), pass(); second > first/100 {
		b.t.Errorf("the first pass has received %d bytes, and the second %d", first, second)
	}
}

// manyFilesAreReadAhead reads files side by side. One that is not read ahead costs a request for each read.
func manyFilesAreReadAhead(b bed, root string) {
	const files, reads = 24, 32
	content := random(reads * page)
	dir, link := b.linked(root, 8<<30)
	var open []*os.File
	for i := range files {
		b.put(fmt.Sprint(root, "/", i), content+strings.Repeat(".", 1<<20))
		open = append(open, b.open(fmt.Sprint(dir, "/", i), os.O_RDONLY|syscall.O_DIRECT))
	}
	before, got := link.sends.Load(), aligned(b.t, content[:page])
	for offset := 0; offset < len(content); offset += page {
		for _, f := range open {
			_, err := f.Read(got)
			b.same(f.Name(), got, err, content[offset:offset+page])
		}
	}
	if sends := link.sends.Load() - before; sends > files*reads/4 {
		b.t.Errorf("%d reads have caused %d requests", files*reads, sends)
	}
}

// lsStopsAskingForLabels wants the error after which ls skips a file system. A stored label stays readable.
func lsStopsAskingForLabels(b bed, root string) {
	const label = "security.selinux"
	b.put(root+"/f", "")
	dir, _ := b.linked(root, 1<<30)
	value := make([]byte, 100)
	if _, err := syscall.Getxattr(dir+"/f", label, value); err != syscall.ENOTSUP {
		b.t.Errorf("a file without a label gives %v", err)
	}
	if err := syscall.Setxattr(dir+"/f", label, []byte("system_u:object_r:etc_t:s0"), 0); err != nil {
		b.t.Skipf("this user cannot set a label: %v", err)
	}
	if n, err := syscall.Getxattr(dir+"/f", label, value); err != nil || n == 0 {
		b.t.Errorf("a stored label gives %d bytes, %v", n, err)
	}
}

// statIsCurrentWhileOthersWrite wants a mount to trust its cache only while a poll is under way.
func statIsCurrentWhileOthersWrite(b bed, root string) {
	b.put(root+"/result", "old")
	b.put(root+"/other/log", "") // its changes leave the directory of the result alone
	dir, tap := b.tapped(root)
	b.stat(dir + "/result")
	statAsks := func() bool {
		for range 2 { // the second ends a poll soon after its start, which an idle mount follows with a pause
			b.put(root+"/other/log", "step")
			time.Sleep(30 * time.Millisecond)
		}
		asked, _ := tap.during(func() { b.stat(dir + "/result") })
		return len(asked) > 0
	}
	virtual.Eventually(b.t, "a mount that pauses asks the cluster", func() bool {
		time.Sleep(1200 * time.Millisecond) // after which the mount is idle
		return statAsks()
	})
	virtual.Eventually(b.t, "a mount in use answers from its cache", func() bool { return !statAsks() })
}
