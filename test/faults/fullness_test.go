//go:build linux

package faults

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// useInodes makes files on the disk of a node until only spare more can be made. It
// returns what removes them.
func useInodes(t *testing.T, dir string, spare int) (remove func()) {
	t.Helper()
	filler := filepath.Join(dir, "filler")
	if err := os.Mkdir(filler, 0o700); err != nil {
		t.Fatal(err)
	}
	for i := 0; ; i++ {
		err := os.WriteFile(filepath.Join(filler, fmt.Sprint(i)), nil, 0o600)
		if errors.Is(err, syscall.ENOSPC) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for i := range spare {
		if err := os.Remove(filepath.Join(filler, fmt.Sprint(i))); err != nil {
			t.Fatal(err)
		}
	}
	return func() {
		t.Helper()
		if err := os.RemoveAll(filler); err != nil {
			t.Fatal(err)
		}
	}
}

// TestFullInodes uses up the inodes of one DataNode, then of all: it says so, as long
// as that is so, and nothing is put on it meanwhile, although it has bytes. With all of
// them uploads are refused, and what is stored is read.
func TestFullInodes(t *testing.T) {
	h := newHealing(t, 4, func(o *faults.Options) {
		o.DataNodeDisk = faults.Disk{Kind: faults.Ext4, Size: 48 << 20}
		o.DataNodeFlags = append(o.DataNodeFlags, "-reserve", "4MiB")
	})
	h.fill(12)
	// dn2 can still make a file, so no rejection tells it: it has to count.
	give := []func(){useInodes(t, h.b.Dir("dn2"), disk.ReservedFiles/2)}
	h.waitReason("dn2", "inodes")
	stored := len(h.paths)
	h.fill(h.chunks + 12)
	for _, path := range h.paths[stored:] {
		for _, chunk := range h.file(path).Chunks {
			if slices.ContainsFunc(chunk.Locations, func(l client.Location) bool { return l.ID == "dn2" }) {
				t.Errorf("dn2 takes chunks without inodes: %s of %s", chunk.ID, path)
			}
		}
	}
	for _, id := range []string{"dn1", "dn3", "dn4"} {
		give = append(give, useInodes(t, h.b.Dir(id), 0))
		h.waitReason(id, "inodes")
	}
	data := randomData(h.random, 4*chunkSize)
	_, err := h.c.Upload(t.Context(), "/refused", bytes.NewReader(data), client.UploadOptions{Size: int64(len(data)), ChunkSize: chunkSize})
	if err == nil {
		t.Error("an upload without inodes was taken")
	}
	t.Logf("the refusal: %v", err)
	h.readAll()
	for _, undo := range give {
		undo()
	}
	for _, id := range []string{"dn1", "dn2", "dn3", "dn4"} {
		h.waitReason(id, "")
	}
	h.fill(h.chunks + 3)
	h.readAll()
}

// TestQuota has the disk of a DataNode refuse more, although all its figures say that there
// is room: no upload fails, the node says why it takes nothing, and goes on by itself afterwards.
func TestQuota(t *testing.T) {
	h := newHealing(t, 3, nil)
	h.fill(12)
	raise := h.b.ExceedQuota("dn2")
	h.b.WaitUntil("dn2 has met its quota", func() bool {
		data := randomData(h.random, 1000) // a node counts as writable as long as small chunks fit
		options := client.UploadOptions{Size: int64(len(data)), Overwrite: true}
		if _, err := h.c.Upload(t.Context(), "/meanwhile", bytes.NewReader(data), options); err != nil {
			t.Fatal(err)
		}
		node := h.node("dn2")
		return !node.Writable && node.Reason == "quota"
	})
	h.readAll()
	raise()
	h.waitReason("dn2", "")
	h.waitFsck("dn2 has got what it missed", func(r admin.Report) bool { return r.UnderReplicated == 0 })
	h.readAll()
}

// waitReason waits until a DataNode takes no chunks for a reason, or takes some.
func (h *healing) waitReason(id, reason string) {
	h.t.Helper()
	h.b.WaitUntil(fmt.Sprintf("%s takes chunks but for %q", id, reason), func() bool {
		node := h.node(id)
		return node.Writable == (reason == "") && node.Reason == reason
	})
}

// TestStalledVolume lets one of two disks of a DataNode hang: the other goes on, and so
// do all readers and writers.
func TestStalledVolume(t *testing.T) {
	h := newHealing(t, 3, func(o *faults.Options) {
		o.DataDirs = 2
		o.DataNodeDisk = faults.Disk{Kind: faults.Ext4, Size: 64 << 20}
		o.DataNodeFlags = append(o.DataNodeFlags, "-reserve", "4MiB")
	})
	h.fill(24)
	h.b.Freeze("dn1")
	h.fill(h.chunks + 12)
	h.readAll()
	h.b.WaitUntil("the disk is known to hang", func() bool { return h.metric("dn1", "dfs_datanode_volumes_silent") == 1 })
	h.b.WaitUntil("dn1 goes on with its other disk", func() bool {
		node := h.node("dn1")
		return node.Writable && node.State == protocol.StateUp && h.metric("dn1", "dfs_datanode_volumes_silent") == 1
	})
	h.fill(h.chunks + 12)
	h.b.Thaw("dn1")
	h.b.WaitUntil("it answers again", func() bool { return h.metric("dn1", "dfs_datanode_volumes_silent") == 0 })
	h.fill(h.chunks + 3)
	h.readAll()
}
