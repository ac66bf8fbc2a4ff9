//go:build !linux

package edge

import "net"

// hasLeft cannot tell without POLLRDHUP.
func hasLeft(*net.TCPConn) bool { return false }
