package datanode

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/watchdog"
)

// stalled is the progress of a node one of whose tasks has stood still for
// longer than it may.
func stalled(t *testing.T) *progress {
	t.Helper()
	p := &progress{watch: watchdog.NewWatch(watchdog.Work{Name: "a duty", Limit: time.Nanosecond, Look: func() (uint64, bool) { return 0, true }})}
	ctx, cancel := context.WithCancel(t.Context())
	found := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		p.watch.Run(ctx, func(error) { close(found) })
		close(ended)
	}()
	<-found
	cancel()
	<-ended
	return p
}

// TestStandstillTakesNoChunks: a node whose own work stands still does not call
// itself writable, refuses chunks, and says to probes what it is.
func TestStandstillTakesNoChunks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, s, _ := newTestHeartbeater(t)
		h.standing.accept()
		h.beat(t.Context())
		if s.heartbeats[0].Unwritable {
			t.Fatal("a node that works calls itself not writable")
		}
		h.standing.progress = stalled(t)
		h.beat(t.Context())
		if !s.heartbeats[1].Unwritable {
			t.Error("it calls itself writable")
		}
		if err := h.standing.check(); dfs.CodeOf(err) != dfs.Unavailable || !strings.Contains(err.Error(), "a duty has made no progress") {
			t.Errorf("chunks are refused with %v", err)
		}
	})
}

// TestHealthTellsOfStandstill asks for /health.
func TestHealthTellsOfStandstill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, st := newTestHeartbeater(t)
		s := &server{id: "dn1", store: st, standing: &standing{}, log: hclog.NewNullLogger()}
		for _, c := range []struct {
			progress *progress
			want     int
		}{{nil, http.StatusOK}, {newProgress(), http.StatusOK}, {stalled(t), http.StatusServiceUnavailable}} {
			s.standing.progress = c.progress
			recorder := httptest.NewRecorder()
			if err := s.health(recorder, nil); err != nil {
				t.Fatal(err)
			}
			if recorder.Code != c.want {
				t.Errorf("/health answers %d, want %d: %s", recorder.Code, c.want, recorder.Body)
			}
		}
	})
}
