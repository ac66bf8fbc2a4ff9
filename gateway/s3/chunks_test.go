package s3

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/dfs-go/dfs-go/internal/testbed/inproc"
	"github.com/dfs-go/dfs-go/internal/testbed/virtual"
)

// putWithPause stores an object whose body pauses after so many bytes.
func (c *caller) putWithPause(target string, content []byte, after int, resume <-chan struct{}) {
	r, err := c.Request(c.t.Context(), "PUT", target, content)
	if err == nil {
		r.Body = pausing(content, after, func() { <-resume })
		err = c.Send(r, nil).OK()
	}
	if err != nil {
		c.t.Error(err)
	}
}

// The AWS CLI sends ten parts at once.
func TestParallelUploadsAreStoredInWholeChunks(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{Open: true})
		content, resume := random(1<<20+1), make(chan struct{})
		var uploads sync.WaitGroup
		for i := range 18 {
			uploads.Go(func() { b.putWithPause(fmt.Sprint("/box/", i), content, 1024, resume) })
		}
		synctest.Wait() // all have begun
		close(resume)
		uploads.Wait()
		for i := range 18 {
			entry, err := b.Operator.Stat(t.Context(), fmt.Sprint("/s3/box/", i))
			if check(t, err); entry.Chunks != 1 {
				t.Errorf("object %d has %d chunks", i, entry.Chunks)
			}
		}
	})
}
