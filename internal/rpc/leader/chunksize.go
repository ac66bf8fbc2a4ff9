package leader

import (
	"strconv"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ChunkSize returns the setting chunk-size as of the last response, and the default before the first.
func (c *Caller) ChunkSize() int64 { return max(c.chunkSize.Load(), dfs.DefaultChunkSize) }

// recordChunkSize stores the value of protocol.HeaderChunkSize. A missing or invalid value restores the default.
func (c *Caller) recordChunkSize(text string) {
	var size int64
	if text != "" {
		if parsed, err := strconv.ParseInt(text, 10, 64); err == nil && dfs.IsClusterChunkSize(parsed) {
			size = parsed
		}
	}
	c.chunkSize.Store(size)
}
