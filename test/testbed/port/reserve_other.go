//go:build !linux

package port

import "net"

// Reserve only finds a port that is free now: other systems let nobody listen on one that is bound.
func Reserve() (addr string, release func() error, err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	return listener.Addr().String(), func() error { return nil }, listener.Close()
}
