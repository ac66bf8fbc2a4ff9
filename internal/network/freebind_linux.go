package network

import (
	"errors"
	"syscall"
)

// freeBind lets a socket listen on an address that another machine holds at the moment. The option
// of IPv4 also applies to IPv6.
func freeBind(_, _ string, raw syscall.RawConn) error {
	var failure error
	err := raw.Control(func(fd uintptr) { failure = syscall.SetsockoptInt(int(fd), syscall.SOL_IP, syscall.IP_FREEBIND, 1) })
	return errors.Join(err, failure)
}
