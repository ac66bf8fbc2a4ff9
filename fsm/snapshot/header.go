package snapshot

import (
	"errors"
	"fmt"
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Formats of snapshots. A new format is needed when a reader of the previous format would misread a snapshot. The
// feature level of the state decides which format is written, so that an earlier version can read the snapshots
// until the level is raised.
const (
	firstFormat = 1 // at level 1
	LevelFormat = 2 // from level 2 on; says the level itself, and the version it needs
)

// FormatOf returns the format in which a state of a level is written.
func FormatOf(level uint64) uint64 {
	if level < 2 {
		return firstFormat
	}
	return LevelFormat
}

// ErrNewer marks a snapshot that a later version has written.
var ErrNewer = errors.New("upgrade this NameNode")

// Header is what both documents begin with. From format 2 on, Format and Needs always come first, so that a
// release which cannot read the snapshot can still name the version that it needs.
type Header struct {
	Format     uint64
	Needs      string // the version that is needed to read the snapshot
	Level      uint64
	Generation uint64 // the number of the cluster's history; a restore or a recovery raises it
	Cluster    dfs.ClusterID
	Applied    uint64
}

// Begin writes or reads the format. It refuses to read an unknown format, with an ErrNewer that names the version
// that the document needs.
func (h *Header) Begin(x *document.Coder) {
	if x.Reads() {
		*h = Header{Level: 1} // firstFormat has no field for the level
	}
	x.Begin("format", &h.Format)
	if !x.Reads() || !x.Good() {
		return
	}
	if h.Format == firstFormat || h.Format == LevelFormat {
		return
	}
	needs := "a later version"
	if h.Format > LevelFormat {
		version := ""
		document.Text(x, "needs", &version)
		if version != "" {
			needs = "version " + version
		}
	}
	x.Fail(fmt.Errorf("it has format %d, which needs %.80s; this is version %s, which reads formats %d and %d: %w", h.Format, needs, dfs.Version, firstFormat, LevelFormat, ErrNewer))
}

// Code writes or reads the fields of the header that follow the format. When reading, it passes Level and Needs to
// check, and fails if check returns an error.
func (h *Header) Code(x *document.Coder, check func(level uint64, needs string) error) {
	if h.Format >= LevelFormat {
		document.Text(x, "needs", &h.Needs)
		document.Number(x, "level", &h.Level, math.MaxUint64)
		if x.Reads() {
			if err := check(h.Level, h.Needs); err != nil {
				x.Fail(err)
			}
		}
		document.Number(x, "generation", &h.Generation, math.MaxUint64)
	}
	document.Text(x, "cluster_id", &h.Cluster)
	document.Number(x, "applied_index", &h.Applied, math.MaxUint64)
}
