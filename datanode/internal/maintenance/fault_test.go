package maintenance

import (
	"errors"
	"net/http"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// A command that the disk refuses, or that becomes void at the last moment, fails, and the replica stays.
func TestReplicaStaysWhenItsRemovalFails(t *testing.T) {
	var refuses atomic.Bool
	st := openAt(t, t.TempDir(), func(op disk.Op, _ string) error {
		if refuses.Load() && (op == disk.OpRemove || op == disk.OpRename) {
			return syscall.EACCES
		}
		return nil
	})
	store(t, st, 1)
	o := testCommands(st, func(*http.Request) (*http.Response, error) { return confirms(1), nil })
	void := &voidError{commandRefused, "another leads"}
	trimWith := func(fence func() error) error {
		return o.trimmer.trim(t.Context(), &trim{Command: trimOf(1), fence: fence})[0]
	}
	if err := trimWith(voidAfter(1, void)); !errors.Is(err, void) { // while it waits for a batch
		t.Errorf("a trim that becomes void: %v", err)
	}
	if err := o.verify(protocol.Command{Chunk: 1, Size: 5}, voidAfter(0, void)); !errors.Is(err, void) {
		t.Errorf("a verdict that becomes void: %v", err)
	}
	refuses.Store(true)
	if err := trimWith(voidAfter(10, void)); dfs.CodeOf(err) != dfs.Internal {
		t.Errorf("a trim that the disk refuses: %v", err)
	}
	refuses.Store(false)
	if err := st.Verify(1); err != nil {
		t.Fatal(err)
	}
	checkMetric(t, o.metrics, "dfs_datanode_trimmed_chunks_total 0")
	if err := trimWith(voidAfter(10, void)); err != nil || st.Totals().Count != 0 {
		t.Errorf("a trim after all these: %v", err)
	}
}

// Another node removes its replica on this word, so one that cannot be read is not confirmed.
func TestUnreadableReplicaIsNotConfirmed(t *testing.T) {
	var fails atomic.Bool
	st := openAt(t, t.TempDir(), func(op disk.Op, _ string) error {
		if fails.Load() && op == disk.OpOpen {
			return syscall.EMFILE
		}
		return nil
	})
	store(t, st, 1)
	u := New(Config{Self: "dn1", Copies: 1}, st, peersOver(nil), hclog.NewNullLogger())
	for _, readable := range []bool{false, false, true} { // a failed reading does not count as a recent one
		fails.Store(!readable)
		if _, ok := u.Confirm(1, true); ok != readable {
			t.Errorf("readable: %t, confirmed: %t", readable, ok)
		}
	}
}
