package datanode

import (
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/internal/maintenance"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A replica on a disk that has failed is confirmed to nobody, though others of the
// node are well.
func TestNoConfirmationFromAFailedDisk(t *testing.T) {
	top := t.TempDir()
	bad := filepath.Join(top, "b")
	var broken atomic.Bool
	st := openAt(t, func(op disk.Op, path string) error {
		if broken.Load() && op == disk.OpCreate && strings.HasPrefix(path, bad) {
			return syscall.EROFS
		}
		return nil
	}, filepath.Join(top, "a"), bad)
	where := [2]dfs.ChunkID{}
	for id := dfs.ChunkID(1); where[0] == 0 || where[1] == 0; id++ {
		before := st.Volumes()[1].Chunks
		store(t, st, id)
		where[st.Volumes()[1].Chunks-before] = id
	}
	s := &server{store: st, maintenance: maintenance.New(maintenance.Config{Self: "dn1"}, st, nil, hclog.NewNullLogger()), standing: &standing{accepted: true}, log: hclog.NewNullLogger()}
	check := func(id dfs.ChunkID, want bool) {
		t.Helper()
		if err := s.mayConfirm(); err != nil {
			t.Fatal(err)
		}
		if _, ok := s.maintenance.Confirm(id, false); ok != want {
			t.Errorf("confirmed: %t", ok)
		}
	}
	check(where[0], true)
	check(where[1], true)
	broken.Store(true)
	st.Probe()
	check(where[0], true)
	check(where[1], false)
	if _, held := st.Stat(where[1]); !held {
		t.Error("it is not held any more")
	}
}
