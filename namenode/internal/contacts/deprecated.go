package contacts

import "github.com/dfs-go/dfs-go/internal/dfs"

// Obstructed records why a DataNode takes no chunks.
//
// Deprecated: Use Heard.
func (c *DataNodes) Obstructed(id dfs.NodeID, reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k := c.nodes[id]; k != nil {
		k.reason = word(reason)
	}
}

// IsLoopback tells whether host:port or a base URL names the local machine.
//
// Deprecated: Use net/netip.Addr.IsLoopback.
func IsLoopback(address string) bool { return dfs.IsLoopback(address) }
