package backup_test

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/namenode/backup"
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
	dir, state := t.TempDir(), stateWith(t, 3)
	_, header := written(t, state)
	archived := backup.Name(state.ClusterID(), header.NodeID, 1)
	if err := os.WriteFile(filepath.Join(dir, archived), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	keeper := backup.NewKeeper(backup.KeeperConfig{
		ID: header.NodeID, Shelf: archiving{backup.Directory(dir), archived}, Interval: 10 * time.Millisecond, Keep: 1, ClusterID: state.ClusterID,
		Freeze: func() (*fsm.State, backup.Header, error) { return state, header, nil }, Now: time.Now, Failed: func() {}, Logger: hclog.NewNullLogger(),
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { keeper.Run(ctx) })
	for range 2 { // the second is of the same state as the first
		for os.Remove(filepath.Join(dir, backup.Name(state.ClusterID(), header.NodeID, state.AppliedIndex()))) != nil {
			select {
			case <-ctx.Done():
				t.Fatalf("no backup is written: %s", keeper.Failure())
			case <-time.After(5 * time.Millisecond): // between polls
			}
		}
	}
	if _, err := os.Stat(filepath.Join(dir, archived)); err != nil {
		t.Errorf("what could not be read was removed: %v", err)
	}
}
