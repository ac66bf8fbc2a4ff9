//go:build linux

package mount

import (
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

// Before an unlock, the mount must have received all dirty mapped pages of the file. Before Linux 6.16 the kernel
// writes back a copy of a page, and marks the page clean at once. Dropping the pages does not wait for that WRITE,
// so an unlock can overtake it. The barrier closes the gap with the kernel's count of unanswered requests: when the
// mount is serving that many requests, no WRITE is still on its way. The count misses a page that the kernel keeps
// back while another thread closes, syncs or truncates the file.
//
// An fsync through the mount point would wait even for that page, but the mount cannot use one. A process that is
// killed during a call to its own mount cannot exit; rename and link hold the lock that fsync needs; and a deleted
// file or a detached mount has no path.

const (
	minorOfLinux616 = 44 // the minor version of the FUSE protocol in Linux 6.16

	// await works in rounds. In each it holds back all responses, so that busy programs send no further requests, and
	// polls the kernel's count. It then pauses to let the responses out. All rounds take about a second.
	barrierRounds = 40
	barrierPolls  = 20 // in one round
	barrierPoll   = 100 * time.Microsecond
	barrierPause  = 20 * time.Millisecond
)

// connection is the directory of a mount in fusectl.
type connection interface {
	ReadFile(name string) ([]byte, error)
	Close() error
}

// barrier waits for mapped pages that the kernel has sent. The zero value waits for nothing.
type barrier struct {
	connection connection
	log        hclog.Logger

	entered, left atomic.Int64 // requests begun and ended; a request that is not counted only prolongs the wait
	responses     sync.RWMutex // write-locked during a round, to hold back responses
}

// open opens the mount's directory in fusectl, which has the kernel's count. Call it before the first request.
func (b *barrier) open(m mounted, log hclog.Logger) {
	name := strings.TrimPrefix(m.device, "0:") // fusectl names a mount by its minor device number
	dir, err := os.OpenRoot("/sys/fs/fuse/connections/" + name)
	if err != nil {
		dir, err = openInFusectl(name)
	}
	if err != nil {
		log.Info("/sys/fs/fuse/connections is not mounted, so an unlock can miss a mapped page on this kernel", "error", err)
		return
	}
	b.connection, b.log = dir, log
}

// openInFusectl opens a directory in a private mount of fusectl, which is attached nowhere. It serves root in a
// container, where fusectl is not mounted.
func openInFusectl(name string) (*os.Root, error) {
	config, err := unix.Fsopen("fusectl", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return nil, err
	}
	defer unix.Close(config)
	if err := unix.FsconfigCreate(config); err != nil {
		return nil, err
	}
	root, err := unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_RDONLY)
	if err != nil {
		return nil, err
	}
	defer unix.Close(root)
	return os.OpenRoot(ownProcess + "/fd/" + strconv.Itoa(root) + "/" + name)
}

func (b *barrier) close() {
	if b.connection != nil {
		_ = b.connection.Close() // only read from
	}
}

// enter counts a request that is being served, until leave. No request may be counted twice at a time.
func (b *barrier) enter() { b.entered.Add(1) }
func (b *barrier) leave() { b.left.Add(1) }

// respond is leave that waits while responses are held.
func (b *barrier) respond() {
	b.responses.RLock()
	defer b.responses.RUnlock()
	b.leave()
}

// await returns when all pages that the kernel has sent are in the write buffer, or in an overdue backlog. It gives
// up after about a second, since the mount may have stopped reading requests. The caller must not hold the file's
// lock.
func (b *barrier) await(pages *backlog) {
	if b.connection == nil || b.isClear(pages) {
		return
	}
	for range barrierRounds {
		if b.clearsWhileHeld(pages) {
			return
		}
		time.Sleep(barrierPause)
	}
	b.log.Debug("the mount is too busy to know that it has all mapped pages")
}

// clearsWhileHeld is one round of await: it holds back responses, and polls isClear.
func (b *barrier) clearsWhileHeld(pages *backlog) bool {
	b.responses.Lock()
	defer b.responses.Unlock()
	for range barrierPolls {
		if b.isClear(pages) {
			return true
		}
		time.Sleep(barrierPoll)
	}
	return false
}

// isClear tells whether the mount has received every request that the kernel has sent, and no page is waiting in the
// backlog. It counts only the requests that were being served both before and after it read the kernel's count.
func (b *barrier) isClear(pages *backlog) bool {
	entered := b.entered.Load()
	unanswered, err := b.unanswered()
	if err != nil { // as when the mount has ended
		b.log.Debug("the kernel's count of requests cannot be read", "error", err)
		return true
	}
	serving := entered - b.left.Load()
	return serving >= unanswered && !pages.isWaiting()
}

// unanswered returns the kernel's count of unanswered requests. It opens the file of that count each time, since the
// file allows neither lseek nor pread.
func (b *barrier) unanswered() (int64, error) {
	text, err := b.connection.ReadFile("waiting")
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
}
