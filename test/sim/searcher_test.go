package sim

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/testhook"
	"github.com/dfs-go/dfs-go/mount"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const (
	searcherHost = "searcher"
	searchedRoot = "/searched"
	searchPause  = 100 * time.Millisecond
)

// withDefaultMount calls drive with a mount that has the defaults of 'dfs mount'.
func withDefaultMount(t *testing.T, cluster *inproc.Cluster, host, root string, drive func(fuse.RawFileSystem)) {
	config := cluster.ClientConfig()
	config.Network = cluster.Network(host)
	ctx := testhook.WithKernel(t.Context(), func(fileSystem any) { drive(fileSystem.(fuse.RawFileSystem)) })
	err := mount.Serve(ctx, inproc.NewClient(t, config), mount.Config{
		Dir: t.TempDir(), Root: root, SpoolDir: t.TempDir(), AttrTimeout: time.Second, Logger: config.Logger.ResetNamed(host),
	}, nil)
	if err != nil {
		t.Errorf("safety: the mount of %s ends with: %v", host, err)
	}
}

// A searcher opens files through a default mount, which takes read delegations, while another client creates,
// replaces and deletes them. Often the mount is cut off just then, so that it cannot hear the recall. No open and no
// ENOENT may be older than a change that was acknowledged before it.
type searcher struct {
	w      *world
	random *rand.Rand
	editor *client.Client
	calls  fuse.RawFileSystem
	size   int // of the last content; each has another, so that an open tells which it has found
	cutOff atomic.Bool
	alone  int // calls that were answered while the mount was cut off
}

func (w *world) newSearcher() *searcher {
	w.must(w.client.Mkdir(w.t.Context(), searchedRoot))
	return &searcher{w: w, random: rand.New(rand.NewPCG(w.seed, 300)), editor: w.newClient()}
}

// run works until ctx ends. No fault may begin before it calls allowFaults.
func (s *searcher) run(ctx context.Context, allowFaults func()) {
	defer allowFaults()
	withDefaultMount(s.w.t, s.w.cluster, searcherHost, searchedRoot, func(calls fuse.RawFileSystem) {
		s.calls = calls
		s.round("calm", true)
		if s.alone == 0 {
			s.w.t.Error("the default mount has answered no call under a delegation")
		}
		allowFaults()
		for i := 0; ctx.Err() == nil; i++ {
			s.round(fmt.Sprint("d", i), s.random.IntN(2) == 0)
		}
	})
}

// round has a new directory, since one whose recall was slow is not delegated for a minute.
func (s *searcher) round(name string, cut bool) {
	files := make(map[string]*file)
	for _, base := range []string{"a", "b"} {
		files[base] = &file{path: searchedRoot + "/" + name + "/" + base, versions: []version{{}}}
	}
	var dir fuse.EntryOut
	if !s.edit(files["a"], s.nextContent()) || !s.calls.Lookup(nil, &fuse.InHeader{NodeId: fuse.FUSE_ROOT_ID}, name, &dir).Ok() {
		time.Sleep(time.Second)
		return
	}
	search := func(reads bool) {
		for _, base := range []string{"a", "b"} {
			s.open(dir.NodeId, base, files[base], reads)
		}
		time.Sleep(searchPause)
	}
	for range 8 + s.random.IntN(10) {
		search(s.random.IntN(20) == 0)
	}

	var others sync.WaitGroup
	defer others.Wait()
	if cut {
		s.w.record("the searcher is cut off")
		s.w.cluster.Cut(searcherHost, memnet.Any)
		s.cutOff.Store(true)
		length := time.Duration(2000+s.random.IntN(4000)) * time.Millisecond
		others.Go(func() {
			time.Sleep(length)
			s.cutOff.Store(false)
			s.w.cluster.Restore(searcherHost, memnet.Any)
		})
	}
	edited, content := files[pick(s.random, []string{"a", "b"})], s.nextContent()
	if edited == files["a"] && s.random.IntN(2) == 0 {
		content = nil
	}
	var done atomic.Bool
	others.Go(func() {
		s.edit(edited, content)
		done.Store(true)
	})
	// A read waits for the cluster, so that the mount is as if frozen between the open and the read.
	freezes := name != "calm" && s.random.IntN(3) == 0
	for !done.Load() {
		search(freezes)
	}
	for i := range 5 {
		search(i == 4)
	}
}

func (s *searcher) nextContent() []byte {
	s.size++
	return inproc.Content(s.size, s.w.seed)
}

// edit stores a content, or for nil deletes the file. It tells whether that was acknowledged.
func (s *searcher) edit(f *file, content []byte) bool {
	f.begin(content)
	var err error
	if content == nil {
		err = s.editor.Delete(context.Background(), f.path, client.DeleteOptions{Permanent: true})
	} else {
		_, err = s.editor.Upload(context.Background(), f.path, bytes.NewReader(content), client.UploadOptions{Overwrite: true})
	}
	s.w.record("editor: %s gets %d bytes: %v", f.path, len(content), err)
	if err == nil {
		f.acknowledge()
	}
	return err == nil
}

// open makes the requests of the kernel. It may fail, but it finds nothing that is outdated.
func (s *searcher) open(dir uint64, name string, f *file, reads bool) {
	began := time.Now()
	var entry fuse.EntryOut
	var opened fuse.OpenOut
	status := s.calls.Lookup(nil, &fuse.InHeader{NodeId: dir}, name, &entry)
	node := fuse.InHeader{NodeId: entry.NodeId}
	if status.Ok() {
		defer s.calls.Forget(entry.NodeId, 1)
		status = s.calls.Open(nil, &fuse.OpenIn{InHeader: node, Flags: syscall.O_RDONLY}, &opened)
	}
	if !status.Ok() && status != fuse.ENOENT {
		s.w.record("searcher: open %s: %v", f.path, status)
		return
	}
	if s.cutOff.Load() {
		s.alone++
	}
	var found []byte
	possible := false
	for _, content := range f.contents(span{began, time.Now()}) {
		if len(content) == int(entry.Size) {
			found, possible = content, true
		}
	}
	if !possible {
		s.w.record("searcher: open %s: %v, %d bytes, which is wrong", f.path, status, entry.Size)
		s.w.t.Errorf("safety: an open of %s is older than a change that was acknowledged before it", f.path)
	}
	if !status.Ok() {
		return
	}
	defer s.calls.Release(nil, &fuse.ReleaseIn{InHeader: node, Fh: opened.Fh})
	if !reads || !possible {
		return
	}
	buffer := make([]byte, 1<<16)
	result, status := s.calls.Read(nil, &fuse.ReadIn{InHeader: node, Fh: opened.Fh, Size: uint32(len(buffer))}, buffer)
	if !status.Ok() {
		s.w.record("searcher: read %s: %v", f.path, status)
		return
	}
	defer result.Done()
	if got, _ := result.Bytes(buffer); !bytes.Equal(got, found) {
		s.w.t.Errorf("safety: %s was opened with %d bytes, and gives %d others", f.path, len(found), len(got))
	}
}

// TestWriterBesideSearchingMounts has ten mounts search a tree, and take delegations again whenever they can.
// The writer goes through all its directories, so that it meets each of those.
func TestWriterBesideSearchingMounts(t *testing.T) {
	const mounts, dirs, period = 10, 10, 10 * time.Second
	virtual.Parallel(t, func(t *testing.T) {
		cluster, operator := inproc.Run(t, 3, 3, func(config *inproc.Config) { config.Open = true })
		for i := range dirs {
			inproc.Put(t, operator, fmt.Sprint(searchedRoot, "/", i, "/f"), nil)
		}
		config := cluster.ClientConfig()
		config.Network = cluster.Network("writer")
		writer := inproc.NewClient(t, config)
		for _, host := range []string{"writer", "nn1", "nn2", "nn3"} {
			cluster.Delay(host, memnet.Any, 2*time.Millisecond)
		}
		changes := 0
		write := func() int {
			before := changes
			for began := time.Now(); time.Since(began) < period; changes++ {
				if err := writer.Mkdir(t.Context(), fmt.Sprint(searchedRoot, "/", changes%dirs, "/", changes)); err != nil {
					t.Error(err)
					break
				}
			}
			return changes - before
		}
		alone := write()

		var searching sync.WaitGroup
		var over atomic.Bool
		var local atomic.Int64
		for i := range mounts {
			searching.Go(func() {
				withDefaultMount(t, cluster, fmt.Sprint(searcherHost, i), searchedRoot, func(calls fuse.RawFileSystem) {
					for n := i; !over.Load(); n++ {
						var dir, missing fuse.EntryOut
						root := fuse.InHeader{NodeId: fuse.FUSE_ROOT_ID}
						calls.Lookup(nil, &root, "missing", &missing)
						calls.Lookup(nil, &root, fmt.Sprint(n/8%dirs), &dir)
						began := time.Now()
						if status := calls.Lookup(nil, &fuse.InHeader{NodeId: dir.NodeId}, "missing", &missing); status != fuse.ENOENT {
							t.Errorf("a missing name gives %v", status)
							return
						}
						if time.Since(began) == 0 {
							local.Add(1)
						}
						time.Sleep(20 * time.Millisecond)
					}
				})
			})
		}
		time.Sleep(time.Second)
		beside := write()
		over.Store(true)
		searching.Wait()
		t.Logf("%d changes alone, %d beside the mounts, which have answered %d lookups themselves", alone, beside, local.Load())
		if local.Load() == 0 || beside*10 < alone*9 {
			t.Error("the writer must keep nine tenths of its rate beside mounts that hold delegations")
		}
	})
}
