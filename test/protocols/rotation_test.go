//go:build linux

package protocols

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestRotation rotates the secret while S3, WebDAV and the mount write and read. Gateway and
// mount run with the secret file, and alice has her key from before. No request may fail.
func TestRotation(t *testing.T) {
	site := newSite(t, faults.Options{NameNodes: 3, DataNodes: 3})
	random := faults.Random(t)
	g, m := site.gateway("gateway"), site.mount()
	alice := g.caller()
	s := newStorm(t, alice)
	stop, end := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	defer workers.Wait()
	defer end()
	ways := map[string]struct {
		way
		read
	}{"PUT": {putter(alice), getter(alice)}, "multipart": {multiparter(alice), getter(alice)}, "MOVE": {mover(g), getter(alice)}, "rename": {m.renamer, m.reader}}
	for what, worker := range ways {
		random := rand.New(rand.NewPCG(random.Uint64(), 0))
		workers.Go(func() { s.work(stop, random, what, worker.way, worker.read) })
	}
	tried := func(what string) int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.results[what][0] + s.results[what][1]
	}
	everyWayGoesOn := func() {
		for what := range ways {
			before := tried(what)
			site.WaitUntil(what+" is tried again", func() bool { return tried(what) > before+1 })
		}
	}
	site.RotateSecret(everyWayGoesOn)
	end()
	workers.Wait()
	t.Logf("failed and acknowledged: %v", s.results)
	for what, counts := range s.results {
		if counts[0] > 0 {
			t.Errorf("%s has failed %d times", what, counts[0])
		}
	}
	check(t, s.history.Check())
}
