//go:build linux

package mount

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// sessionFiles prove to a later mount on this machine whether the process of a session has died. That process keeps
// an flock on a file in the spool directory. The file names the boot of the kernel and its own inode, so a copy of
// it, as in a cloned machine or container, proves nothing.
type sessionFiles struct{ dir string }

func sessionFilesOf(config Config) sessionFiles {
	// A read-only mount may have its spool inside itself, and would wait for itself if it created a file there. So it
	// gets a path that is no directory, under which no file can be created.
	if config.spoolsInside() {
		return sessionFiles{os.DevNull}
	}
	return sessionFiles{config.SpoolDir}
}

// liveness is what this machine knows of the process of a session.
type liveness uint8

const (
	unrecorded liveness = iota // there is no file
	running                    // its process holds the flock
	died                       // the file is genuine, and nobody holds the flock
	unproven                   // the file is from another boot or is a copy, so the process may run elsewhere
)

const maxSessionFile = 256 // bytes

func (s sessionFiles) prefix(label string) string {
	return fmt.Sprintf("dfs-session-%d-%08x-", os.Geteuid(), crc32.ChecksumIEEE([]byte(label)))
}

func (s sessionFiles) path(label string, token uint64) string {
	return filepath.Join(s.dir, fmt.Sprint(s.prefix(label), token))
}

// create returns the file of a new session. It is locked until it is closed.
func (s sessionFiles) create(label string, token uint64) (*os.File, error) {
	f, err := os.CreateTemp(s.dir, "dfs-new-session-")
	if err != nil {
		return nil, err
	}
	identity, err := identityOf(f)
	if err == nil {
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	}
	if err == nil {
		_, err = f.WriteString(identity)
	}
	if err == nil { // only now, so that nobody finds it unlocked
		err = os.Rename(f.Name(), s.path(label, token))
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	return f, nil
}

// identityOf returns the text that a genuine session file holds: the boot ID, and the file's device and inode. It
// fails for a file that another user could have written.
func identityOf(f *os.File) (string, error) {
	var status syscall.Stat_t
	if err := syscall.Fstat(int(f.Fd()), &status); err != nil {
		return "", err
	}
	if status.Mode&syscall.S_IFMT != syscall.S_IFREG || int(status.Uid) != os.Geteuid() {
		return "", fmt.Errorf("%s is no regular file of this user", f.Name())
	}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return fmt.Sprintf("boot %s device %d inode %d\n", strings.TrimSpace(string(boot)), status.Dev, status.Ino), err
}

func (s sessionFiles) livenessOf(label string, token uint64) liveness {
	return livenessAt(s.path(label, token))
}

func livenessAt(name string) liveness {
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return unrecorded
	}
	defer f.Close() // only read from
	identity, err := identityOf(f)
	if err != nil {
		return unproven
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB)
	if err == syscall.EWOULDBLOCK {
		return running
	}
	if err != nil {
		return unproven
	}
	content, err := io.ReadAll(io.LimitReader(f, maxSessionFile))
	if err != nil || string(content) != identity {
		return unproven
	}
	return died
}

// removeStale deletes the files of a label that no process holds.
func (s sessionFiles) removeStale(label string) {
	entries, _ := os.ReadDir(s.dir) // a file that stays does no harm
	for _, entry := range entries {
		name := filepath.Join(s.dir, entry.Name())
		if strings.HasPrefix(entry.Name(), s.prefix(label)) && livenessAt(name) != running {
			_ = os.Remove(name) // likewise
		}
	}
}
