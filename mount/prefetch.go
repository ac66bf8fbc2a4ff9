//go:build linux

package mount

import (
	"context"
	"io"
	"maps"
	"math"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

const (
	maxPrefetchSize = dfs.BlockSize    // bytes of a file
	prefetchWindow  = 32               // files ahead of the reader, at most
	prefetchGap     = 4                // files that a reader may skip and still count as in order
	maxPrefetched   = 256              // files in memory
	maxListedNames  = 1 << 16          // of all directories that are remembered
	prefetchTimeout = 2 * time.Second  // after which the reader fetches the file itself
	prefetchLife    = 10 * time.Second // of a file that nobody reads
)

// prefetcher fetches small files ahead of a program that reads them in the order of their listing. The content
// of a version never changes, and only a reader who has opened that version gets it, so none can be stale.
type prefetcher struct {
	mu     sync.Mutex
	dirs   simplelru.LRUCache[uint64, *siblings] // by the ID of their node
	names  int                                   // in dirs
	streak int                                   // files that were read in order, also across directories
	files  map[string]*prefetched                // by path
}

// siblings are the small files of a directory.
type siblings struct {
	names []string // as stored, in order
	next  int      // the index after the name that was read last
	ahead int      // the names before this index were prefetched
}

// prefetched is the content of a file. Its fields are set before done is closed; version stays 0 after a failure.
type prefetched struct {
	since          time.Time
	done           chan struct{}
	inode, version uint64
	data           []byte
}

func newPrefetcher() *prefetcher {
	p := &prefetcher{files: make(map[string]*prefetched)}
	// It fails only for a count below 1. The bound here is in names.
	p.dirs, _ = simplelru.NewLRU(math.MaxInt, func(_ uint64, s *siblings) { p.names -= len(s.names) })
	return p
}

// listed takes note of a page of a listing.
func (p *prefetcher) listed(dir *node, page []inodes.Inode) {
	var names []string
	for _, info := range page {
		if info.Type == client.TypeFile && info.Size > 0 && info.Size <= maxPrefetchSize {
			names = append(names, info.Name)
		}
	}
	if len(names) == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s, known := p.dirs.Get(dir.ID)
	if !known || s.names[len(s.names)-1] >= names[0] { // the listing has begun again
		s = new(siblings)
		p.dirs.Remove(dir.ID)
		p.dirs.Add(dir.ID, s)
	}
	s.names = append(s.names, names...)
	p.names += len(names)
	for p.names > maxListedNames {
		p.dirs.RemoveOldest()
	}
}

// advance notes that a file is being read, and returns the files to fetch, by path. The window opens with the second
// file that is read in order, and grows by four files with each further one, up to prefetchWindow. It is refilled
// when half of it has been read.
func (p *prefetcher) advance(dir *node, at location) map[string]*prefetched {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, known := p.dirs.Get(dir.ID)
	if !known {
		return nil
	}
	i, found := slices.BinarySearch(s.names, at.Name)
	if !found {
		return nil
	}
	if i >= s.next && i-s.next <= prefetchGap {
		p.streak = min(p.streak+1, prefetchWindow)
	} else {
		p.streak = 0
	}
	s.next = i + 1
	s.ahead = max(s.ahead, s.next)
	window := min(4*(p.streak-1), prefetchWindow)
	if window <= 0 || s.ahead-s.next > window/2 {
		return nil
	}
	wanted := make(map[string]*prefetched)
	for ; s.ahead < min(s.next+window, len(s.names)) && len(p.files) < maxPrefetched; s.ahead++ {
		name := path.Join(path.Dir(at.Path), s.names[s.ahead])
		wanted[name] = &prefetched{since: time.Now(), done: make(chan struct{})}
		p.files[name] = wanted[name]
	}
	return wanted
}

// take waits for a file that is being fetched, and returns nil for any other. It is forgotten after its last read.
func (p *prefetcher) take(name string, last bool) *prefetched {
	p.mu.Lock()
	file := p.files[name]
	if last {
		delete(p.files, name)
	}
	p.mu.Unlock()
	if file != nil {
		<-file.done
	}
	return file
}

func (p *prefetcher) expire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.files, func(_ string, file *prefetched) bool { return time.Since(file.since) > prefetchLife })
}

// readPrefetched returns a range of a file, or nil unless that was prefetched.
func (fs *fileSystem) readPrefetched(f *file, offset int64, size int) []byte {
	_, dirty, _ := fs.nodes.Ages(f.Node) // before the version: a commit that ends in between changes that
	info := fs.nodes.Info(f.Node)
	length := info.Size
	if length > maxPrefetchSize || offset >= length || dirty > 0 {
		return nil
	}
	at := fs.nodes.LocationOf(f.Node)
	if offset == 0 {
		for name, file := range fs.prefetcher.advance(fs.nodes.Above(f.Node), at) {
			fs.running.Go(func() { fs.prefetch(name, file) }) // the client batches requests that run at once
		}
	}
	end := min(length, offset+int64(size))
	file := fs.prefetcher.take(at.Path, end == length)
	if file == nil || file.inode != at.Inode || file.version != info.Version || int64(len(file.data)) != length {
		return nil
	}
	if fs.config.prefetched != nil {
		fs.config.prefetched.Add(1)
	}
	return file.data[offset:end]
}

// prefetch leaves errors to the reader, who meets them itself.
func (fs *fileSystem) prefetch(name string, file *prefetched) {
	defer close(file.done)
	ctx, cancel := context.WithTimeout(fs.ctx, prefetchTimeout)
	defer cancel()
	opened, err := fs.c.Open(ctx, name)
	if err != nil {
		return
	}
	defer closeFile(opened)
	entry := opened.Entry()
	if entry.Size > maxPrefetchSize {
		return
	}
	data := make([]byte, entry.Size)
	if _, err := io.ReadFull(opened, data); err == nil {
		file.inode, file.version, file.data = entry.Inode, entry.Version, data
	}
}
