package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/testhook"
	"github.com/dfs-go/dfs-go/mount"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
)

const (
	mountHost  = "mount"
	mountRoot  = "/mounted"
	burstFiles = 20
	// mountTimeout is how long a call of a mount waits through an outage. None may fail sooner.
	mountTimeout = time.Minute
)

// A mounter unpacks small files into a --writeback mount behind a slow link, while another client
// reads them. It makes the requests that the kernel would make. Nobody else changes its files, so
// the mount may lose none.
type mounter struct {
	w        *world
	random   *rand.Rand
	reader   *client.Client
	calls    fuse.RawFileSystem
	unsynced []*file // whose last change the mount has accepted
	queued   int     // closes that have not waited for the cluster
}

func (w *world) newMounter() *mounter {
	w.must(w.client.Mkdir(w.t.Context(), mountRoot))
	w.cluster.Limit(mountHost, pick(w.random, []int{125_000, 1_250_000}))
	return &mounter{w: w, random: rand.New(rand.NewPCG(w.seed, 200)), reader: w.newClient()}
}

// run works until ctx ends, and then unmounts. No fault may begin before it calls allowFaults.
func (m *mounter) run(ctx context.Context, allowFaults func()) {
	defer allowFaults()
	t, config := m.w.t, m.w.cluster.ClientConfig()
	config.Network = m.w.cluster.Network(mountHost)
	drive := func(fileSystem any) {
		m.calls = fileSystem.(fuse.RawFileSystem)
		m.burst("calm", true)
		if m.queued == 0 {
			t.Error("the mount has queued no file")
		}
		allowFaults()
		for i := 0; ctx.Err() == nil; i++ {
			m.burst(fmt.Sprint("d", i), false)
			time.Sleep(time.Duration(m.random.IntN(12)) * time.Second)
		}
	}
	err := mount.Serve(testhook.WithKernel(ctx, drive), inproc.NewClient(t, config), mount.Config{
		Dir: t.TempDir(), Root: mountRoot, SpoolDir: t.TempDir(), Writeback: true, AttrTimeout: time.Second, Logger: config.Logger.ResetNamed(mountHost),
	}, nil)
	if err != nil {
		t.Errorf("safety: the mount ends with: %v", err)
	}
	m.acknowledge()
}

func (m *mounter) acknowledge() {
	for _, f := range m.unsynced {
		f.acknowledge()
	}
	m.unsynced = nil
}

// burst fills a new directory. Without faults the mount keeps its delegation until the queue is
// stored, so the reader must see every call that has returned. Otherwise that holds after a sync.
func (m *mounter) burst(name string, calm bool) {
	var dir fuse.EntryOut
	root := fuse.InHeader{NodeId: fuse.FUSE_ROOT_ID}
	if !m.call("mkdir "+name, func() fuse.Status { return m.calls.Mkdir(nil, &fuse.MkdirIn{InHeader: root, Mode: 0o755}, name, &dir) }) {
		return
	}
	var reader sync.WaitGroup
	defer reader.Wait()
	var files []*file
	path, readAfter := mountRoot+"/"+name, burstFiles-m.random.IntN(burstFiles/3)
	for len(files) < burstFiles {
		base := fmt.Sprint("f", len(files))
		f := m.w.newFile(path + "/" + base)
		files = append(files, f)
		if !m.change(f, fuse.InHeader{NodeId: dir.NodeId}, base) {
			return
		}
		m.unsynced = append(m.unsynced, f)
		if calm {
			m.acknowledge()
		}
		if written := files; len(written) == readAfter {
			reader.Go(func() { m.readAll(path, written) })
		}
	}
	if m.random.IntN(2) == 0 && m.call("sync", func() fuse.Status { return m.calls.FsyncDir(nil, &fuse.FsyncIn{InHeader: root}) }) {
		m.acknowledge()
	}
}

// readAll begins with the newest file, which is the most likely to be queued.
func (m *mounter) readAll(dir string, files []*file) {
	for _, err := range m.reader.List(context.Background(), dir) {
		if err != nil {
			m.w.record("list %s: %v", dir, err)
		}
	}
	for i := range files {
		m.w.read(m.reader, files[len(files)-1-i])
	}
}

// change writes a new file, and sometimes removes it again.
func (m *mounter) change(f *file, dir fuse.InHeader, name string) bool {
	data := inproc.Content(pick(m.random, []int{100, 4 << 10, 30 << 10, 100 << 10}), m.random.Uint64())
	f.begin(data)
	if !m.call("write "+f.path, func() fuse.Status { return m.write(dir, name, data) }) {
		return false
	}
	if m.random.IntN(10) > 0 {
		return true
	}
	f.begin(nil)
	return m.call("remove "+f.path, func() fuse.Status { return m.calls.Unlink(nil, &dir, name) })
}

func (m *mounter) write(dir fuse.InHeader, name string, data []byte) fuse.Status {
	var made fuse.CreateOut
	in := &fuse.CreateIn{InHeader: dir, Flags: syscall.O_WRONLY | syscall.O_CREAT | syscall.O_EXCL, Mode: 0o644}
	if status := m.calls.Create(nil, in, name, &made); !status.Ok() {
		return status
	}
	node := fuse.InHeader{NodeId: made.NodeId}
	defer m.calls.Release(nil, &fuse.ReleaseIn{InHeader: node, Fh: made.Fh})
	if _, status := m.calls.Write(nil, &fuse.WriteIn{InHeader: node, Fh: made.Fh}, data); !status.Ok() {
		return status
	}
	began := time.Now()
	status := m.calls.Flush(nil, &fuse.FlushIn{InHeader: node, Fh: made.Fh})
	if time.Since(began) == 0 {
		m.queued++
	}
	return status
}

// call reports whether a request has succeeded.
func (m *mounter) call(what string, request func() fuse.Status) bool {
	began := time.Now()
	status := request()
	m.w.record("mount: %s: %v", what, status)
	if took := time.Since(began); !status.Ok() && took < mountTimeout {
		m.w.t.Errorf("liveness: the mount fails to %s after %s: %v", what, took, status)
	}
	return status.Ok()
}
