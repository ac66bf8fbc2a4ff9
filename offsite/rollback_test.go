package offsite

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/offsite/archive"
)

// warnings collects those of the rig's runs.
func (r *rig) warnings() (all func() string) {
	var mu sync.Mutex
	var text strings.Builder
	r.options.Warn = func(message string) {
		mu.Lock()
		defer mu.Unlock()
		text.WriteString(message + "\n")
	}
	return text.String
}

func TestAPointAfterARollbackHasTheRightBytes(t *testing.T) {
	for name, beforeRollback := range map[string]func(*rig){
		"a point": func(r *rig) { r.run() },
		"a checkpoint": func(r *rig) {
			r.store.before = failEvery("put", archive.Points)
			_, err := r.try()
			expectError(r.t, err, "an outage")
			r.store.before = nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.options.MaxDelete = 100
			r.write("unchanged", 50_000)
			r.run()
			rollBack := r.saveMachines()
			r.write("before", 20_000)
			beforeRollback(r)
			rollBack()
			r.write("after", 20_000) // with the same version and chunk IDs
			if r.run(); r.store.put > 30_000 {
				t.Errorf("%d bytes were stored for a new file of 20,000", r.store.put)
			}
			r.expect("", r.picture())
			if r.run(); r.read.Load() != 0 {
				t.Errorf("the next run reads %d bytes", r.read.Load())
			}
		})
	}
}

// Data that ends in its own CRC-32C has the same checksum as all other such data.
func TestAnUnrecordedPointIsNotTrustedForEqualChecksums(t *testing.T) {
	r := newRig(t)
	rollBack := r.saveMachines()
	r.write("f", 1000)
	first := r.nodes["f"].extents[0].Chunk
	r.run()
	rollBack()
	r.write("f", 1000)
	r.nodes["f"].extents[0].Chunk = first
	warnings := r.warnings()
	r.run()
	r.expect("", r.picture())
	if said := warnings(); !strings.Contains(said, "has no record of point") || !strings.Contains(said, `"f" has chunk IDs that other data had`) {
		t.Errorf("the run says: %s", said)
	}
}

// The cluster has recorded the points of an earlier release, also one that took other bytes for a file's.
func TestWrongBytesInAnOldPointAreNotCarriedOn(t *testing.T) {
	r := newRig(t)
	const dir = "testdata/format-1/plain/"
	for _, name := range must(filepath.Glob(dir + "*/*")) {
		r.store.objects[strings.TrimPrefix(name, dir)] = &stored{data: must(os.ReadFile(name)), at: epoch}
	}
	r.options.Known = filepath.Base(r.store.in(archive.Points)[1])
	r.chunk(100) // so that the same history has other bytes
	r.next--
	goldenHistory(r, func() {})
	warnings := r.warnings()
	r.run()
	r.expect("", r.picture())
	if said := warnings(); !strings.Contains(said, "a release before 0.8.0") || !strings.Contains(said, `"docs/two chunks" has chunk IDs`) {
		t.Errorf("the run says: %s", said)
	}
}
