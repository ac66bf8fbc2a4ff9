//go:build !linux

package mounts

import "github.com/moby/sys/mountinfo"

func (Tables) mounts() []*mountinfo.Info { return nil }
