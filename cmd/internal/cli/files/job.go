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

// job finds the process groups of the command that 'dfs lock run' runs: its own group, and those that programs
// like timeout have created since. A new session would contain them all, but would take the terminal from the
// command.
type job struct {
	mark    string       // a random environment variable of the command; it identifies even orphaned descendants
	session string       // the session ID of dfs; "" if /proc is missing, or belongs to another PID namespace
	groups  map[int]bool // IDs of the process groups that were found, and have not ended
}

func newJob() job {
	j := job{mark: "_DFS_JOB_" + dfs.RandomHex() + "=1", groups: make(map[int]bool)}
	self, _ := os.Readlink("/proc/self") // without it, only the group of the command is found
	if session, err := unix.Getsid(0); err == nil && self == strconv.Itoa(os.Getpid()) {
		j.session = strconv.Itoa(session)
	}
	return j
}

// find updates j.groups from /proc. first is the group of the command itself. Another group belongs to the job
// if it is in the session of dfs, and one of its processes has j.mark in its environment or a parent in the job.
func (j job) find(first int) {
	j.groups[first] = true
	parentOf, groupOf := make(map[string]string), make(map[string]int)
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, dir := range processes {
		stat, _ := os.ReadFile(dir + "/stat") // it may have ended
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		// The fields after the name of the program are state, parent, process group and session.
		if len(fields) < 4 || fields[3] != j.session {
			continue
		}
		// Never the group of dfs itself, nor 0 or 1: to kill(2), -1 means all processes.
		if group, _ := strconv.Atoi(fields[2]); group > 1 && group != syscall.Getpgrp() {
			parentOf[dir], groupOf[dir] = "/proc/"+fields[1], group
			if environment, _ := os.ReadFile(dir + "/environ"); bytes.Contains(environment, []byte(j.mark)) { // unreadable if it is another user's
				j.groups[group] = true
			}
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

func (j job) signal(first int, s syscall.Signal) {
	j.find(first)
	for group := range j.groups {
		signalGroup(group, s)
	}
}

// await tells whether all programs have ended within a timeout. The command must have been waited for.
func (j job) await(first int, timeout time.Duration) bool {
	for deadline := time.Now().Add(timeout); ; time.Sleep(20 * time.Millisecond) {
		for group := range j.groups {
			_, _ = syscall.Wait4(-group, nil, syscall.WNOHANG, nil) // as process 1 of a container, dfs inherits orphans
		}
		if j.find(first); len(j.groups) == 0 {
			return true
		}
		if time.Now().After(deadline) {
			return false
		}
	}
}
