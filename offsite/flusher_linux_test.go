package offsite

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestSmallFilesShareTheirFlushes(t *testing.T) {
	file := must(os.Create(filepath.Join(t.TempDir(), "file")))
	defer file.Close()
	const writers, rounds = 64, 5
	for _, test := range []struct {
		name        string
		before      int64 // small files
		size        int64
		shares      bool
		least, most int64 // shared flushes
	}{
		{"many small files", flushedAlone, 1, true, rounds, 2 * rounds},
		{"the first files", flushedAlone - writers*rounds, 1, true, 0, 0},
		{"large files", flushedAlone, smallFile + 1, true, 0, 0},
		{"another file system", flushedAlone, 1, false, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var begun, ended atomic.Int64
			f := newFlusher(func(*os.File) error {
				begun.Add(1)
				time.Sleep(time.Second)
				ended.Add(1)
				return nil
			}, func(*os.File) bool { return test.shares })
			f.smallFiles.Store(test.before)
			var all sync.WaitGroup
			for range writers {
				all.Go(func() {
					for range rounds {
						earlier := begun.Load()
						if err := f.flush(file, test.size); err != nil || test.least > 0 && ended.Load() <= earlier {
							t.Errorf("%s: no flush that began after the write has ended: %v", test.name, err)
						}
					}
				})
			}
			all.Wait()
			if count := ended.Load(); count < test.least || count > test.most {
				t.Errorf("%s take %d shared flushes, want %d to %d", test.name, count, test.least, test.most)
			}
		})
	}
}

func TestAfterASharedFlushHasFailedEachFileHasItsOwn(t *testing.T) {
	f := newFlusher(func(*os.File) error { return errors.New("the write of another file has failed") }, func(*os.File) bool { return true })
	f.smallFiles.Store(flushedAlone)
	file := must(os.Create(filepath.Join(t.TempDir(), "file")))
	if err := errors.Join(f.flush(file, 1), file.Close()); err != nil {
		t.Error(err)
	}
	if err := f.flush(file, 1); !errors.Is(err, os.ErrClosed) {
		t.Errorf("a file that cannot be flushed gives %v", err)
	}
}
