package backup_test

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/auth/agekey"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func newMasterKey(t *testing.T) func() *agekey.Key {
	identity, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	key, err := agekey.Parse(identity.String())
	if err != nil {
		t.Fatal(err)
	}
	return func() *agekey.Key { return key }
}

// A missing key must not make a restore take an older, plain backup for the newest.
func TestEncryptedBackupIsTheNewestAlsoWithoutItsKey(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		dir, state, key := t.TempDir(), stateWith(t, 5), newMasterKey(t)
		oldest, older := shelve(t, dir, 1), shelve(t, dir, 2)
		_, header := written(t, state)
		scheduler := backup.NewScheduler(backup.SchedulerConfig{
			ID: header.NodeID, Shelf: backup.Directory(dir), Key: key, Interval: time.Second, Keep: 2, ClusterID: state.ClusterID,
			Freeze: func() (*fsm.State, backup.Header, error) { return state, header, nil }, Now: time.Now, Failed: func() {}, Logger: hclog.NewNullLogger(),
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { scheduler.Run(ctx) })
		virtual.Eventually(t, "the oldest plain backup makes room", func() bool {
			_, err := os.Stat(filepath.Join(dir, oldest))
			return err != nil
		})
		want := backup.Name(state.ClusterID(), header.NodeID, state.AppliedIndex()) + backup.EncryptedSuffix
		stored, err := os.ReadFile(filepath.Join(dir, want))
		if err != nil || bytes.Contains(stored, []byte(state.ClusterID())) {
			t.Fatalf("it is missing or readable: %v", err)
		}
		if name, err := backup.Latest(ctx, backup.WithKey(backup.Directory(dir), key)); name != want {
			t.Errorf("the newest is %q: %v", name, err)
		}
		for _, other := range []func() *agekey.Key{newMasterKey(t), func() *agekey.Key { return nil }} {
			if name, err := backup.Latest(ctx, backup.WithKey(backup.Directory(dir), other)); dfs.CodeOf(err) != dfs.Invalid {
				t.Errorf("without the key, the newest is %q: %v", name, err)
			}
		}
		cancel()
		running.Wait()
		// Another NameNode has another key. Only the names tell whether its backups are newer.
		mine, theirs := backup.WithKey(backup.Directory(dir), key), backup.WithKey(backup.Directory(dir), newMasterKey(t))
		for name, harmless := range map[string]bool{
			backup.Name(state.ClusterID(), "h2", state.AppliedIndex()):                                 true,
			backup.Name(state.ClusterID(), "h2", state.AppliedIndex()+1):                               false,
			backup.Name("another", "h2", 1):                                                            false,
			strings.Replace(backup.Name(state.ClusterID(), "h2", 1), ".dfsbackup", ".g7.dfsbackup", 1): false,
		} {
			name += backup.EncryptedSuffix
			if err := theirs.Put(t.Context(), name, func(io.Writer) error { return nil }, func(io.Reader) error { return nil }); err != nil {
				t.Fatal(err)
			}
			got, err := backup.Latest(t.Context(), mine)
			if harmless && got != want || !harmless && (err == nil || !strings.Contains(err.Error(), "name the file "+want)) {
				t.Errorf("beside %s, the newest is %q: %v", name, got, err)
			}
			if err := theirs.Remove(t.Context(), name); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.WriteFile(filepath.Join(dir, want), stored[:len(stored)-1], 0o600); err != nil {
			t.Fatal(err)
		}
		if name, err := backup.Latest(t.Context(), backup.WithKey(backup.Directory(dir), key)); name != older {
			t.Errorf("beside a truncated one, the newest is %q: %v", name, err)
		}
	})
}

func TestRotationEndsWhenTheNewKeyOpensAllKeptBackups(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		previous, next := newMasterKey(t)(), newMasterKey(t)
		var current atomic.Pointer[agekey.Key]
		current.Store(previous)
		var state atomic.Pointer[fsm.State]
		state.Store(stateWith(t, 1))
		_, header := written(t, state.Load())
		dir := t.TempDir()
		scheduler := backup.NewScheduler(backup.SchedulerConfig{
			ID: header.NodeID, Shelf: backup.Directory(dir), Key: current.Load, Interval: time.Hour, Keep: 3, ClusterID: state.Load().ClusterID,
			Freeze: func() (*fsm.State, backup.Header, error) { return state.Load(), header, nil }, Now: time.Now, Failed: func() {}, Logger: hclog.NewNullLogger(),
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { scheduler.Run(ctx) })
		for files := 2; files <= 3; files++ {
			time.Sleep(time.Minute)
			state.Store(stateWith(t, files))
			time.Sleep(time.Hour)
		}
		names, err := backup.Directory(dir).List(ctx, "")
		if err != nil || len(names) != 3 {
			t.Fatalf("the backups are %q: %v", names, err)
		}

		both := *next()
		both.Identities = slices.Concat(both.Identities, previous.Identities)
		both.Fingerprints = slices.Concat(both.Fingerprints, previous.Fingerprints)
		current.Store(&both)
		if got := scheduler.PreviousKey(); got != previous.Fingerprints[0] {
			t.Fatalf("before any backup is rewritten, the previous key is %q", got)
		}
		time.Sleep(time.Minute) // no backup is due
		if got := scheduler.PreviousKey(); got != "" {
			t.Fatalf("a backup still needs the key %s: %s", got, scheduler.Failure())
		}
		for _, name := range names {
			err := backup.Look(ctx, backup.WithKey(backup.Directory(dir), next), name, func(r io.Reader) error {
				_, err := backup.Verify(r)
				return err
			})
			if err != nil {
				t.Errorf("with the new key alone: %v", err)
			}
		}
	})
}
