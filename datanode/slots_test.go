package datanode

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// from is a request from an address.
func from(ctx context.Context, address string) *http.Request {
	r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
	r.RemoteAddr = address + ":1234"
	return r
}

func nothing() {}

func TestSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlots("uploads", 1, 3*time.Second)
		r := from(t.Context(), "10.0.0.1")
		first, err := s.take(httptest.NewRecorder(), r, nothing)
		if err != nil {
			t.Fatal(err)
		}
		started := time.Now()
		w := httptest.NewRecorder()
		if _, err := s.take(w, r, nothing); dfs.CodeOf(err) != dfs.OverLimit || w.Header().Get("Retry-After") == "" {
			t.Errorf("%v, header %v", err, w.Header())
		}
		if waited := time.Since(started); waited != 3*time.Second {
			t.Errorf("refused after %s", waited)
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := s.take(w, from(gone, "10.0.0.1"), nothing); dfs.CodeOf(err) != dfs.Unavailable {
			t.Errorf("a caller that has gone: %v", err)
		}
		go func() { // ends by itself
			time.Sleep(time.Second)
			first.release()
		}()
		second, err := s.take(w, r, nothing)
		if err != nil {
			t.Errorf("a slot became free in time: %v", err)
			return
		}
		second.release()
		if s.permits.Taken() != 0 || len(s.idle) != 0 {
			t.Error("a slot is lost")
		}
	})
}

// Whoever keeps its slot waiting loses it to others, and only then, the one that has
// waited for the longest first. Who works on keeps it.
func TestSlotsOfThoseWhoWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlots("downloads", 4, 3*time.Second)
		var cut []int
		slots := make([]*slot, 4)
		for i := range slots {
			taken, err := s.take(httptest.NewRecorder(), from(t.Context(), "10.0.0.1"), func() {
				cut = append(cut, i)
				go slots[i].release() // as the end of its transfer does
			})
			if i == 3 {
				if dfs.CodeOf(err) != dfs.OverLimit {
					t.Fatalf("the last is for another address: %v", err)
				}
				taken, err = s.take(httptest.NewRecorder(), from(t.Context(), "10.0.0.2"), func() {
					cut = append(cut, i)
					go slots[i].release()
				})
			}
			if err != nil {
				t.Fatal(err)
			}
			slots[i] = taken
		}
		slots[2].markIdle()
		time.Sleep(maxIdle / 2)
		slots[1].markIdle()
		slots[3].markIdle()
		slots[3].markWorking()
		time.Sleep(time.Hour) // nobody wants a slot
		if len(cut) > 0 {
			t.Fatalf("%v lost their slots for nobody", cut)
		}
		for range 2 {
			taken, err := s.take(httptest.NewRecorder(), from(t.Context(), "10.0.0.3"), nothing)
			if err != nil {
				t.Fatal(err)
			}
			defer taken.release()
		}
		if len(cut) != 2 || cut[0] != 2 || cut[1] != 1 {
			t.Errorf("%v lost their slots", cut)
		}
		if _, err := s.take(httptest.NewRecorder(), from(t.Context(), "10.0.0.4"), nothing); dfs.CodeOf(err) != dfs.OverLimit {
			t.Errorf("those who work were cut off: %v", err)
		}
		slots[0].release()
		slots[3].release()
	})
}

func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := paceOf(10 * time.Second)
		started := time.Now()
		for _, c := range []struct {
			after time.Duration
			moved int64
			want  time.Duration
		}{
			{0, 0, 10 * time.Second},
			{25 * time.Second, 0, 30 * time.Second},
			{25 * time.Second, 100 * slowestRate, 35 * time.Second},
			{300 * time.Second, 100 * slowestRate, 130 * time.Second},
		} {
			time.Sleep(time.Until(started.Add(c.after)))
			if got := p.deadline(started, c.moved).Sub(started); got != c.want {
				t.Errorf("%d bytes after %s: %s", c.moved, c.after, got)
			}
		}
	})
}
