//go:build !linux

package edge

import "net"

// hasLeft always returns false: to see that the other side has closed a connection takes Linux's POLLRDHUP.
func hasLeft(*net.TCPConn) bool { return false }
