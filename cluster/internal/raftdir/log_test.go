package raftdir

import (
	"errors"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

func TestRebase(t *testing.T) {
	t.Parallel()
	type entry struct{ index, term uint64 }
	cases := []struct {
		name string
		end  snapshotEnd
		want []entry // what the log, from 1 to 20 in term 1, gives afterwards
	}{
		{"snapshot of the log", snapshotEnd{5, 1}, []entry{{1, 1}, {4, 1}, {5, 1}, {6, 1}, {20, 1}}},
		{"snapshot ahead of the log", snapshotEnd{30, 1}, []entry{{1, 0}, {20, 0}, {29, 0}, {30, 1}, {31, 0}}},
		{"snapshot of another log", snapshotEnd{5, 2}, []entry{{1, 0}, {4, 0}, {5, 2}, {6, 1}, {20, 1}}},
		{"snapshot right behind the log", snapshotEnd{21, 2}, []entry{{20, 0}, {21, 2}, {22, 0}}},
		{"nothing comes before the first entry", snapshotEnd{1, 2}, []entry{{1, 0}, {2, 1}}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := newStore(t, func(err error) { t.Error(err) })
			cache, err := raft.NewLogCache(logCacheSize, s)
			if err != nil {
				t.Fatal(err)
			}
			l := &Log{LogStore: cache}
			if err := l.StoreLogs(entriesUpTo(20)); err != nil {
				t.Fatal(err)
			}
			for range 2 { // again, as after a restart
				if err := l.rebase(c.end); err != nil {
					t.Fatal(err)
				}
				for _, want := range c.want {
					var got raft.Log
					err := l.GetLog(want.index, &got)
					if want.term == 0 && err != raft.ErrLogNotFound || want.term != 0 && (err != nil || got.Index != want.index || got.Term != want.term) {
						t.Errorf("entry %d is %+v, error %v", want.index, got, err)
					}
				}
			}
		})
	}
}

// faultyStores are a log and a list of snapshots. Of all calls to them, one fails.
type faultyStores struct {
	raft.LogStore
	raft.SnapshotStore
	snapshots []*raft.SnapshotMeta
	left      int // calls until then
}

func (f *faultyStores) do(call func() error) error {
	f.left--
	if f.left == 0 {
		return syscall.EIO
	}
	return call()
}

func (f *faultyStores) GetLog(index uint64, entry *raft.Log) error {
	return f.do(func() error { return f.LogStore.GetLog(index, entry) })
}

func (f *faultyStores) DeleteRange(first, last uint64) error {
	return f.do(func() error { return f.LogStore.DeleteRange(first, last) })
}

func (f *faultyStores) List() ([]*raft.SnapshotMeta, error) {
	return f.snapshots, f.do(func() error { return nil })
}

// What cannot be read is not taken for missing: the failure is reported, and no entry goes.
func TestNoEntryGoesAfterAFailure(t *testing.T) {
	for name, c := range map[string]struct {
		do    func(*Log) error
		first uint64 // of the log, from 1 to 20, when nothing fails
	}{
		"compaction":                    {func(l *Log) error { return l.DeleteRange(1, 15) }, 11},
		"a snapshot of another log":     {func(l *Log) error { return l.rebase(snapshotEnd{5, 2}) }, 6},
		"a start after such a snapshot": {func(l *Log) error { return l.rebaseAtStart(l.keepFor) }, 0},
	} {
		for at, failed := 1, true; failed; at++ {
			f := &faultyStores{LogStore: raft.NewInmemStore(), left: at}
			f.snapshots = []*raft.SnapshotMeta{{Index: 20, Term: 2}, {Index: 10, Term: 1}}
			if err := f.StoreLogs(entriesUpTo(20)); err != nil {
				t.Fatal(err)
			}
			err := c.do(&Log{LogStore: f, keepFor: f})
			failed = f.left <= 0
			wantFirst, wantErr := c.first, error(nil)
			if failed {
				wantFirst, wantErr = 1, syscall.EIO
			}
			if first, _ := f.FirstIndex(); first != wantFirst || !errors.Is(err, wantErr) {
				t.Errorf("%s, call %d fails: the log begins at %d, error %v", name, at, first, err)
			}
		}
	}
}
