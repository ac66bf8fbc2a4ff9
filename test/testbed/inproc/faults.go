package inproc

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
)

// machine is what a node runs on. Its faults outlast a restart of the node.
type machine struct {
	clockOffset atomic.Int64 // a time.Duration
	syncDelay   atomic.Int64 // a time.Duration
	early       atomic.Bool  // its NameNode has committed an entry before its own fsync
}

func (c *Cluster) machine(id dfs.NodeID) *machine {
	if c.machines[id] == nil {
		c.machines[id] = new(machine)
	}
	return c.machines[id]
}

func (m *machine) now() time.Time { return time.Now().Add(time.Duration(m.clockOffset.Load())) }

func (m *machine) beforeDiskOp(op disk.Op, _ string) error {
	if op == disk.OpSyncFile || op == disk.OpSyncData || op == disk.OpSyncDir {
		time.Sleep(time.Duration(m.syncDelay.Load()))
	}
	return nil
}

func (m *machine) beforeLogSync(committedEarly func() bool) {
	time.Sleep(time.Duration(m.syncDelay.Load()))
	if committedEarly() {
		m.early.Store(true)
	}
}

// CheckSyncs fails if a leader has committed an entry that was not durable on its own disk.
func (c *Cluster) CheckSyncs() error {
	for id, m := range c.machines {
		if m.early.Load() {
			return fmt.Errorf("%s has committed an entry before its own fsync", id)
		}
	}
	return nil
}

// Network returns the network as the named host sees it; nil, which is TCP, in real time.
func (c *Cluster) Network(host string) network.Network {
	if c.Net == nil {
		return nil
	}
	return c.Host(host)
}

// SetClock puts the wall clock of a node ahead of the true time, or behind it.
func (c *Cluster) SetClock(id dfs.NodeID, offset time.Duration) {
	c.machine(id).clockOffset.Store(int64(offset))
}

// SlowDisk makes each fsync of a DataNode, or of a NameNode's log, take this long.
func (c *Cluster) SlowDisk(id dfs.NodeID, delay time.Duration) {
	c.machine(id).syncDelay.Store(int64(delay))
}

// Crash ends a node as others see a power cut: it falls silent, and says no goodbye. Its files
// keep all that it has written. It stays cut off until Restore(id, memnet.Any) or Heal.
func (c *Cluster) Crash(id dfs.NodeID) error {
	c.Cut(string(id), memnet.Any)
	err := c.Stop(id)
	c.Reset(string(id))
	return err
}
