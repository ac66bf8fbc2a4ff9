package eligibility

import (
	"fmt"
	"strings"

	"github.com/dfs-go/dfs-go/internal/capacity"
)

// Explain says what a member lacks, as a sentence that begins with "it". It returns "" for an eligible one.
func (n Needs) Explain(m Member) string {
	switch n.Lack(m) {
	case LogSpace:
		return "it has no space for more log"
	case Memory:
		return fmt.Sprintf("it has %s of memory for the namespace, which takes %s", capacity.Format(m.Facts.StateLimit), capacity.Format(n.StateBytes))
	case SnapshotSpace:
		return fmt.Sprintf("it has %s of free space, and needs %s for two snapshots", capacity.Format(m.Facts.Free), capacity.Format(n.FreeSpace()))
	case Progress:
		return fmt.Sprintf("it has applied the log up to entry %d of %d", m.Facts.Applied, n.Applied)
	case Link:
		return "it cannot reach " + strings.Join(n.Unreached(m), ", ")
	}
	return ""
}
