//go:build linux

package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
)

const snapshotPatience = 10 * time.Second // for one attempt to have all NameNodes take a snapshot

// StateDocuments returns the files of a meta-dir in which a snapshot shows the state.
func StateDocuments() []string { return []string{"files.json", "nodes.json"} }

// SameState has every NameNode that runs write down its state at the same index, and ends
// the test when they differ by a byte. Nothing else may change the namespace meanwhile.
func (b *Bed) SameState(c *client.Client) {
	b.t.Helper()
	if b.t.Failed() {
		return // with what differs, or with what never gets ready
	}
	b.WaitUntil("all NameNodes have written down their state at the same index", func() bool {
		ids := slices.DeleteFunc(b.NameNodes(), func(id string) bool { return !b.Running(id) })
		return b.snapshotTogether(c, ids) && b.compareStates(ids)
	})
}

// snapshotTogether tells whether all NameNodes have taken a new snapshot. They are asked at
// the same moment, because DataNodes and members report every two seconds. Large snapshots in
// turn have a report between them, and again in each attempt when one takes about as long.
func (b *Bed) snapshotTogether(c *client.Client, ids []string) bool {
	ctx, cancel := context.WithTimeout(b.t.Context(), snapshotPatience)
	defer cancel()
	// Or a snapshot from before a restart would do.
	const path = "/same-state"
	if c.MkdirAll(ctx, path) != nil || c.Remove(ctx, path) != nil {
		return false
	}
	group, err := admin.New(c).Leader(ctx)
	if err != nil || group.Leader == nil || group.Leader.ID != group.NodeID {
		return false // a follower may not have applied the change
	}
	var all errgroup.Group
	for _, id := range ids {
		all.Go(func() error {
			_, err := admin.New(c).Snapshot(ctx, b.URL(id), group.AppliedIndex)
			return err
		})
	}
	return all.Wait() == nil
}

// compareStates compares the documents of the NameNodes. It returns false when they are not
// all of one index.
func (b *Bed) compareStates(ids []string) bool {
	b.t.Helper()
	var index uint64
	for _, document := range StateDocuments() {
		var first []byte
		for i, id := range ids {
			data, err := os.ReadFile(filepath.Join(b.MetaDir(id), document))
			if err != nil {
				return false
			}
			var header struct {
				AppliedIndex uint64 `json:"applied_index"`
			}
			if err := json.Unmarshal(data, &header); err != nil {
				b.t.Fatalf("%s of %s: %v", document, id, err)
			}
			if i == 0 {
				first, index = data, header.AppliedIndex
			}
			if header.AppliedIndex != index {
				return false
			}
			if !bytes.Equal(data, first) {
				b.t.Fatalf("%s of %s and of %s differ at index %d: %s", document, ids[0], id, index, firstDifference(first, data))
			}
		}
	}
	b.t.Logf("all NameNodes have the same state at index %d", index)
	return true
}

func firstDifference(one, other []byte) string {
	at := 0
	for at < min(len(one), len(other)) && one[at] == other[at] {
		at++
	}
	from := max(0, at-60)
	return fmt.Sprintf("%q and %q", one[from:min(len(one), at+60)], other[from:min(len(other), at+60)])
}
