package wal

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// heldDisk is a platter whose next sync can be held, and made to fail.
type heldDisk struct {
	*platter
	t       *testing.T
	armed   atomic.Bool
	holding atomic.Bool
	result  chan error
}

func (d *heldDisk) SyncData() error {
	if d.armed.CompareAndSwap(true, false) {
		d.holding.Store(true)
		err := <-d.result
		d.holding.Store(false)
		if err != nil {
			return err
		}
	}
	return d.platter.SyncData()
}

func (d *heldDisk) WriteAt(b []byte, at int64) (int, error) {
	if d.holding.Load() {
		d.t.Error("the journal was written during a sync")
	}
	return d.platter.WriteAt(b, at)
}

func (d *heldDisk) Close() error {
	if d.holding.Load() {
		d.t.Error("the journal was closed during a sync")
	}
	return nil
}

// syncingLog returns a log whose entries 1 and 2 are durable, and 3 and 4 in a sync
// that lasts until finish is called.
func syncingLog(t *testing.T, guard Guard) (l *Log, disk *heldDisk, base *memory, finish func(error)) {
	t.Helper()
	disk, base = &heldDisk{platter: newPlatter(testSize), t: t, result: make(chan error, 1)}, newMemory()
	s := disk.quiet()
	s.open = func(string) (storage, error) { return disk, nil }
	l, err := open("", testID, base, guard, s)
	if err != nil {
		t.Fatal(err)
	}
	var once sync.Once
	finish = func(err error) { once.Do(func() { disk.result <- err }) }
	t.Cleanup(func() {
		finish(nil)
		l.Stop()
	})
	if err := l.StoreLogs(entries(1, 2, 1, 100)); err != nil {
		t.Fatal(err)
	}
	disk.armed.Store(true)
	if err := l.StartLogs(entries(3, 4, 1, 100)); err != nil {
		t.Fatal(err)
	}
	virtual.Eventually(t, "the sync begins", disk.holding.Load)
	return l, disk, base, finish
}

// wantAfterPowerCut opens what is durable, which must be the entries up to last.
func wantAfterPowerCut(t *testing.T, disk *heldDisk, base *memory, last uint64) {
	t.Helper()
	left := &platter{durable: slices.Clone(disk.durable), now: slices.Clone(disk.durable)}
	l, err := open("", testID, base, unguarded, left.quiet())
	if err != nil {
		t.Fatalf("it does not start after a power cut: %v", err)
	}
	defer l.Stop()
	if d := modelOf(entries(1, last, 1, 100)).differs(l); d != "" {
		t.Errorf("after a power cut: %s", d)
	}
}

func TestEntriesAreReadableBeforeTheyAreDurable(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		l, disk, base, finish := syncingLog(t, unguarded)
		modelOf(entries(1, 4, 1, 100)).check(t, l)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for index, want := range []error{nil, nil, nil, context.Canceled, context.Canceled, context.Canceled} {
			if err := l.AwaitDurable(ended, uint64(index)); !errors.Is(err, want) {
				t.Errorf("entry %d: %v instead of %v", index, err, want)
			}
		}
		finish(nil)
		if err := l.AwaitDurable(t.Context(), 4); err != nil {
			t.Fatal(err)
		}
		wantAfterPowerCut(t, disk, base, 4)
	})
}

func TestChangesWaitForTheSync(t *testing.T) {
	for name, change := range map[string]func(*Log) error{
		"StoreLogs":   func(l *Log) error { return l.StoreLogs(entries(5, 5, 1, 100)) },
		"StartLogs":   func(l *Log) error { return l.StartLogs(entries(5, 5, 1, 100)) },
		"a gap":       func(l *Log) error { return l.StartLogs(entries(9, 9, 1, 100)) },
		"DeleteRange": func(l *Log) error { return l.DeleteRange(1, 1) },
		"checkpoint":  (*Log).checkpoint,
		"Close":       (*Log).Close,
		"Stop":        (*Log).Stop,
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				l, _, _, finish := syncingLog(t, unguarded)
				done := make(chan error, 1)
				go func() { done <- change(l) }()
				time.Sleep(time.Second)
				if len(done) > 0 {
					t.Error("it did not wait for the sync")
				}
				finish(nil)
				if err := <-done; err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestCheckpointLeavesWhatIsNotDurable(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		l, disk, base, _ := syncingLog(t, unguarded)
		if err := l.carry(); err != nil {
			t.Fatal(err)
		}
		wantAfterPowerCut(t, disk, base, 2)
	})
}

func TestFailedBackgroundSyncIsFinal(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		var reported atomic.Bool
		l, disk, base, finish := syncingLog(t, func(_ string, write func() error) error {
			err := write()
			if err != nil {
				reported.Store(true)
			}
			return err
		})
		finish(syscall.EIO)
		if err := l.AwaitDurable(t.Context(), 3); !errors.Is(err, syscall.EIO) || !reported.Load() {
			t.Errorf("after a failed sync: %v; reported: %t", err, reported.Load())
		}
		if l.StartLogs(entries(5, 5, 1, 100)) == nil || l.DeleteRange(1, 1) == nil || l.Close() == nil {
			t.Error("the log was changed after a failed sync")
		}
		if l.AwaitDurable(t.Context(), 3) == nil {
			t.Error("the failure was forgotten")
		}
		wantAfterPowerCut(t, disk, base, 2)
	})
}

// TestStartLogsAgainstTheModel also fills the journal, and stores what it cannot take.
func TestStartLogsAgainstTheModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	disk, base, want := newPlatter(testSize), newMemory(), model{}
	l := disk.log(t, base)
	for i := range uint64(500) {
		next := anyStep(rng, want, i)
		err := l.StartLogs(next.store)
		if next.store == nil {
			err = next.do(l)
		}
		if rng.IntN(8) == 0 {
			err = errors.Join(err, l.carry())
		}
		want = next.in(want)
		if d := want.differs(l); err != nil || d != "" {
			t.Fatalf("step %d: %v, %s", i, err, d)
		}
	}
	if err := l.Stop(); err != nil {
		t.Fatal(err)
	}
	disk.now = slices.Clone(disk.durable)
	if d := want.differs(disk.log(t, base)); d != "" {
		t.Errorf("after a power cut: %s", d)
	}
}
