//go:build linux

package mounts

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/singleflight"
	"golang.org/x/sys/unix"
)

const (
	timeout = 5 * time.Second
	// aliveAttribute is an extended attribute that no file has. The mount's process answers a request for it without
	// asking the cluster, so the answer shows the state of the process alone.
	aliveAttribute = "security.alive"
)

var (
	// ErrDead says that the process of a mount has ended.
	ErrDead = errors.New("the mount has died")
	// ErrFenced says that a mount will never work again.
	ErrFenced = errors.New("the exclusive mount has lost its lease, or the namespace was restored")
	// ErrUnresponsive says that a mount has not responded in time.
	ErrUnresponsive = fmt.Errorf("the mount has not responded for %s", timeout)
)

// probes are the system calls under way. A system call cannot be cancelled, so concurrent callers share one: a mount
// that hangs costs one thread, however often it is probed.
var probes singleflight.Group

// probe runs a system call on a mount, and waits up to timeout for it. Calls of the same kind on the same mount share
// one result.
func probe(kind string, m Mount, call func() (any, error)) (any, error) {
	results := probes.DoChan(fmt.Sprint(kind, " ", m.Device, " ", m.Path), func() (any, error) {
		for {
			value, err := call()
			if errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.ECONNABORTED) {
				return nil, ErrDead
			}
			if !errors.Is(err, unix.EINTR) {
				return value, err
			}
		}
	})
	select {
	case result := <-results:
		return result.Val, result.Err
	case <-time.After(timeout):
		return nil, ErrUnresponsive
	}
}

// Check returns nil if the mount works or only waits for the cluster, and otherwise ErrDead, ErrFenced or
// ErrUnresponsive.
func (m Mount) Check() error {
	_, err := probe("check", m, func() (any, error) { return unix.Lgetxattr(m.Path, aliveAttribute, nil) })
	if errors.Is(err, unix.EIO) {
		return ErrFenced
	}
	if errors.Is(err, ErrDead) || errors.Is(err, ErrUnresponsive) {
		return err
	}
	return nil // the response is that there is no such attribute
}

// Statfs is statfs(2) for the mount. It fails with ErrDead, or after five seconds with ErrUnresponsive.
func (m Mount) Statfs() (unix.Statfs_t, error) {
	value, err := probe("statfs", m, func() (any, error) {
		var stats unix.Statfs_t
		err := unix.Statfs(m.Path, &stats)
		return stats, err
	})
	stats, _ := value.(unix.Statfs_t) // there are none after an error
	return stats, err
}
