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
	maxPrefetchSize = dfs.BlockSize    // larger files are not prefetched
	prefetchWindow  = 32               // files ahead of the reader, at most
	prefetchGap     = 4                // files that a reader may skip and still count as in order
	maxPrefetched   = 256              // files in memory
	maxListedNames  = 1 << 16          // names that are remembered, in all directories together
	prefetchTimeout = 2 * time.Second  // after this time, the reader fetches the file itself
	prefetchLife    = 10 * time.Second // after this time, a file that nobody has read is dropped
)

// prefetcher fetches small files ahead of a program that reads them in the order of their listing. The content
// of a version never changes, and only a reader who has opened that version gets it, so none can be stale.
type prefetcher struct {
	mu     sync.Mutex
	dirs   simplelru.LRUCache[uint64, *siblings] // by the ID of their node
	names  int                                   // how many names dirs holds in all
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
	// The cache gets no limit of its own, since listed bounds it by names. NewLRU fails only for a limit below 1.
	p.dirs, _ = simplelru.NewLRU(math.MaxInt, func(_ uint64, s *siblings) { p.names -= len(s.names) })
	return p
}

// listed remembers the names of the small files in a page of a directory's listing.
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
	if skipped := i - s.next; 0 <= skipped && skipped <= prefetchGap {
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
	end := min(s.next+window, len(s.names))
	for ; s.ahead < end && len(p.files) < maxPrefetched; s.ahead++ {
		name := path.Join(path.Dir(at.Path), s.names[s.ahead])
		wanted[name] = &prefetched{since: time.Now(), done: make(chan struct{})}
		p.files[name] = wanted[name]
	}
	return wanted
}

// take returns the prefetched file with a path, after waiting for its fetch, or nil if there is none. last says that
// this read reaches the end of the file, which is then forgotten.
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
	// Look for uncommitted changes before reading the version. A commit that ends in between then shows as a new
	// version, for which the prefetched content is not used.
	_, dirtyFor, _ := fs.nodes.Ages(f.Node)
	info := fs.nodes.Info(f.Node)
	length := info.Size
	if length > maxPrefetchSize || offset >= length || dirtyFor > 0 {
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
	if file == nil {
		return nil
	}
	sameVersion := file.inode == at.Inode && file.version == info.Version
	if !sameVersion || int64(len(file.data)) != length {
		return nil
	}
	if fs.config.prefetched != nil {
		fs.config.prefetched.Add(1)
	}
	return file.data[offset:end]
}

// prefetch reads the file with a path into file. It ignores errors: the reader then fetches the file, and meets them.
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
