package health

import "slices"

// Several DataNodes on one machine may keep their chunks on the same file system. Each
// reports all of it, and the cluster must count it once.

// fileSystems returns one Disk for each file system of the node that has an ID.
func (n *DataNode) fileSystems() map[string]Disk {
	found := make(map[string]Disk)
	for _, d := range n.Disks {
		if d.FileSystem != "" && d.Free >= found[d.FileSystem].Free {
			found[d.FileSystem] = d
		}
	}
	return found
}

// withSharedDisks returns a copy of the nodes with a guess for those that have not reported their disks to this
// leader, like the server of a killed leader. If other nodes share a file system of exactly such a node's capacity,
// the node is assumed to be on it too.
func withSharedDisks(nodes []DataNode) []DataNode {
	seen, shared := make(map[string]bool), make(map[int64]Disk)
	for i := range nodes {
		for id, d := range nodes[i].fileSystems() {
			if seen[id] {
				shared[d.Capacity] = d
			}
			seen[id] = true
		}
	}
	nodes = slices.Clone(nodes)
	for i := range nodes {
		if d, found := shared[nodes[i].Capacity]; found && len(nodes[i].Disks) == 0 {
			nodes[i].Disks = []Disk{d}
		}
	}
	return nodes
}

// uncounted returns the capacity of the node without the file systems that are counted
// already, and marks its own as counted.
func (n *DataNode) uncounted(counted map[string]bool) int64 {
	var twice int64
	for id, d := range n.fileSystems() {
		if counted[id] {
			twice = plus(twice, d.Capacity)
		}
		counted[id] = true
	}
	return max(n.Capacity, twice) - twice
}

// FreeShares returns the free bytes of each DataNode, with those of a shared file system
// divided evenly among the nodes that take chunks on it.
func FreeShares(nodes []DataNode) []int64 {
	nodes = withSharedDisks(nodes)
	writers := make(map[string]int64)
	usable := make([]map[string]Disk, len(nodes))
	for i := range nodes {
		if n := &nodes[i]; n.State == "up" && n.Writable {
			usable[i] = n.fileSystems()
		}
		for id, d := range usable[i] {
			if d.Free > 0 {
				writers[id]++
			}
		}
	}
	shares := make([]int64, len(nodes))
	for i := range nodes {
		var all, own int64
		for id, d := range usable[i] {
			all, own = plus(all, d.Free), plus(own, d.Free/max(1, writers[id]))
		}
		// As a ratio, because the node's total is from another moment than its disks.
		if shares[i] = nodes[i].Free; own < all {
			shares[i] = int64(min(float64(shares[i])*float64(own)/float64(all), 1<<62))
		}
	}
	return shares
}
