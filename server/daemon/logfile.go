package daemon

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"

	"golang.org/x/sys/unix"
)

// ownDescriptor returns the writer that a LogSink uses in place of out, and its closer. For a file, that is a
// duplicate of its descriptor. The reason is that Go kills the process with SIGPIPE when a write to descriptor 1 or
// 2 meets a broken pipe, but only returns an error for any other descriptor.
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
	// file.Fd would put the descriptor into blocking mode, for all who share it. The duplicate gets a number from 3 up.
	err = raw.Control(func(fd uintptr) {
		own, failed = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 3)
	})
	if err := errors.Join(err, failed); err != nil {
		return nil, nil, fmt.Errorf("duplicate the descriptor of %s: %w", file.Name(), err)
	}
	duplicate := os.NewFile(uintptr(own), file.Name())
	return duplicate, duplicate, nil
}

// TakeStandardLog sends the output of the standard package log, which libraries use, through the sink. By default
// that output goes straight to standard error. Undo restores the previous output.
func (s *LogSink) TakeStandardLog() (undo func()) {
	before := log.Writer()
	log.SetOutput(s)
	return func() { log.SetOutput(before) }
}
