//go:build linux

package mount

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
)

// retryTime is how long the next request of a system call is waited for.
const retryTime = 5 * time.Second

// retry is a system call that was refused with ESTALE. The kernel then looks its whole path up and tries again, but
// only once. So those lookups ask the cluster, and the last one of an open also opens the file: otherwise a file
// that is replaced often could not be opened.
type retry struct {
	name string  // the last name of the call's path
	dirs []*node // the directory that the call has used, and the nodes that were looked up since

	// absent is set when the lookup of the last name has found nothing. The call goes on only if the thread's next
	// request is for this same name.
	absent name

	opens  bool         // the call is an open
	pins   bool         // the open is for writing, so its file must be pinned
	node   *node        // the node that the second try is expected to open
	opened *client.File // the file that the lookup has opened; nil until then
	since  time.Time    // for expire
}

// drop closes the file that the retry holds. It may be called on nil.
func (r *retry) drop() {
	if r != nil {
		closeFile(r.opened)
	}
}

// repeats tells whether a call that uses a name is the second try. It may be called on nil.
func (r *retry) repeats(at name) bool {
	return r != nil && r.name == at.Name && slices.Contains(r.dirs, at.Dir)
}

// endedBefore tells whether a lookup of a name shows that the call has ended; see absent. It may be called on nil.
func (r *retry) endedBefore(lookup name) bool {
	if r == nil || r.absent.Dir == nil {
		return false
	}
	return lookup != r.absent
}

// trail is what the lookups of a thread have found since its last open or change.
type trail struct {
	at      name  // the name of the last lookup that has found something other than a directory
	node    *node // what that lookup has found
	refused bool  // a lookup has said ESTALE, so the call has no try left
	since   time.Time
}

// retries holds the retry and the trail of each thread; paths.go explains the two tries. The kernel reports all
// threads outside this PID namespace as thread 0, so neither is kept for thread 0. The zero value is empty.
type retries struct {
	mu             sync.Mutex
	byThread       map[uint32]*retry
	trails         map[uint32]trail
	thread0Refused time.Time // when a call of thread 0 was last refused
}

// take removes and returns the retry of a thread. It returns nil unless the thread is between two tries.
func (s *retries) take(thread uint32) *retry {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.byThread[thread]
	delete(s.byThread, thread)
	return r
}

// put notes that a thread is between two tries. It takes ownership of r.
func (s *retries) put(thread uint32, r *retry) {
	s.mu.Lock()
	dropped := r // thread 0 keeps no retry; for others, the earlier one is dropped
	if r.since.IsZero() {
		r.since = time.Now()
	}
	if thread == 0 {
		s.thread0Refused = r.since
	} else {
		if s.byThread == nil {
			s.byThread = make(map[uint32]*retry)
		}
		dropped = s.byThread[thread]
		s.byThread[thread] = r
	}
	s.mu.Unlock()
	dropped.drop()
}

// mayRepeat tells whether a call of a thread may be a second try that cannot be recognized.
func (s *retries) mayRepeat(thread uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return thread == 0 && time.Since(s.thread0Refused) < retryTime
}

// found notes that a lookup has found something other than a directory.
func (s *retries) found(thread uint32, at name, n *node) {
	if thread == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.trails == nil {
		s.trails = make(map[uint32]trail)
	}
	t := s.trails[thread]
	t.at = at
	t.node = n
	if !t.refused { // later lookups must not keep a refusal from expiring
		t.since = time.Now()
	}
	s.trails[thread] = t
}

// setRefused notes whether a lookup has failed with ESTALE. If that changes, the thread's trail begins anew.
func (s *retries) setRefused(thread uint32, refused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.trails[thread]
	if thread == 0 || t.refused == refused {
		return
	}
	if s.trails == nil {
		s.trails = make(map[uint32]trail)
	}
	s.trails[thread] = trail{refused: refused, since: time.Now()}
}

// trailOf returns the zero trail for a thread that has none.
func (s *retries) trailOf(thread uint32) trail {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.trails[thread]
}

// takeTrail returns the trail of a thread, and forgets it.
func (s *retries) takeTrail(thread uint32) trail {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken := s.trails[thread]
	delete(s.trails, thread)
	return taken
}

// expire forgets all that is older than age.
func (s *retries) expire(age time.Duration) {
	var old []*retry
	s.mu.Lock()
	maps.DeleteFunc(s.trails, func(_ uint32, t trail) bool { return time.Since(t.since) >= age })
	maps.DeleteFunc(s.byThread, func(_ uint32, r *retry) bool {
		over := time.Since(r.since) >= age
		if over {
			old = append(old, r)
		}
		return over
	})
	s.mu.Unlock()
	for _, r := range old {
		r.drop()
	}
}
