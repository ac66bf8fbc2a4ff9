//go:build !linux

package raftdir

import "errors"

// takeBlocks cannot take blocks in advance here.
func takeBlocks(string, int64) error { return errors.ErrUnsupported }

// freeBytes does not know.
func freeBytes(string) (int64, error) { return 0, errors.ErrUnsupported }

// copiesOnWrite does not know.
func copiesOnWrite(string) bool { return false }
