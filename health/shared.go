package health

import "slices"

// Several DataNodes on one machine may keep their chunks on the same file system. Each
// reports all of it, and the cluster must count it once.

// fileSystems returns the node's disks by the ID of their file system, leaving out those without an ID. Of several
// disks on one file system, it returns the one that reports the most free space.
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
	seen := make(map[string]bool)  // by the ID of the file system
	shared := make(map[int64]Disk) // the file systems that several nodes report, by their capacity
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

// countCapacity returns the capacity of the node, less that of the file systems that are in counted already. It
// adds the node's file systems to counted.
func (n *DataNode) countCapacity(counted map[string]bool) int64 {
	var duplicate int64
	for id, d := range n.fileSystems() {
		if counted[id] {
			duplicate = plus(duplicate, d.Capacity)
		}
		counted[id] = true
	}
	return max(n.Capacity, duplicate) - duplicate
}

// FreeShares returns the free bytes of each DataNode, with those of a shared file system
// divided evenly among the nodes that take chunks on it.
func FreeShares(nodes []DataNode) []int64 {
	nodes = withSharedDisks(nodes)
	writers := make(map[string]int64)             // for each file system, how many nodes take chunks on it
	usable := make([]map[string]Disk, len(nodes)) // for each node that takes chunks, its file systems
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
		var total, own int64 // the free bytes of the node's file systems, and the node's part of them
		for id, d := range usable[i] {
			total = plus(total, d.Free)
			own = plus(own, d.Free/max(1, writers[id]))
		}
		shares[i] = nodes[i].Free
		if own < total {
			// Scale the node's Free instead of using own, because the disks were measured at another moment.
			scaled := float64(shares[i]) * float64(own) / float64(total)
			shares[i] = int64(min(scaled, 1<<62)) // the bound keeps the conversion from overflowing
		}
	}
	return shares
}
