package mounts

import (
	"bytes"

	"github.com/moby/sys/mountinfo"
)

func (t Tables) mounts() []*mountinfo.Info {
	content, _ := t("/proc/self/mountinfo") // without it less is checked
	table, _ := mountinfo.GetMountsFromReader(bytes.NewReader(content), nil)
	return table
}
