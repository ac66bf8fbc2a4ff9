package fsm

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxInvalidations is how many a Machine remembers.
const maxInvalidations = 1 << 16

// Invalidation says that the log entry at Index has changed an inode.
type Invalidation struct {
	tree.Change
	Index uint64
}

// invalidations are the latest changes of inodes, for the caches of mounts. They are no part of the
// state: every NameNode derives the same from the log, and one that has installed a snapshot says
// that it does not know what came before.
type invalidations struct {
	forgotten uint64         // the latest log index of which some may be missing
	all       []Invalidation // by index; only appended to, so readers share it
	pending   []tree.Change  // of the entry that is being applied
	news      chan struct{}  // closed when there are more
}

// publish stores the pending changes under the index of their log entry, forgets the oldest ones beyond
// maxInvalidations, and wakes the waiters.
func (f *invalidations) publish(index uint64) {
	if len(f.pending) == 0 {
		return
	}
	for _, change := range slices.Compact(f.pending) {
		f.all = append(f.all, Invalidation{change, index})
	}
	if over := len(f.all) - maxInvalidations; over > 0 {
		f.forgotten = f.all[over-1].Index
		f.all = f.all[over:]
	}
	f.pending = f.pending[:0]
	if cap(f.pending) > maxInvalidations { // do not keep the large buffer of one large entry
		f.pending = nil
	}
	wakeWaiters(&f.news)
}

// wakeWaiters closes and clears a channel that waitChannel has made. The channel is nil while nobody waits.
func wakeWaiters(news *chan struct{}) {
	if *news != nil {
		close(*news)
		*news = nil
	}
}

// waitChannel returns a channel that the next wakeWaiters closes. The caller holds Machine.mu for writing.
func waitChannel(news *chan struct{}) <-chan struct{} {
	if *news == nil {
		*news = make(chan struct{})
	}
	return *news
}

// Invalidations returns the invalidations after the log index since, the index through which they are complete,
// and a channel that is closed when there are more. The slice must not be changed. Errors: dfs.TooLate.
func (m *Machine) Invalidations(since uint64) (all []Invalidation, through uint64, news <-chan struct{}, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := &m.invalidations
	if since < f.forgotten || since > m.state.applied {
		return nil, 0, nil, dfs.Errorf(dfs.TooLate, "the changes since log entry %d are not known; drop what is cached, and go on from now", since)
	}
	first, _ := slices.BinarySearchFunc(f.all, since+1, func(i Invalidation, index uint64) int { return cmp.Compare(i.Index, index) })
	return slices.Clip(f.all[first:]), m.state.applied, waitChannel(&f.news), nil
}

// Unlocks returns a channel that is closed when a lock of a file may have been released.
func (m *Machine) Unlocks() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return waitChannel(&m.unlocks)
}

// Concerns tells whether a change in the directory dir matters to somebody who has cached what lies below top. A
// change in a deleted directory always matters, because where it was is not known any more.
func (s *State) Concerns(top, dir uint64) bool {
	n, there := s.tree.DirectoryByID(dir)
	if !there {
		return true
	}
	for there && n.ID != top {
		n, there = s.tree.DirectoryByID(n.Parent)
	}
	return there
}
