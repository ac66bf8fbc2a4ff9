//go:build linux

package mounter

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	startTimeout = time.Minute
	// exitGrace is how long a process may take to exit after its unmount. If it runs longer, another mount
	// namespace has a copy of the mount.
	exitGrace = 10 * time.Second
	maxLine   = 4096 // bytes of a line of its log; a longer one is split
)

// Exit codes of 'dfs mount'.
const (
	exitUsage = 2
	exitHeld  = 4 // another exclusive mount has the directory
)

// process is one run of 'dfs mount'. A nil process counts as one that has ended without an error.
type process struct {
	command *exec.Cmd
	started time.Time
	ended   chan struct{}

	// These are set before ended is closed.
	err      error  // how it has ended; nil for exit code 0
	lastLine string // of its log, which says why it failed
}

// startMount starts 'dfs mount', and returns when the mount works. The process reports that through NOTIFY_SOCKET,
// as it would to systemd.
func startMount(ctx context.Context, program string, args []string, log hclog.Logger) (*process, error) {
	address := &net.UnixAddr{Name: "@dfs-csi-" + rand.Text(), Net: "unixgram"}
	notices, err := net.ListenUnixgram(address.Net, address)
	if err != nil {
		return nil, err
	}
	var listening sync.WaitGroup
	defer listening.Wait()
	defer notices.Close() // it was only read
	ready := make(chan struct{})
	listening.Go(func() {
		if _, err := notices.Read(make([]byte, 64)); err == nil {
			close(ready)
		}
	})

	command := exec.Command(program, args...)
	command.Env = append(os.Environ(), "NOTIFY_SOCKET="+address.Name)
	// Pdeathsig kills the process when the mounter dies, as the end of a container would. Setpgid keeps the signals of
	// a terminal from reaching the process.
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	p := &process{command: command, started: time.Now(), ended: make(chan struct{})}
	started := make(chan error)
	go p.run(started, log)
	if err := <-started; err != nil {
		return nil, fmt.Errorf("%s cannot be started: %w", program, err)
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	select {
	case <-ready:
		return p, nil
	case <-p.ended:
		return nil, p.failure()
	case <-ctx.Done():
		p.kill()
		return nil, status.Errorf(codes.Unavailable, "dfs mount did not get ready: %s", p.lastLine)
	}
}

// run starts the process, and sends the result to started. It then copies the process's output to log, and closes
// p.ended once the process has exited.
func (p *process) run(started chan<- error, log hclog.Logger) {
	runtime.LockOSThread() // Pdeathsig fires when the thread that started the process ends, so keep that thread alive
	defer runtime.UnlockOSThread()
	defer close(p.ended)
	output, err := p.command.StderrPipe()
	if err == nil {
		err = p.command.Start()
	}
	started <- err
	if err != nil {
		return
	}
	p.forward(output, log)
	p.err = p.command.Wait()
	if p.err != nil {
		log.Warn("dfs mount has ended", "how", p.err)
	}
}

// forward copies the output of the process to log until it ends, and keeps the last line.
func (p *process) forward(output io.Reader, log hclog.Logger) {
	relay := log.StandardLogger(&hclog.StandardLoggerOptions{InferLevels: true, InferLevelsWithTimestamp: true})
	lines := bufio.NewReaderSize(output, maxLine)
	for {
		line, _, err := lines.ReadLine()
		if err != nil {
			return
		}
		if text := strings.TrimSpace(string(line)); text != "" {
			p.lastLine = text
			relay.Print(text)
		}
	}
}

// failure returns a gRPC status that says why the process, which must have ended, has failed.
func (p *process) failure() error {
	switch p.command.ProcessState.ExitCode() {
	case exitUsage:
		return status.Error(codes.InvalidArgument, p.lastLine)
	case exitHeld:
		return status.Error(codes.FailedPrecondition, p.lastLine)
	}
	return status.Errorf(codes.Internal, "%s (%v)", p.lastLine, p.command.ProcessState)
}

func (p *process) running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// await waits up to limit for the process to exit after its unmount. An error means that the process has failed, so
// its last writes may be lost. await also returns nil if the process still runs; see exitGrace.
func (p *process) await(limit time.Duration) error {
	if p == nil {
		return nil
	}
	select {
	case <-p.ended:
	case <-time.After(limit):
		return nil
	}
	if p.err != nil {
		return p.failure()
	}
	return nil
}

// terminate ends a mount that is still in use, with up to three SIGTERMs, which 'dfs mount' counts. After the first,
// the mount goes on serving its users. The second makes it commit and exit. The third makes it save locally the writes
// that the cluster does not take. Systemd may have sent a signal already, so terminate waits after each.
func (p *process) terminate() error {
	for _, limit := range []time.Duration{exitGrace / 2, exitGrace, exitGrace / 2} {
		_ = p.command.Process.Signal(syscall.SIGTERM) // it may have ended
		select {
		case <-p.ended:
			return p.await(limit) // returns at once
		case <-time.After(limit):
		}
	}
	return errors.New("dfs mount has not completed its last commits")
}

// kill kills the process, and returns when it has ended.
func (p *process) kill() {
	if p != nil {
		_ = p.command.Process.Kill() // it may have ended
		<-p.ended
	}
}
