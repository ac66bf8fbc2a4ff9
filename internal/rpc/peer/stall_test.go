package peer_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

func TestGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, guard := peer.WatchStall(t.Context(), time.Second)
		defer guard.Stop()
		r := guard.Paced(iotest.OneByteReader(strings.NewReader("12345")), 1)
		for range 5 {
			time.Sleep(900 * time.Millisecond)
			if _, err := r.Read(make([]byte, 1)); err != nil || ctx.Err() != nil {
				t.Fatal("ended although it moved:", err, ctx.Err())
			}
		}
		time.Sleep(900 * time.Millisecond)
		if _, err := r.Read(make([]byte, 1)); err != io.EOF {
			t.Fatal(err)
		}
		time.Sleep(200 * time.Millisecond) // the end of the data is no movement
		if !guard.Stalled() || ctx.Err() == nil {
			t.Fatal("went on although nothing moved")
		}
	})
}

// A byte now and then is no work.
func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, guard := peer.WatchStall(t.Context(), time.Second)
		defer guard.Stop()
		r := guard.Paced(strings.NewReader(strings.Repeat("x", 1000)), 10)
		for range 3 { // 10 in less than a second is
			for range 2 {
				time.Sleep(400 * time.Millisecond)
				if n, err := r.Read(make([]byte, 5)); n != 5 || err != nil || ctx.Err() != nil {
					t.Fatal("ended although it moved:", n, err, ctx.Err())
				}
			}
		}
		for range 9 {
			time.Sleep(100 * time.Millisecond)
			if _, err := r.Read(make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(101 * time.Millisecond)
		if !guard.Stalled() {
			t.Fatal("went on although hardly anything moved")
		}
	})
}

func TestEndedByOthers(t *testing.T) {
	parent, cancel := context.WithCancel(t.Context())
	ctx, guard := peer.WatchStall(parent, time.Hour)
	cancel()
	<-ctx.Done()
	if guard.Stalled() || !errors.Is(ctx.Err(), context.Canceled) {
		t.Fatal("the parent ended it, not the guard")
	}
	guard.Stop()

	ctx, guard = peer.WatchStall(t.Context(), time.Hour)
	guard.Stop()
	if ctx.Err() == nil || guard.Stalled() {
		t.Fatal("Stop must end the context, and not as a stall")
	}
}
