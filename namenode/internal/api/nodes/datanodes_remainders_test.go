package nodes

import (
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestRemaindersOfDisksAreNotAddedUp(t *testing.T) {
	const mib = 1 << 20
	for name, test := range map[string]struct {
		disks      []health.Disk
		free, want int64
	}{
		"one disk":         {[]health.Disk{{Free: 3 * mib}}, 3 * mib, 3 * mib},
		"three full disks": {[]health.Disk{{Free: 2 * mib}, {Free: 3 * mib}, {Free: 2 * mib}}, 7 * mib, 3 * mib},
		"one file system":  {[]health.Disk{{Free: 3 * mib, FileSystem: "a"}, {Free: 3 * mib, FileSystem: "a"}}, 3 * mib, 3 * mib},
		"one drains":       {[]health.Disk{{Free: 3 * mib}, {Free: 90 * mib, Draining: true}}, 3 * mib, 3 * mib},
	} {
		report, _ := reportOf(1, &protocol.HeartbeatRequest{Incarnation: 1, Free: test.free, Vitals: &health.Vitals{Disks: test.disks}})
		if report.Free != test.want {
			t.Errorf("%s: %d bytes are free; want %d", name, report.Free, test.want)
		}
	}
}
