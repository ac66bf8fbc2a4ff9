package storage

import (
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/fsm/internal/upload"
)

// Bounds reports how full the table is.
func (l *ChunkMap) Bounds(report func(name string, used, limit int)) {
	most := 0
	for _, n := range l.Nodes.Rows.Scan {
		most = max(most, int(n.Orphans))
	}
	report("datanodes", l.Nodes.Rows.Len(), fleet.Max)
	report("open_uploads", l.Open.Uploads.Len(), upload.Max)
	report("allocated_chunks", l.Open.Promised, upload.MaxPromised)
	report("unknown_chunks", l.Orphans.Len(), maxOrphans)
	report("unknown_chunks_of_one_datanode", most, MaxOrphansEach)
}
