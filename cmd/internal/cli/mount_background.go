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

// backgroundVariable tells a mount that it is the one in the background. Its first line of standard
// output is empty when the mount works, and otherwise says why not.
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
	program, err := os.Executable()
	child := exec.Command(program, args...)
	child.Env = append(os.Environ(), backgroundVariable+"=1")
	child.Stderr = logFile
	report, pipeErr := child.StdoutPipe()
	if err = cmp.Or(err, pipeErr); err == nil {
		err = child.Start()
	}
	if err != nil {
		return dfs.Errorf(dfs.Internal, "the mount cannot be started in the background (%w); try --foreground", err)
	}
	defer context.AfterFunc(ctx, func() { _ = child.Process.Signal(syscall.SIGTERM) })() // it may have ended
	line, err := bufio.NewReader(report).ReadString('\n')
	if line == "\n" { // the mount works
		return child.Process.Release()
	}
	if ended := child.Wait(); err != nil {
		return dfs.Errorf(dfs.Internal, "the mount process exited before the mount was ready (%v); try --foreground", ended)
	}
	err = errors.New(strings.TrimSpace(line))
	if child.ProcessState.ExitCode() == subcommand.ExitHeld { // another --exclusive mount holds the lock
		return subcommand.Held(err)
	}
	return err
}

// serveInBackground is the side of the mount process. It serves the mount, and writes the one line that
// startInBackground waits for.
func (a *app) serveInBackground(ctx context.Context, m mountFlags) error {
	if m.logFile == "" {
		a.Stderr = new(syslogWriter)
	}
	told := false
	tell := func(line string) (err error) {
		if !told {
			_, err = fmt.Fprintln(os.Stdout, line)
		}
		told = true
		return err
	}
	announce := func() error {
		// The process leaves its group only now: until an automount is complete, the kernel
		// makes all but the group of the automounter wait at the mount point.
		_, err := syscall.Setsid()
		if m.Replace && os.Getenv("MAINPID") != "" { // the reload of a unit
			err = errors.Join(err, daemon.Notify(fmt.Sprint("MAINPID=", os.Getpid())))
		}
		return errors.Join(err, tell(""))
	}
	if err := a.serveMount(ctx, m, announce); err != nil {
		return errors.Join(err, tell(display.Sentence(err.Error())))
	}
	return nil
}
