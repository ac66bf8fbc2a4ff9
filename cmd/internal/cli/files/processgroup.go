package files

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// This file serves 'dfs lock run'. No program that its command starts may outlive the lock, even if dfs is killed.
// So the command runs in a process group of its own, whose leader is a small shell: the guard.

const (
	// guardScript kills the command's programs if dfs dies. Its arguments are job.session and job.mark. The script
	//  1. ignores the signals that are meant for the command, and prints a line to say that it is ready;
	//  2. blocks in "read" until its input is closed, which happens when dfs dies;
	//  3. kills the group of each process that is in the session and has the mark in its environment ("set" splits
	//     /proc/PID/stat, so that $3 is the group and $4 the session of the process);
	//  4. kills its own group, which is that of the command.
	guardScript = `trap '' HUP INT QUIT TERM; echo; read line; session=$1 mark=$2
for p in /proc/[0-9]*; do
	read -r stat <$p/stat && set -- ${stat##*) } && [ "$4" = "$session" ] && [ "$3" -gt 1 ] && [ "$3" != $$ ] &&
		grep -qs "$mark" $p/environ && kill -s KILL -- "-$3"
done; kill -s KILL 0`

	flushTime = time.Second // for programs that end by themselves after the command, like the tee of its output
	// maxStopTime bounds the wait for programs after SIGTERM, since a zombie that nobody reaps would never disappear.
	maxStopTime = 10 * time.Second
)

// processGroup holds a command and all programs that it starts, so that they can be ended together.
type processGroup struct {
	job      job           // also finds the groups that the command's programs create
	id       int           // of the group, which is the guard's PID; 0 without a guard
	lifeline *os.File      // the write end of the guard's input; nil without a guard
	watched  chan struct{} // closed when the guard has ended
	terminal *os.File      // /dev/tty; nil until a program of the group uses it
}

// runInGroup runs a command that was made by exec.CommandContext, and returns when none of its programs is left.
// They get SIGTERM when the command or its context ends, and SIGKILL after the grace period.
func runInGroup(child *exec.Cmd, grace time.Duration) error {
	suspensions := make(chan os.Signal, 1) // ignore Ctrl-Z: it would stop only dfs, which renews the lock
	signal.Notify(suspensions, syscall.SIGTSTP)
	defer signal.Stop(suspensions)

	g := processGroup{job: newJob()}
	child.Env = append(child.Environ(), g.job.mark)
	if err := g.startGuard(); err != nil && !errors.Is(err, fs.ErrNotExist) { // without /bin/sh, go on unguarded
		return err
	}
	defer g.takeTerminalBack()
	var canceled time.Time // when the context ended; zero if the command ended by itself
	child.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: g.id}
	child.WaitDelay = grace
	child.Cancel = func() error {
		canceled = time.Now()
		g.job.signal(cmp.Or(g.id, child.Process.Pid), syscall.SIGTERM)
		return nil
	}
	err := child.Run()
	g.stopGuard()
	if child.Process == nil { // it could not be started
		return err
	}
	id := cmp.Or(g.id, child.Process.Pid) // without a guard, the command leads the group
	if canceled.IsZero() {
		// The command has ended by itself. Its remaining programs get up to half of the grace period to do the same,
		// and the other half after SIGTERM.
		if g.job.await(id, min(flushTime, grace/2)) {
			return err
		}
		g.job.signal(id, syscall.SIGTERM)
		grace /= 2
	} else { // child.Cancel has sent SIGTERM, and the grace period began then
		grace -= time.Since(canceled)
	}
	if !g.job.await(id, min(grace, maxStopTime)) {
		g.job.signal(id, syscall.SIGKILL)
	}
	return err
}

// signalGroup sends s to a process group, and wakes its stopped programs so that they act on it.
func signalGroup(id int, s syscall.Signal) {
	_ = syscall.Kill(-id, s) // they may all have ended
	_ = syscall.Kill(-id, syscall.SIGCONT)
}

// startGuard starts guardScript as the leader of a new group, and waits until it is ready.
func (g *processGroup) startGuard() error {
	input, lifeline, err := os.Pipe()
	if err != nil {
		return err
	}
	defer input.Close()
	guard := exec.Command("/bin/sh", "-c", guardScript, "guard", g.job.session, g.job.mark)
	guard.Stdin = input
	guard.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	ready, err := guard.StdoutPipe()
	if err == nil {
		err = guard.Start()
	}
	if err != nil {
		return errors.Join(err, lifeline.Close())
	}
	defer ready.Close()
	if _, err := ready.Read(make([]byte, 1)); err != nil {
		return errors.Join(err, lifeline.Close(), guard.Wait())
	}
	g.id = guard.Process.Pid
	g.lifeline = lifeline
	g.watched = make(chan struct{})
	go g.watchGuard()
	return guard.Process.Release() // watchGuard reaps the guard
}

// stopGuard kills the guard before it closes the lifeline, so that the guard kills nothing.
func (g *processGroup) stopGuard() {
	if g.lifeline == nil {
		return
	}
	_ = syscall.Kill(g.id, syscall.SIGKILL) // it may have ended
	<-g.watched
	_ = g.lifeline.Close() // nothing was written
}

// watchGuard gives the terminal to the group when one of its programs needs it, and returns when the guard has
// ended. When a background program uses the terminal, the kernel stops its whole group, including the guard, with
// SIGTTIN or SIGTTOU. Until then dfs keeps the terminal, so that a pager in the same pipeline can use it.
func (g *processGroup) watchGuard() {
	defer close(g.watched)
	for {
		var status syscall.WaitStatus
		_, err := syscall.Wait4(g.id, &status, syscall.WUNTRACED, nil)
		if err == syscall.EINTR {
			continue
		}
		if err != nil || status.Exited() || status.Signaled() {
			return
		}
		switch status.StopSignal() {
		case syscall.SIGTTIN, syscall.SIGTTOU:
			if g.giveTerminal() != nil { // without the terminal, the group would only be stopped again
				signalGroup(g.id, syscall.SIGHUP)
			}
			signalGroup(g.id, syscall.SIGCONT)
		case syscall.SIGTSTP: // undo Ctrl-Z: the user's shell waits only for dfs, so it would leave the terminal stuck
			signalGroup(g.id, syscall.SIGCONT)
		}
	}
}

// giveTerminal makes the group the foreground of the terminal. If dfs itself runs in the background, the kernel
// stops dfs here until it is in the foreground.
func (g *processGroup) giveTerminal() (err error) {
	if g.terminal == nil {
		if g.terminal, err = os.Open("/dev/tty"); err != nil {
			return err
		}
	}
	return unix.IoctlSetPointerInt(int(g.terminal.Fd()), unix.TIOCSPGRP, g.id)
}

func (g *processGroup) takeTerminalBack() {
	if g.terminal == nil {
		return
	}
	defer g.terminal.Close()
	// dfs is in the background now, so SIGTTOU would stop it at the ioctl.
	signal.Ignore(syscall.SIGTTOU)
	_ = unix.IoctlSetPointerInt(int(g.terminal.Fd()), unix.TIOCSPGRP, syscall.Getpgrp()) // it may have hung up
}
