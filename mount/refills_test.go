//go:build linux

package mount_test

import (
	"bytes"
	"os"
	"sync"
	"sync/atomic"
	"testing"
)

// A sync of the mount drops the pages of open files, and another thread refills them while a write is under way.
func TestReadReturnsWhatWasJustWritten(t *testing.T) {
	const page = 4096
	b := newBed(t, 1)
	for name, test := range map[string]struct{ offset, size, step int }{
		"whole-page":     {0, page, 0},
		"part-of-a-page": {100, 10, 0},
		"across-pages":   {page - 5, page + 10, 0},
		"growing-file":   {3 * page, 10, 10},
	} {
		b.run(name, func(b bed, root string) {
			b.put(root+"/f", string(make([]byte, 3*page)))
			dir := b.mount(root)
			f, top := b.open(dir+"/f", os.O_RDWR), b.open(dir, os.O_RDONLY)
			var others sync.WaitGroup
			var stop atomic.Bool
			var syncs atomic.Int64
			defer others.Wait()
			defer stop.Store(true)
			for range 2 { // one drops the pages while the write waits for the commit of the other
				others.Go(func() {
					for ; !stop.Load(); syncs.Add(1) {
						if err := top.Sync(); err != nil {
							b.t.Error(err)
						}
					}
				})
			}
			others.Go(func() {
				for all := make([]byte, 8*page); !stop.Load(); {
					if n, err := f.ReadAt(all, 0); n < 3*page {
						b.t.Errorf("read %d bytes: %v", n, err)
					}
				}
			})
			got := make([]byte, test.size)
			for i := 0; (i < 100 || syncs.Load() < 50) && !b.t.Failed(); i++ {
				want, offset := bytes.Repeat([]byte{byte(1 + i%255)}, test.size), int64(test.offset+i*test.step)
				_, err := f.WriteAt(want, offset)
				must(b.t, err)
				_, err = f.ReadAt(got, offset)
				b.same("the range that was just written", got, err, string(want))
			}
		})
	}
}
