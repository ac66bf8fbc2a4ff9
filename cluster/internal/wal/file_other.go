//go:build !linux

package wal

import "os"

// allocate only sets the length and reserves no blocks, so a full disk shows only at a later write.
func allocate(f *os.File, size int64) error { return f.Truncate(size) }

func syncData(f *os.File) error { return f.Sync() }
