//go:build linux

package mount

import (
	"cmp"
	"errors"
	"sync"
	"syscall"

	"github.com/dfs-go/dfs-go/client"
)

// maxLosses bounds the inodes whose errors are kept. Each audience still hears of a loss beyond that.
const maxLosses = 1 << 16

// audience is a way to ask whether the mount has lost anything. None takes a report away from another.
type audience int

const (
	rootFsync   audience = iota // fsync of the mount point, which a program may only mean for its names
	syncCommand                 // the same, by sync(1)
	unmounter                   // Unmount
	audiences
)

// losses keeps write-back errors until they are reported, also after their files are closed. The zero value is empty.
type losses struct {
	mu      sync.Mutex
	byInode map[uint64]error
	pending [audiences]error // the first since each has asked
	queued  map[uint64]int   // how many queued operations were lost, by directory
	untold  error            // the first of a closed file since any has asked
}

func (l *losses) record(err error, closed bool, inodes ...uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err = neverStale(err)
	if l.byInode == nil {
		l.byInode = make(map[uint64]error)
	}
	for _, inode := range inodes {
		if len(l.byInode) < maxLosses {
			l.byInode[inode] = err
		}
	}
	for who := range audiences {
		l.pending[who] = cmp.Or(l.pending[who], err)
	}
	if closed {
		l.untold = cmp.Or(l.untold, err)
	}
}

// recordQueued notes that a queued operation was lost. That concerns its inode, and the directories above it.
func (l *losses) recordQueued(at client.Ref, above []uint64) {
	l.record(syscall.EIO, true, append(above, at.Inode, at.Dir)...)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queued == nil {
		l.queued = make(map[uint64]int)
	}
	if len(l.queued) < maxLosses || l.queued[at.Dir] > 0 {
		l.queued[at.Dir]++
	}
}

// queuedIn returns how many queued operations were ever lost in a directory.
func (l *losses) queuedIn(dir uint64) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.queued[dir]
}

func (l *losses) has(inode uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byInode[inode] != nil
}

// take returns the error of an inode, once.
func (l *losses) take(inode uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.byInode[inode]
	delete(l.byInode, inode)
	return err
}

// report returns the first error of any file since the audience has last asked.
func (l *losses) report(who audience) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.pending[who]
	l.pending[who] = nil
	l.untold = nil
	return err
}

// unreported returns an error that no program can have seen.
func (l *losses) unreported() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.untold
}

// takeLoss returns the unreported write-back error of a node, once.
func (fs *fileSystem) takeLoss(n *node) error { return fs.losses.take(inodeOf(fs.nodes.Info(n).Entry)) }

// fail drops the uncommitted changes of a file, and returns what the caller is told. The caller has the turn.
//
// No handle goes on from the last commit: a database would take that for the file that it has written. For the same
// reason the file cannot be opened again until its last handle is closed. The exception is a conflict, which says that
// the file or its locks now belong to somebody else. A new open then gets a new node.
func (fs *fileSystem) fail(f *file, cause error) error {
	err := aboutContent(cause)
	fenced := f.fence.Load() != 0 || f.late.Load() != nil
	neverStored := fs.cluster.WasLost(fs.nodes.Info(f.node).Inode)
	if fenced && errors.Is(cause, client.ErrConflict) || cause == errLocksLost || neverStored {
		err = syscall.EIO
	}
	if _, dirty, _ := fs.nodes.Ages(f.node); dirty > 0 || f.draft != nil && f.draft.Changed() {
		info := fs.nodes.Info(f.node)
		fs.log.Error("changes of a file were dropped", "path", info.Path, "error", cause)
		fs.losses.record(err, len(f.handles.all()) == 0 && !f.refusal.reported, info.Inode)
	}
	fs.disable(f, err)
	if client.CodeOf(cause) == client.ErrConflict || neverStored {
		fs.nodes.Lose(f.node)
	} else {
		fs.nodes.Rewritten(f.node)
	}
	return err
}

// disable has every later use of an open file fail. The caller has the turn.
func (fs *fileSystem) disable(f *file, why error) {
	f.failure = why
	f.refusal.end()
	for _, h := range f.handles.all() {
		fs.resetReader(h)
	}
	if f.draft != nil {
		f.draft.Close() // others may need its spool
	}
}
