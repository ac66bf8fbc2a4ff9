package wal

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Entries are refused while a full journal cannot be emptied, and none is written over.
func TestFullJournalBeforeAFullStore(t *testing.T) {
	for name, store := range map[string]func(*Log, uint64) error{
		"StoreLogs": func(l *Log, i uint64) error { return l.StoreLogs(entries(i, i, 1, 500)) },
		"StartLogs": func(l *Log, i uint64) error {
			return errors.Join(l.StartLogs(entries(i, i, 1, 500)), l.AwaitDurable(t.Context(), i))
		},
	} {
		p, base := newPlatter(testSize), newMemory()
		l := p.log(t, base)
		base.step = func() error { return syscall.ENOSPC }
		want := make(model)
		var err error
		for i := uint64(1); err == nil && i < 100; i++ {
			if err = store(l, i); err == nil {
				want.store(entries(i, i, 1, 500))
			}
		}
		if d := want.differs(l); !errors.Is(err, syscall.ENOSPC) || len(want) == 0 || d != "" {
			t.Errorf("%s: error %v after %d entries; %s", name, err, len(want), d)
		}
		if err := l.Stop(); err != nil {
			t.Fatal(err)
		}
		base.step = nil
		if d := want.differs(p.log(t, base)); d != "" {
			t.Errorf("%s, after a new start: %s", name, d)
		}
	}
}

// A journal that cannot be made leaves nothing behind, and the one before as it was.
func TestFailedCreateKeepsTheOldJournal(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "journal")
	if err := os.WriteFile(path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := create(path, testID, -1); err == nil { // no disk allocates that
		t.Error("it was made")
	}
	if got, err := os.ReadFile(path); string(got) != "old" {
		t.Errorf("the old one has %d bytes, %v", len(got), err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("there are %v, %v", left, err)
	}
}
