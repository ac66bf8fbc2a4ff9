package datanode_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func deleteCommand(ids ...dfs.ChunkID) protocol.Command {
	return protocol.Command{Kind: protocol.CommandDelete, Chunks: ids}
}

// came waits until so many commands of a kind have come to a result.
func came(t *testing.T, d *datanode.DataNode, kind, result string, count int) {
	t.Helper()
	virtual.Eventually(t, fmt.Sprintf("%d orders to %s that are %s on %s", count, kind, result, d.ID()), func() bool {
		return metric(t, d, fmt.Sprintf("dfs_datanode_orders_total{kind=%q,result=%q} %d", kind, result, count))
	})
}

// What is deleted is gone and told at once; what is not held is no trouble.
func TestDeleteOrder(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, d, _ := one(t)
		data := content(1, 1000)
		putChunks(t, d, 4, data)
		n.reported(t, "dn1", 4, true)
		checkPrompt := n.commandAndSlowDown(t, "dn1", deleteCommand(1, 99, 3, 1), deleteCommand(77))
		for id, held := range map[dfs.ChunkID]bool{1: false, 2: true, 3: false, 4: true} {
			n.reported(t, "dn1", id, held)
			if held {
				checkHolds(t, d, id, data)
			} else {
				checkHoldsNot(t, d, id)
			}
		}
		checkPrompt()
		came(t, d, "delete", "done", 2)
		if !metric(t, d, "dfs_datanode_deleted_chunks_total 2") {
			t.Error("not two chunks count as deleted")
		}
		n.checkCorrupt(t, "dn1")
		put(t, d, 1, data, "") // the ID is free, as after a retry that came late
		checkHolds(t, d, 1, data)
	})
}

// A chunk that cannot be removed stays, and does not stand in the way.
func TestDeleteThatFails(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := newNameNode(t)
		c := config(t, n, "dn1")
		var broken atomic.Bool
		c.DiskHook = func(op disk.Op, path string) error {
			if broken.Load() && (op == disk.OpRemove || op == disk.OpRename) && strings.Contains(path, dfs.ChunkID(2).String()) {
				return http.ErrAbortHandler // any error
			}
			return nil
		}
		d := start(t, c)
		ready(t, n, d)
		data := content(1, 1000)
		putChunks(t, d, 3, data)
		n.reported(t, "dn1", 3, true)
		broken.Store(true)
		n.command(t, "dn1", deleteCommand(1, 2, 3))
		came(t, d, "delete", "failed", 1)
		n.reported(t, "dn1", 3, false)
		checkHolds(t, d, 2, data)
		n.reported(t, "dn1", 2, true)
		broken.Store(false)
		n.command(t, "dn1", deleteCommand(1, 2, 3))
		came(t, d, "delete", "done", 1)
		n.reported(t, "dn1", 2, false)
	})
}

// Copies that hang do not hold up deletes, and deletes that hang no copies.
func TestDeletesAndCopiesDoNotWaitForEachOther(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := newNameNode(t)
		c := config(t, n, "dn1")
		c.Limits.Copies = 1
		release := make(chan struct{})
		var armed atomic.Bool
		c.DiskHook = func(op disk.Op, path string) error {
			if armed.Load() && (op == disk.OpRemove || op == disk.OpRename) && strings.Contains(path, dfs.ChunkID(3).String()) {
				<-release
			}
			return nil
		}
		d := start(t, c)
		ready(t, n, d)
		data := content(1, 1000)
		putChunks(t, d, 3, data)
		armed.Store(true)
		hangs := newSource(t, func(w http.ResponseWriter, r *http.Request) {
			<-release
			sends(data, data)(w, r)
		})
		n.command(t, "dn1", copyCommand(10, data, hangs.target()), deleteCommand(1, 2), deleteCommand(3))
		virtual.Eventually(t, "the copy to hang", func() bool { return len(hangs.queries()) > 0 })
		n.reported(t, "dn1", 1, false)
		n.reported(t, "dn1", 2, false)
		came(t, d, "delete", "done", 1) // and the other hangs now
		if metric(t, d, `dfs_datanode_orders_total{kind="copy",result="done"} 1`) {
			t.Error("the copy does not hang")
		}
		close(release)
		came(t, d, "copy", "done", 1)
		came(t, d, "delete", "done", 2)
	})
}

func TestHangingDeleteHoldsUpNoCopy(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := newNameNode(t)
		c := config(t, n, "dn1")
		release := make(chan struct{})
		var armed atomic.Bool
		hanging := make(chan struct{}, 10)
		c.DiskHook = func(op disk.Op, path string) error {
			if armed.Load() && (op == disk.OpRemove || op == disk.OpRename) && strings.Contains(path, dfs.ChunkID(1).String()) {
				hanging <- struct{}{}
				<-release
			}
			return nil
		}
		d := start(t, c)
		ready(t, n, d)
		data := content(1, 1000)
		put(t, d, 1, data, "")
		armed.Store(true)
		n.command(t, "dn1", deleteCommand(1))
		<-hanging
		n.command(t, "dn1", copyCommand(2, data, newSource(t, sends(data, data)).target()))
		n.reported(t, "dn1", 2, true)
		armed.Store(false)
		close(release)
		came(t, d, "delete", "done", 1)
		checkHoldsNot(t, d, 1)
	})
}

// Commands that make no sense are refused, and nothing comes to harm.
func TestHostileDeletions(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, nodes := three(t, nil)
		d := nodes[0]
		data := content(1, 1000)
		put(t, d, 1, data, "dn2,dn3")
		n.reported(t, "dn3", 1, true)
		with := func(change func(*protocol.Command)) protocol.Command {
			o := trimCommand(1, data, 1, target(nodes[1]), target(nodes[2]))
			change(&o)
			return o
		}
		n.command(t, "dn1",
			deleteCommand(),
			deleteCommand(fill(protocol.MaxCommandChunks+1)...),
			protocol.Command{Kind: protocol.CommandDelete, Chunk: 1}, // of the wrong field
		)
		came(t, d, "delete", "refused", 3)
		hostile := []protocol.Command{
			with(func(o *protocol.Command) { o.Chunk = 0 }),
			with(func(o *protocol.Command) { o.Size = 0 }),
			with(func(o *protocol.Command) { o.Size = -1 }),
			with(func(o *protocol.Command) { o.Size = dfs.MaxChunkSize + 1 }),
			with(func(o *protocol.Command) { o.Keep = 0 }),
			with(func(o *protocol.Command) { o.Keep = -1 }),
			with(func(o *protocol.Command) { o.Keep = 3 }),
			with(func(o *protocol.Command) { o.Retained = nil }),
			with(func(o *protocol.Command) { o.Keep, o.Retained = 0, nil }),
			with(func(o *protocol.Command) { o.Retained[1] = o.Retained[0] }),
			with(func(o *protocol.Command) { o.Retained[1].ID = "dn2" }), // at another address
			with(func(o *protocol.Command) { o.Retained[1] = target(d) }),
			with(func(o *protocol.Command) { o.Retained[0].ID = "" }),
			with(func(o *protocol.Command) { o.Retained[0].ID = "a/b" }),
			with(func(o *protocol.Command) {
				o.Retained = nil
				for i := range dfs.MaxReplication + 1 {
					o.Retained = append(o.Retained, protocol.Target{ID: dfs.NodeID(fmt.Sprint("k", i)), URL: nodes[1].URL()})
				}
			}),
		}
		n.command(t, "dn1", hostile...)
		came(t, d, "trim", "refused", len(hostile))
		for _, node := range nodes {
			checkHolds(t, node, 1, data)
		}
	})
}

func fill(count int) (ids []dfs.ChunkID) {
	for id := range dfs.ChunkID(count) {
		ids = append(ids, id+1)
	}
	return ids
}
