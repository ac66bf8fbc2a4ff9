//go:build linux

package protocols

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// In versity/versitygw#1082 a download was held in memory. The 8 GiB here are the same chunks again and again.
func TestHugeDownloadTakesLittleMemory(t *testing.T) {
	t.Parallel()
	s := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	c, piece := s.Client(), noise(32*mib)
	_, err := c.Upload(t.Context(), "/piece", bytes.NewReader(piece), client.UploadOptions{})
	check(t, err)
	file, err := c.Open(t.Context(), "/piece")
	check(t, err)
	defer file.Close()
	_, err = c.Compose(t.Context(), "/s3/box/huge", slices.Repeat([]client.Part{{File: file, Length: file.Size()}}, 256), client.UploadOptions{})
	check(t, err)
	want, err := c.CRC32C(t.Context(), "/s3/box/huge")
	check(t, err)

	g := s.gateway("gateway")
	caller, got := g.caller(), crc32.New(crc32.MakeTable(crc32.Castagnoli))
	r, err := caller.Request(t.Context(), "GET", "/box/huge", nil)
	check(t, err)
	a := caller.Send(r, got)
	check(t, a.OK())
	if t.Logf("%.0f MiB", g.peakMiB()); a.Header.Get("Content-Length") != fmt.Sprint(int64(8<<30)) || got.Sum32() != want || g.peakMiB()*mib > 100e6 {
		t.Errorf("%v, checksum %x; want %x, and at most 100 MB", a.Header, got.Sum32(), want)
	}
}
