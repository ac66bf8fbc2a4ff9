package datanodes

import (
	"testing"
	"testing/synctest"
)

func TestFurtherBuffersAreBorrowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 100
		var lent int64
		buffers := new(BufferPool).Limit(3, size).Hoard(3).BorrowFrom(func(bytes int64) func() {
			if lent > 0 {
				return nil
			}
			lent += bytes
			return func() { lent -= bytes }
		})
		taken := make(chan *[]byte, 3)
		go func() {
			for range cap(taken) {
				buffer, err := buffers.Get(t.Context())
				if err != nil {
					t.Error(err)
				}
				taken <- buffer
			}
		}()
		check := func(when string, waiting int, loans int64) {
			t.Helper()
			if synctest.Wait(); len(taken) != waiting || lent != loans*size {
				t.Errorf("%s, %d buffers are held and %d bytes borrowed", when, len(taken), lent)
			}
		}
		check("with one loan to be had", 2, 1)
		buffers.Put(<-taken)
		check("after the third was taken", 2, 1)
		buffers.Put(<-taken)
		check("with one buffer left", 1, 0)
		if _, err := buffers.Get(t.Context()); err != nil {
			t.Fatal(err)
		}
		buffers.Release()
		check("after a buffer was lost", 1, 0)
	})
}
