package peer

import (
	"errors"
	"io"
	"net"
	"net/url"
	"os"
	"syscall"

	"github.com/dfs-go/dfs-go/internal/rpc/transport"
)

// NotSent tells whether an error of Send says that nothing of the request has left:
// what it asks for was certainly not done.
func NotSent(err error) bool { return errors.As(err, new(*transport.NotSentError)) }

// TimedOut tells whether an error of Send, or of a body, says that something
// took too long.
func TimedOut(err error) bool {
	var timeout net.Error
	return errors.As(err, &timeout) && timeout.Timeout()
}

// Reason says in a few words why there was no response, or not all of one, for those
// who know nothing of sockets.
func Reason(err error) string {
	var dns *net.DNSError
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.As(err, &dns):
		return "the host " + dns.Name + " is not known"
	case TimedOut(err), errors.Is(err, os.ErrDeadlineExceeded):
		return "cannot be reached"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.EPIPE), errors.Is(err, syscall.ECONNRESET):
		return "the connection was closed before the response"
	}
	// Strip the operation and the address from the message.
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err
	} else if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	if number, ok := errors.AsType[syscall.Errno](err); ok {
		return number.Error()
	}
	return err.Error()
}
