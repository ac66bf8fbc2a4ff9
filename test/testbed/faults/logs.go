//go:build linux

package faults

import (
	"errors"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// pipeSize is how much a pipe of a log holds: as little as there can be.
const pipeSize = 4096

// logPipe is a pipe in the file system that stands between a node and its log,
// with somebody who reads it.
type logPipe struct {
	path  string
	pipe  *os.File      // both ends, so that it outlives the node
	halt  chan struct{} // the reader is to stand still until somebody sends once more
	over  chan struct{} // closed with the test
	ended chan struct{} // closed when the reader has ended
}

// pipeLog has a node log through a pipe, from its next start.
func (b *Bed) pipeLog(n *node) {
	b.t.Helper()
	l := &logPipe{path: b.logPath(n) + ".pipe", halt: make(chan struct{}), over: make(chan struct{}), ended: make(chan struct{})}
	if err := unix.Mkfifo(l.path, 0o600); err != nil {
		b.t.Fatal(err)
	}
	log, err := os.OpenFile(b.logPath(n), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		b.t.Fatal(err)
	}
	b.openPipe(l)
	go func() {
		defer close(l.ended)
		defer log.Close()
		l.read(log)
	}()
	b.t.Cleanup(func() {
		close(l.over)
		_ = l.pipe.Close() // it may be closed already
		<-l.ended
	})
	n.log = l
}

func (b *Bed) openPipe(l *logPipe) {
	b.t.Helper()
	var err error
	if l.pipe, err = os.OpenFile(l.path, os.O_RDWR|syscall.O_NONBLOCK, 0); err != nil {
		b.t.Fatal(err)
	}
	if err := l.control(func(fd int) error {
		_, err := unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, pipeSize)
		return err
	}); err != nil {
		b.t.Fatal(err)
	}
}

func (l *logPipe) control(f func(fd int) error) error {
	raw, err := l.pipe.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	return errors.Join(raw.Control(func(fd uintptr) { failed = f(int(fd)) }), failed)
}

// read copies what comes to log until the pipe is closed.
func (l *logPipe) read(log *os.File) {
	buffer := make([]byte, pipeSize)
	for {
		n, err := l.pipe.Read(buffer)
		_, failed := log.Write(buffer[:n])
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded): // it is to stand still
			for range 2 { // that it does, and that it does no longer
				select {
				case <-l.halt:
				case <-l.over:
				}
			}
		case err != nil || failed != nil:
			return
		}
	}
}

// StallLog has whoever reads the log of a node stand still, and fills the pipe
// between them.
func (b *Bed) StallLog(id string) {
	b.t.Helper()
	l := b.node(id).log
	if err := l.pipe.SetReadDeadline(time.Unix(1, 0)); err != nil {
		b.t.Fatal(err)
	}
	l.halt <- struct{}{}
	err := l.control(func(fd int) error {
		for {
			if _, err := unix.Write(fd, []byte(" ")); err != nil {
				return err
			}
		}
	})
	if !errors.Is(err, unix.EAGAIN) {
		b.t.Fatalf("fill the log of %s: %v", id, err)
	}
}

// ReadLog undoes StallLog.
func (b *Bed) ReadLog(id string) {
	b.t.Helper()
	l := b.node(id).log
	if err := l.pipe.SetReadDeadline(time.Time{}); err != nil {
		b.t.Fatal(err)
	}
	l.halt <- struct{}{}
}

// EndLogReader ends whoever reads the log of a node: the pipe is broken from
// then on, until the node is started anew, with its log in a file.
func (b *Bed) EndLogReader(id string) {
	b.t.Helper()
	l := b.node(id).log
	if err := l.pipe.Close(); err != nil {
		b.t.Fatal(err)
	}
	<-l.ended
	b.node(id).log = nil
}
