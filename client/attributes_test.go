package client_test

import (
	"io/fs"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
)

func TestPreservingKeepsTwelveBits(t *testing.T) {
	for octal, mode := range map[string]fs.FileMode{
		"0": 0, "644": 0o644, "1777": fs.ModeSticky | 0o777, "2775": fs.ModeSetgid | 0o775, "4711": fs.ModeSetuid | 0o711,
		"7000": fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky,
	} {
		attributes, err := client.Preserving(fs.ModeDir|mode, time.Now())
		stored, _ := attributes.Get("mode")
		if got := (client.Entry{Type: client.TypeDirectory, Attributes: attributes}).Mode(); err != nil || stored != octal || got != fs.ModeDir|mode {
			t.Errorf("%v is stored as %q and read as %v, want %q: %v", mode, stored, got, octal, err)
		}
	}
}
