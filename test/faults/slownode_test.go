//go:build linux

package faults

import (
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestStalledDataNode stops the process of one of three DataNodes, and then lets its only disk
// hang. The leader never suspects it, so clients have to go around it by themselves.
func TestStalledDataNode(t *testing.T) {
	h := newHealing(t, 3, func(o *faults.Options) {
		o.NameNodeFlags = append(o.NameNodeFlags, "-suspect-after", "5m", "-down-after", "10m")
		o.DataNodeDisk = faults.Disk{Kind: faults.Ext4, Size: 256 << 20}
		o.DataNodeFlags = append(o.DataNodeFlags, "-reserve", "4MiB")
	})
	work := func() {
		h.fill(h.chunks + 6)
		h.fillLarge(1)
		h.readAll()
	}
	h.fillWhole(6)

	h.b.Pause("dn2")
	work()
	h.b.Continue("dn2")
	h.waitFsck("every chunk has three replicas", whole)

	h.b.Freeze("dn2")
	work()
	h.b.Thaw("dn2")
	h.waitFsck("every chunk has three replicas again", whole)
	h.readAll()
}
