package samestate

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const snapshotTimeout = 10 * time.Second // for one attempt to have all NameNodes take a snapshot

// NameNode is one that runs.
type NameNode struct{ ID, URL, MetaDir string }

// Documents returns the files of a meta-dir in which a snapshot shows the state.
func Documents() []string { return []string{"files.json", "nodes.json"} }

// Expect has NameNodes write down their state at the same index, and ends
// the test when they differ by a byte. Nothing else may change the namespace meanwhile.
func Expect(t testing.TB, c *client.Client, running func() []NameNode) {
	t.Helper()
	if t.Failed() {
		return // with what differs, or with what never gets ready
	}
	virtual.Eventually(t, "all NameNodes have written down their state at the same index", func() bool {
		nodes := running()
		return snapshotTogether(t, c, nodes) && compareStates(t, nodes)
	})
}

// snapshotTogether tells whether all NameNodes have taken a new snapshot. They are asked at
// the same moment, because DataNodes and members report every two seconds. Large snapshots in
// turn have a report between them, and again in each attempt when one takes about as long.
func snapshotTogether(t testing.TB, c *client.Client, nodes []NameNode) bool {
	ctx, cancel := context.WithTimeout(t.Context(), snapshotTimeout)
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
	for _, n := range nodes {
		all.Go(func() error {
			_, err := admin.New(c).Snapshot(ctx, n.URL, group.AppliedIndex)
			return err
		})
	}
	return all.Wait() == nil
}

// compareStates compares the documents of the NameNodes. It returns false when they are not
// all of one index.
func compareStates(t testing.TB, nodes []NameNode) bool {
	t.Helper()
	var index uint64
	for _, document := range Documents() {
		var first []byte
		for i, n := range nodes {
			data, err := os.ReadFile(filepath.Join(n.MetaDir, document))
			if err != nil {
				return false
			}
			var header struct {
				AppliedIndex uint64 `json:"applied_index"`
			}
			if err := json.Unmarshal(data, &header); err != nil {
				t.Fatalf("%s of %s: %v", document, n.ID, err)
			}
			if i == 0 {
				first, index = data, header.AppliedIndex
			}
			if header.AppliedIndex != index {
				return false
			}
			if !bytes.Equal(data, first) {
				t.Fatalf("%s of %s and of %s differ at index %d: %s", document, nodes[0].ID, n.ID, index, firstDifference(first, data))
			}
		}
	}
	t.Logf("all NameNodes have the same state at index %d", index)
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
