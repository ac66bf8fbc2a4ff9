package dfs_test

import (
	"fmt"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestByteRangeOfTenBytes(t *testing.T) {
	const huge = "99999999999999999999"
	for header, want := range map[string]string{
		"bytes=0-0": "0+1", "bytes=2-": "2+8", "bytes=2-4": "2+3", "bytes= -1": "", "bytes=9-10": "9+1", "bytes=2-" + huge: "2+8",
		"bytes=-3": "7+3", "bytes=-" + huge: "0+10",
		"bytes=-0": "10+0", "bytes=10-": "0+0", "bytes=" + huge + "-": "0+0",
		"": "", "bytes=": "", "bytes=-": "", "bytes=3": "", "bytes=4-3": "", "bytes=+1-2": "", "bytes=1--2": "", "bytes=0-1,3-4": "", "lines=0-1": "",
	} {
		got := ""
		if r, ok := dfs.ParseByteRange(header); ok {
			offset, length := r.Within(10)
			got = fmt.Sprint(offset, "+", length)
		}
		if got != want {
			t.Errorf("%q selects %q; want %q", header, got, want)
		}
	}
}
