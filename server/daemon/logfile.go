package daemon

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"

	"golang.org/x/sys/unix"
)

// ownDescriptor returns what a Sink writes to instead of out, and what closes
// that. For a file it is another descriptor of the same open file: Go ends a
// process by SIGPIPE that writes to a broken pipe by descriptor 1 or 2, but only
// returns an error by any other.
func ownDescriptor(out io.Writer) (io.Writer, io.Closer, error) {
	file, ok := out.(*os.File)
	if !ok {
		return out, io.NopCloser(nil), nil
	}
	raw, err := file.SyscallConn()
	if err != nil {
		return nil, nil, err
	}
	var own int
	var failed error
	err = raw.Control(func(fd uintptr) { // not Fd, which would make it a blocking one for all who share it
		own, failed = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 3)
	})
	if err := errors.Join(err, failed); err != nil {
		return nil, nil, fmt.Errorf("duplicate the descriptor of %s: %w", file.Name(), err)
	}
	duplicate := os.NewFile(uintptr(own), file.Name())
	return duplicate, duplicate, nil
}

// TakeStandardLog lets what libraries write with the package log, which is
// standard error itself by default, go through the Sink too. The function that
// is returned takes that back.
func (s *LogSink) TakeStandardLog() (undo func()) {
	before := log.Writer()
	log.SetOutput(s)
	return func() { log.SetOutput(before) }
}
