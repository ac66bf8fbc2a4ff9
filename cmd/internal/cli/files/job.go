package files

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// job tracks the process groups of the command that 'dfs lock run' runs: the command's own group, and the groups
// that programs like timeout(1) have created since. Running the command in a new session would make them easy to
// find, but the command would lose the terminal.
type job struct {
	mark    string       // a random environment variable of the command; it identifies even orphaned descendants
	session string       // the session ID of dfs; "" if /proc is missing, or belongs to another PID namespace
	groups  map[int]bool // IDs of the process groups that were found, and have not ended
}

func newJob() job {
	j := job{mark: "_DFS_JOB_" + dfs.RandomHex() + "=1", groups: make(map[int]bool)}
	self, _ := os.Readlink("/proc/self")
	procIsUsable := self == strconv.Itoa(os.Getpid()) // otherwise only the group of the command is found
	if session, err := unix.Getsid(0); err == nil && procIsUsable {
		j.session = strconv.Itoa(session)
	}
	return j
}

// refresh updates j.groups from /proc. Besides commandGroup, a group belongs to the job if it is in the session of
// dfs, and one of its processes has j.mark in its environment or a parent in the job.
func (j job) refresh(commandGroup int) {
	j.groups[commandGroup] = true
	// In these maps, a process is named by its directory in /proc.
	parentOf, groupOf := make(map[string]string), make(map[string]int)
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, dir := range processes {
		stat, _ := os.ReadFile(dir + "/stat") // it may have ended
		// The fields after the "(name)" of the program are state, parent, process group and session.
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if len(fields) < 4 || fields[3] != j.session {
			continue
		}
		// Skip the groups that must never get a signal. To kill(2), 0 is the group of dfs, and -1 is all processes.
		group, _ := strconv.Atoi(fields[2])
		if group <= 1 || group == syscall.Getpgrp() {
			continue
		}
		parentOf[dir] = "/proc/" + fields[1]
		groupOf[dir] = group
		environment, _ := os.ReadFile(dir + "/environ") // unreadable if it is another user's
		if bytes.Contains(environment, []byte(j.mark)) {
			j.groups[group] = true
		}
	}
	// Add the groups of children, and of their children, until no new group turns up.
	for known := 0; known < len(j.groups); {
		known = len(j.groups)
		for process, parent := range parentOf {
			if j.groups[groupOf[parent]] {
				j.groups[groupOf[process]] = true
			}
		}
	}
	for group := range j.groups {
		if syscall.Kill(-group, 0) != nil { // signal 0 only tests whether the group exists
			delete(j.groups, group)
		}
	}
}

func (j job) signal(commandGroup int, s syscall.Signal) {
	j.refresh(commandGroup)
	for group := range j.groups {
		signalGroup(group, s)
	}
}

// await waits until all programs of the job have ended, and returns false if the timeout passes first. It reaps
// children, so call it only after the command's own Wait has returned.
func (j job) await(commandGroup int, timeout time.Duration) bool {
	for deadline := time.Now().Add(timeout); ; time.Sleep(20 * time.Millisecond) {
		for group := range j.groups {
			_, _ = syscall.Wait4(-group, nil, syscall.WNOHANG, nil) // as process 1 of a container, dfs inherits orphans
		}
		j.refresh(commandGroup)
		if len(j.groups) == 0 {
			return true
		}
		if time.Now().After(deadline) {
			return false
		}
	}
}
