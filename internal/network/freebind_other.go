//go:build !linux

package network

import "syscall"

// freeBind does nothing: only Linux can listen on an address that the machine lacks.
func freeBind(string, string, syscall.RawConn) error { return nil }
