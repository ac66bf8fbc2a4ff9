//go:build linux

package mount_test

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
)

// putSiblings stores files whose names sort by their number, and whose content is their name.
func (b bed) putSiblings(dir string, count int) (names []string) {
	var putting sync.WaitGroup
	for i := range count {
		name := fmt.Sprintf("%03d", i)
		names = append(names, name)
		putting.Go(func() { b.put(dir+"/"+name, name) })
	}
	putting.Wait()
	return names
}

// prefetching changes files after they were prefetched.
func prefetching(b bed, root string) {
	var hits atomic.Int64
	names := b.putSiblings(root, 40)
	dir, other := b.mount(root, func(s *setup) { s.CountPrefetched(&hits) }), b.mount(root)
	b.lists(dir, names...)
	for _, name := range names[:20] {
		b.shows(dir+"/"+name, name)
	}
	if hits.Load() == 0 {
		b.t.Error("no file was prefetched")
	}
	edited := b.open(other+"/021", os.O_WRONLY)
	must(b.t, write(edited, "new"), edited.Close(), os.Rename(other+"/039", other+"/022"))
	b.put(root+"/020", "put")
	own := b.open(dir+"/023", os.O_RDWR)
	must(b.t, write(own, "x"))
	b.shows(dir+"/020", "put")
	b.shows(dir+"/021", "new")
	b.shows(dir+"/022", "039")
	b.shows(dir+"/023", "x23")

	hits.Store(0)
	backwards := b.mount(root, func(s *setup) { s.CountPrefetched(&hits) })
	b.lists(backwards, names[:39]...)
	for i := 19; i >= 0; i-- {
		b.shows(backwards+"/"+names[i], names[i])
	}
	if hits.Load() != 0 {
		b.t.Errorf("%d files were prefetched for a reader that keeps no order", hits.Load())
	}
}
