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
	// guardScript is run by the guard: a shell that leads the process group, and cleans up if dfs dies. It
	// prints a line when it is ready, and waits for its input to end, as that does if dfs is killed. Then it
	// kills each group of the session $1 in which a process has the variable $2 (job.mark), and last its own
	// group. Within the loop, "set" makes $3 the group and $4 the session of the process, from /proc/PID/stat.
	guardScript = `trap '' HUP INT QUIT TERM; echo; read line; session=$1 mark=$2
for p in /proc/[0-9]*; do
	read -r stat <$p/stat && set -- ${stat##*) } && [ "$4" = "$session" ] && [ "$3" -gt 1 ] && [ "$3" != $$ ] &&
		grep -qs "$mark" $p/environ && kill -s KILL -- "-$3"
done; kill -s KILL 0`

	flushTime = time.Second // for programs that end by themselves after the command, like the tee of its output
	// maxStopTime bounds the wait for programs that outlive the command. One that nobody reaps seems never to end.
	maxStopTime = 10 * time.Second
)

// processGroup holds a command and all programs that it starts, so that they can be ended together.
type processGroup struct {
	job      job           // also finds the groups that the command's programs create
	id       int           // of the group, which is the guard's PID; 0 without a guard
	lifeline *os.File      // the input of the guard; nil on a system without a shell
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
	// The grace period covers both waits. If the command ended by itself, its programs get up to half of it to end
	// too, and the other half after SIGTERM. After a cancellation they have had SIGTERM, and get the rest.
	if canceled.IsZero() {
		if g.job.await(id, min(flushTime, grace/2)) {
			return err
		}
		g.job.signal(id, syscall.SIGTERM)
		grace /= 2
	} else {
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
	guard.Stdin, guard.SysProcAttr = input, &syscall.SysProcAttr{Setpgid: true}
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
	g.id, g.lifeline, g.watched = guard.Process.Pid, lifeline, make(chan struct{})
	go g.watchGuard()
	return guard.Process.Release()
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

// watchGuard hands the terminal over when a program of the group uses it, for which the kernel stops the whole
// group. Until then the terminal stays with dfs, and with a pager behind it.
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
			if g.giveTerminal() != nil {
				signalGroup(g.id, syscall.SIGHUP)
			}
			signalGroup(g.id, syscall.SIGCONT)
		case syscall.SIGTSTP: // the user's shell would not notice, and never take the terminal back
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
	signal.Ignore(syscall.SIGTTOU)                                                       // dfs is in the background now, and would be stopped
	_ = unix.IoctlSetPointerInt(int(g.terminal.Fd()), unix.TIOCSPGRP, syscall.Getpgrp()) // it may have hung up
}
