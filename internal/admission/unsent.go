package admission

import (
	"crypto/tls"
	"net"
	"runtime"
	"syscall"
)

// unsentBytes is how many unsent bytes the kernel holds for a connection before a write blocks.
// The last write may exceed that by a segment.
const unsentBytes = 128 << 10

// BoundUnsent keeps the kernel from holding megabytes for a caller who does not read.
// All connections of a machine share one amount of such memory (net.ipv4.tcp_mem), and
// when it is used up the kernel drops everybody's packets.
//
// It sets TCP_NOTSENT_LOWAT, which unlike SO_SNDBUF does not count the bytes in flight,
// so it does not slow down links with a high latency. A connection without that option is left as it is.
func BoundUnsent(conn net.Conn) {
	socket, ok := withoutTLS(conn).(syscall.Conn)
	if !ok {
		return
	}
	// These fail for a connection that is closed, which holds nothing, or is not TCP.
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, notSentLowat(), unsentBytes)
		})
	}
}

// notSentLowat is the number of TCP_NOTSENT_LOWAT, which package syscall lacks on most machines.
func notSentLowat() int {
	if runtime.GOOS == "darwin" {
		return 0x201
	}
	return 0x19
}

// withoutTLS returns the connection that carries conn.
func withoutTLS(conn net.Conn) net.Conn {
	if secured, ok := conn.(*tls.Conn); ok {
		return secured.NetConn()
	}
	return conn
}
