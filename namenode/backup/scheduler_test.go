package backup_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// archiving is a shelf on which one backup can never be read.
type archiving struct {
	backup.Directory
	archived string
}

func (a archiving) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if name == a.archived {
		return nil, backup.ErrUnreachable
	}
	return a.Directory.Open(ctx, name)
}

func TestKeeperOutlivesArchivedAndVanishedBackups(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		dir, state := t.TempDir(), stateWith(t, 3)
		_, header := written(t, state)
		archived := backup.Name(state.ClusterID(), header.NodeID, 1)
		if err := os.WriteFile(filepath.Join(dir, archived), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		scheduler := backup.NewScheduler(backup.SchedulerConfig{
			ID: header.NodeID, Shelf: archiving{backup.Directory(dir), archived}, Interval: time.Minute, Keep: 1, ClusterID: state.ClusterID,
			Freeze: func() (*fsm.State, backup.Header, error) { return state, header, nil }, Now: time.Now, Failed: func() {}, Logger: hclog.NewNullLogger(),
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { scheduler.Run(ctx) })
		for range 2 { // the second is of the same state as the first
			virtual.Eventually(t, "a backup is written", func() bool {
				return os.Remove(filepath.Join(dir, backup.Name(state.ClusterID(), header.NodeID, state.AppliedIndex()))) == nil
			})
		}
		if _, err := os.Stat(filepath.Join(dir, archived)); err != nil {
			t.Errorf("what could not be read was removed: %v", err)
		}
	})
}

// shelve puts a backup of a state with so many directories on a shelf, and returns its name.
func shelve(t *testing.T, dir string, directories int) string {
	t.Helper()
	data, header := written(t, stateWith(t, directories))
	name := backup.Name(header.ClusterID, header.NodeID, header.Index)
	if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// cutOff reads so many bytes, and then the connection breaks.
func cutOff(r io.Reader, after int) io.Reader {
	return io.MultiReader(io.LimitReader(r, int64(after)), iotest.ErrReader(backup.ErrUnreachable))
}

// A broken connection is never taken for damage, which decides what is removed and restored.
func TestBrokenConnectionIsNoDamage(t *testing.T) {
	data, _ := written(t, stateWith(t, 3))
	for left := 0; left <= len(data); left += 16 {
		if _, err := backup.Verify(cutOff(bytes.NewReader(data), len(data)-left)); !errors.Is(err, backup.ErrUnreachable) {
			t.Fatalf("%d bytes before the end: %v", left, err)
		}
	}
}

// troubled is a shelf with one kind of fault.
type troubled struct {
	backup.Directory
	fault string
}

func (s troubled) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	content, err := s.Directory.Open(ctx, name)
	if err != nil || s.fault != "read" {
		return content, err
	}
	return struct {
		io.Reader
		io.Closer
	}{cutOff(content, 2048), content}, nil // behind the header
}

func (s troubled) Put(ctx context.Context, name string, write func(io.Writer) error, check func(io.Reader) error) error {
	return s.Directory.Put(ctx, name, func(w io.Writer) error {
		err := write(w)
		if err == nil && s.fault == "write" {
			_, err = io.WriteString(w, "what the disk has added")
		}
		return err
	}, check)
}

func (s troubled) Remove(ctx context.Context, name string) error {
	if s.fault == "remove" {
		return errors.New("the disk is read-only")
	}
	return s.Directory.Remove(ctx, name)
}

// Whatever keeps a new backup from being made is reported, and the old one stays.
func TestOldBackupStaysWhenTheNewOneFails(t *testing.T) {
	state := stateWith(t, 3)
	for fault, says := range map[string]string{
		"remove": "read-only", "read": "cannot be reached", "freeze": "halted", "write": "not whole",
	} {
		dir := t.TempDir()
		old := shelve(t, dir, 1)
		want := []string{old}
		if err := os.WriteFile(filepath.Join(dir, old+".tmp"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if fault == "remove" {
			want = append(want, old+".tmp")
		}
		freeze := func() (*fsm.State, backup.Header, error) {
			if fault == "freeze" {
				return nil, backup.Header{}, errors.New("halted")
			}
			return state, backup.Header{NodeID: "nn1", ClusterID: state.ClusterID(), Created: epoch}, nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		shelf := troubled{backup.Directory(dir), fault}
		scheduler := backup.NewScheduler(backup.SchedulerConfig{
			ID: "nn1", Shelf: shelf, Interval: time.Hour, Keep: 1, ClusterID: state.ClusterID, Freeze: freeze,
			Now: func() time.Time { return epoch.Add(2 * time.Hour) }, Failed: cancel, Logger: hclog.NewNullLogger(),
		})
		scheduler.Run(ctx)
		cancel()
		if !strings.Contains(scheduler.Failure(), says) || scheduler.NewestIndex(state.Generation()) == state.AppliedIndex() {
			t.Errorf("%s: the failure is %q, the newest index %d", fault, scheduler.Failure(), scheduler.NewestIndex(state.Generation()))
		}
		if got, err := shelf.List(t.Context(), ""); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: there are %q, %v", fault, got, err)
		}
	}
}

// looping is a directory in which the system refuses to open one backup, to root as well.
type looping struct {
	backup.Directory
	name string
}

func (l looping) List(ctx context.Context, prefix string) ([]string, error) {
	names, err := l.Directory.List(ctx, prefix)
	path := filepath.Join(string(l.Directory), l.name)
	return names, errors.Join(err, os.Remove(path), os.Symlink(path, path))
}

// A restore falls back to an older backup only if the newer one is damaged.
func TestLatestDoesNotPassOverWhatItCannotRead(t *testing.T) {
	dir := t.TempDir()
	older, newer := shelve(t, dir, 1), shelve(t, dir, 2)
	shelf := backup.Directory(dir)
	if name, err := backup.Latest(t.Context(), troubled{shelf, "read"}); !errors.Is(err, backup.ErrUnreachable) {
		t.Errorf("when the connection breaks: %q, %v", name, err)
	}
	if err := os.Truncate(filepath.Join(dir, newer), 2048); err != nil {
		t.Fatal(err)
	}
	if name, err := backup.Latest(t.Context(), shelf); name != older {
		t.Errorf("when the newer one is damaged: %q, %v", name, err)
	}
	name, err := backup.Latest(t.Context(), looping{shelf, newer})
	if err == nil || dfs.CodeOf(err) == dfs.NotFound || !strings.Contains(err.Error(), newer) {
		t.Errorf("when the newer one cannot be opened: %q, %v", name, err)
	}
}

func TestSkippedBackupsAreNamed(t *testing.T) {
	for name, test := range map[string]struct {
		cut, latest int
		size        int64
		named       bool
	}{
		"the newer lacks its end":    {cut: 1, size: 2048, latest: 0, named: true},
		"the newer lacks its header": {cut: 1, size: 10, latest: 0, named: true},
		"the older lacks its end":    {cut: 0, size: 2048, latest: 1},
	} {
		dir := t.TempDir()
		names := []string{shelve(t, dir, 1), shelve(t, dir, 2)}
		if err := os.Truncate(filepath.Join(dir, names[test.cut]), test.size); err != nil {
			t.Fatal(err)
		}
		var want []string
		if test.named {
			want = append(want, names[test.cut])
		}
		latest, damaged, err := backup.LatestAndDamaged(t.Context(), backup.Directory(dir))
		if err != nil || latest != names[test.latest] || !slices.Equal(damaged, want) {
			t.Errorf("%s: %q and %q, %v; want %q and %q", name, latest, damaged, err, names[test.latest], want)
		}
	}
}

func TestABackupFromTheFutureDoesNotStopTheNext(t *testing.T) {
	dir := t.TempDir()
	shelve(t, dir, 1)
	state := stateWith(t, 3)
	_, header := written(t, state)
	synctest.Test(t, func(t *testing.T) {
		scheduler := backup.NewScheduler(backup.SchedulerConfig{
			ID: header.NodeID, Shelf: backup.Directory(dir), Dir: dir, Interval: time.Hour, Keep: 3, ClusterID: state.ClusterID,
			Freeze: func() (*fsm.State, backup.Header, error) { return state, header, nil },
			Now:    func() time.Time { return header.Created.AddDate(-1, 0, 0) }, Failed: func() {}, Logger: hclog.NewNullLogger(),
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		scheduler.Run(ctx)
		if got := scheduler.NewestIndex(state.Generation()); got != state.AppliedIndex() {
			t.Errorf("the newest backup is of entry %d; want %d", got, state.AppliedIndex())
		}
	})
}

func TestEarlierBackupsAreKnownWhileBackupsAreOff(t *testing.T) {
	dir := t.TempDir()
	shelve(t, dir, 1)
	state := stateWith(t, 3)
	_, header := written(t, state)
	synctest.Test(t, func(t *testing.T) {
		scheduler := backup.NewScheduler(backup.SchedulerConfig{
			ID: header.NodeID, Shelf: backup.Directory(dir), Dir: dir, ClusterID: state.ClusterID, Now: time.Now, Logger: hclog.NewNullLogger(),
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		scheduler.Run(ctx)
		if _, found := scheduler.Newest(); !found {
			t.Error("the backup on the shelf is not known")
		}
	})
}
