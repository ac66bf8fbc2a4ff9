//go:build linux

package mount_test

import (
	"os"
	"syscall"
	"testing"
	"time"
)

// A read that no DataNode serves is an error, not the end of the file, and caches nothing.
func TestFailedReadIsAnError(t *testing.T) {
	b := newBed(t, 1)
	content := random(300 << 10)
	b.put("/f", content)
	dir := b.mount("/", func(s *setup) { s.client.Patience = 100 * time.Millisecond })
	f := b.open(dir+"/f", os.O_RDONLY)

	must(t, b.Stop("dn1"), b.Stop("dn2"))
	_, err := f.ReadAt(make([]byte, 4096), 0)
	b.refused("a read without DataNodes", err, syscall.EIO)

	must(t, b.StartDataNode(t.Context(), "dn1"), b.StartDataNode(t.Context(), "dn2"), b.WaitReady(t.Context()))
	b.holds(f, content)
}
