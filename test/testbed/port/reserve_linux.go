package port

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// Reserve binds a socket that never listens. Linux passes over its port when it chooses
// one, but lets a socket with SO_REUSEADDR, as Go's listeners are, ask for it by number.
func Reserve() (addr string, release func() error, err error) {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", nil, err
	}
	release = func() error { return unix.Close(socket) }
	err = errors.Join(
		unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
		unix.Bind(socket, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}),
	)
	if err != nil {
		return "", nil, errors.Join(err, release())
	}
	bound, err := unix.Getsockname(socket)
	if err != nil {
		return "", nil, errors.Join(err, release())
	}
	return fmt.Sprintf("127.0.0.1:%d", bound.(*unix.SockaddrInet4).Port), release, nil
}
