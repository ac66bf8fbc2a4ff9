package fitness

import (
	"fmt"
	"strings"
)

// Explain says what a member lacks, as a sentence that begins with "it". It returns "" for a fit one.
func (n Needs) Explain(m Member) string {
	switch n.Lack(m) {
	case LogRoom:
		return "it has no space for more log"
	case Memory:
		return fmt.Sprintf("it has %s of memory for the namespace, which takes %s", mebibytes(m.Facts.StateLimit), mebibytes(n.StateBytes))
	case SnapshotRoom:
		return fmt.Sprintf("it has %s of free space, and needs %s for two snapshots", mebibytes(m.Facts.Free), mebibytes(n.Room()))
	case Progress:
		return fmt.Sprintf("it has applied the log up to entry %d of %d", m.Facts.Applied, n.Applied)
	case Link:
		return "it cannot reach " + strings.Join(n.Unreached(m), ", ")
	}
	return ""
}

func mebibytes(bytes int64) string { return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20)) }
