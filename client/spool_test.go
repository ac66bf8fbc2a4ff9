package client_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// pacedSource gives 64 KiB at a time, each after a pause that depends on its offset.
type pacedSource struct {
	data   []byte
	offset int
	pause  func(offset int) time.Duration
}

func (s *pacedSource) Read(p []byte) (int, error) {
	const step = 64 << 10
	if s.offset == len(s.data) {
		return 0, io.EOF
	}
	if s.offset%step == 0 {
		time.Sleep(s.pause(s.offset))
	}
	n := copy(p, s.data[s.offset:min(len(s.data), s.offset/step*step+step)])
	s.offset += n
	return n, nil
}

// loans grants every buffer, and notes how long it was kept.
type loans struct {
	mu      sync.Mutex
	open    int
	longest time.Duration
}

func (l *loans) await(context.Context, int64) (func(), error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open++
	began := time.Now()
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.open--
		l.longest = max(l.longest, time.Since(began))
	}, nil
}

func TestBorrowedBuffersComeBackSoonAtAnyPace(t *testing.T) {
	const chunk = 1<<20 + 4096
	slowBetween := func(from, to int, pause time.Duration) func(int) time.Duration {
		return func(offset int) time.Duration {
			if offset >= from && offset < to {
				return pause
			}
			return 0
		}
	}
	for _, dedup := range []string{"off", "on"} {
		virtual.Run(t, func(t *testing.T) {
			c, ctx := draftCluster(t), t.Context()
			_, err := c.SetPolicy(ctx, "/", client.PolicyChange{Set: map[string]string{client.SettingDedup: dedup}})
			succeeds(t, err)
			for i, test := range []struct {
				name  string
				size  int
				pause func(int) time.Duration
			}{
				{"fast", 3*chunk + 5, slowBetween(0, 0, 0)},
				{"slow", 2 * chunk, slowBetween(0, 2*chunk, time.Second)},
				{"slow and short", chunk / 2, slowBetween(0, chunk, time.Second)},
				{"slow later", 3*chunk + 5, slowBetween(chunk+chunk/2, 4*chunk, time.Second)},
				{"slow at first", 4 * chunk, slowBetween(0, chunk/2, time.Second)},
				{"one long stall", 2 * chunk, slowBetween(512<<10, 576<<10, 2*time.Minute)},
			} {
				var lender loans
				data := inproc.Content(test.size, uint64(i))
				options := client.UploadOptions{Size: int64(test.size), ChunkSize: chunk, AwaitBuffer: lender.await}
				got, err := c.Upload(ctx, test.name, &pacedSource{data: data, pause: test.pause}, options)
				succeeds(t, err)
				inproc.Expect(t, c, test.name, data)
				plain := store(t, c, test.name+", plain", data, client.UploadOptions{ChunkSize: chunk})
				if got.Chunks != plain.Chunks || dedup == "on" && plain.Sent > 0 || lender.open != 0 || lender.longest > 6*time.Second {
					t.Errorf("%s, dedup %s: %+v, beside %+v; %d buffers are out, and one was for %s", test.name, dedup, got, plain, lender.open, lender.longest)
				}
			}
		})
	}
}

func TestAFailedUploadGivesItsBuffersBack(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c, ctx, failure := draftCluster(t), t.Context(), errors.New("a failure of the test")
		data := inproc.Content(3<<19, 1)
		for _, pause := range []time.Duration{0, time.Second} {
			var lender loans
			source := io.MultiReader(&pacedSource{data: data, pause: func(int) time.Duration { return pause }}, iotest.ErrReader(failure))
			_, err := c.Upload(ctx, "file", source, client.UploadOptions{Size: -1, ChunkSize: 1 << 20, AwaitBuffer: lender.await})
			if !errors.Is(err, failure) || lender.open != 0 {
				t.Errorf("with pauses of %s: %v, and %d buffers are out", pause, err, lender.open)
			}
		}
		refuse := func(context.Context, int64) (func(), error) { return nil, failure }
		if _, err := c.Upload(ctx, "file", bytes.NewReader(data), client.UploadOptions{AwaitBuffer: refuse}); !errors.Is(err, failure) {
			t.Errorf("without memory: %v", err)
		}
		if _, err := c.Stat(ctx, "file"); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("the file is there: %v", err)
		}
	})
}
