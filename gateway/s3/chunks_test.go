package s3

import (
	"context"
	"crypto/md5"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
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

// Parts over 13 MiB need chunks of more than 1 MiB. The gateway has 18 of those to give away.
func TestSlowPartsStopNoOtherUpload(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		content, resume, upload := random(14<<20), make(chan struct{}), b.begin("/box/slow")
		stalled, end := context.WithCancel(t.Context())
		var uploads sync.WaitGroup
		for i := range 30 {
			r, err := b.Request(stalled, "PUT", fmt.Sprint(upload, "&partNumber=", i+2), nil)
			check(t, err)
			r.ContentLength = []int64{14 << 20, 256 << 20}[i%5/4]
			r.Body = pausing(content[:1<<10], 512, func() { <-stalled.Done() })
			uploads.Go(func() { b.Send(r, nil) }) // it is given up
		}
		synctest.Wait()
		var slow sync.WaitGroup
		slow.Go(func() { b.putWithPause(upload+"&partNumber=1", content, 1<<20, resume) })
		time.Sleep(10 * time.Second)
		began := time.Now()
		b.multipart("/box/fast", content)
		if took := time.Since(began); took > time.Second {
			t.Errorf("another upload has taken %s", took)
		}
		close(resume)
		slow.Wait()
		end()
		uploads.Wait()
		b.want("200", "POST", upload, gateways.Completion(fmt.Sprintf("%x", md5.Sum(content))))
		for _, key := range []string{"fast", "slow"} {
			b.holds("/box/"+key, content)
			entry, err := b.Operator.Stat(t.Context(), "/s3/box/"+key)
			if check(t, err); entry.Chunks != 4 {
				t.Errorf("%s has %d chunks", key, entry.Chunks)
			}
		}
	})
}
