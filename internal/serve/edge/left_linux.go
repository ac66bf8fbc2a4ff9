package edge

import (
	"net"

	"golang.org/x/sys/unix"
)

// hasLeft tells whether the other side has closed a connection, even if what it sent is still unread.
func hasLeft(conn *net.TCPConn) (left bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // it fails only for a closed connection, as the next read will
		events := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		n, err := unix.Poll(events, 0) // does not wait
		left = err == nil && n > 0
	})
	return left
}
