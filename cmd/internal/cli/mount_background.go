package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/daemon"
)

// backgroundVariable is set in the environment of the mount process that startInBackground starts. That process
// writes one line to its standard output: an empty line when the mount works, and otherwise the error.
const backgroundVariable = "DFS_MOUNT_BACKGROUND"

// startInBackground runs this program again as the mount process, and waits for the line in which that reports
// success or failure. See backgroundVariable.
func (a *app) startInBackground(ctx context.Context, m mountFlags, args []string) error {
	expires, err := a.checkMountRoot(ctx, m) // in the foreground, where the user sees why it waits
	if err != nil {
		return err
	}
	if !expires.IsZero() {
		a.Notice("warning: " + expiryWarning(expires))
	}
	logFile, err := os.OpenFile(cmp.Or(m.logFile, os.DevNull), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return dfs.Errorf(dfs.Invalid, "the log cannot be written to %s: %s", m.logFile, display.SystemReason(err))
	}
	defer logFile.Close() // the child has its own
	program, programErr := os.Executable()
	child := exec.Command(program, args...)
	child.Env = append(os.Environ(), backgroundVariable+"=1")
	child.Stderr = logFile
	report, pipeErr := child.StdoutPipe()
	err = cmp.Or(programErr, pipeErr)
	if err == nil {
		err = child.Start()
	}
	if err != nil {
		return dfs.Errorf(dfs.Internal, "the mount cannot be started in the background (%w); try --foreground", err)
	}
	// Pass an interruption on to the child. The signal fails only if the child has ended already.
	stopForwarding := context.AfterFunc(ctx, func() { _ = child.Process.Signal(syscall.SIGTERM) })
	defer stopForwarding()
	line, readErr := bufio.NewReader(report).ReadString('\n')
	if line == "\n" { // the mount works
		return child.Process.Release()
	}
	exitErr := child.Wait()
	if readErr != nil {
		return dfs.Errorf(dfs.Internal, "the mount process exited before the mount was ready (%v); try --foreground", exitErr)
	}
	err = errors.New(strings.TrimSpace(line))
	if child.ProcessState.ExitCode() == subcommand.ExitHeld { // another --exclusive mount holds the lock
		return subcommand.Held(err)
	}
	return err
}

// serveInBackground runs in the mount process. It serves the mount, and writes the one line that
// startInBackground waits for.
func (a *app) serveInBackground(ctx context.Context, m mountFlags) error {
	if m.logFile == "" {
		a.Stderr = new(syslogWriter)
	}
	reported := false
	reportOnce := func(line string) error {
		if reported {
			return nil
		}
		reported = true
		_, err := fmt.Fprintln(os.Stdout, line)
		return err
	}
	announce := func() error {
		// Detach only now that the mount works. During an automount, the kernel blocks every process that touches
		// the mount point, except those in the automounter's process group, and Setsid leaves that group.
		_, err := syscall.Setsid()
		if m.Replace && os.Getenv("MAINPID") != "" { // systemd is reloading the unit: become its main process
			err = errors.Join(err, daemon.Notify(fmt.Sprint("MAINPID=", os.Getpid())))
		}
		return errors.Join(err, reportOnce(""))
	}
	if err := a.serveMount(ctx, m, announce); err != nil {
		return errors.Join(err, reportOnce(display.Sentence(err.Error())))
	}
	return nil
}
