//go:build linux

package mount

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// The cluster can refuse a commit for a reason that ends: a full quota, full DataNodes or NameNodes, a login that has
// ended, a grant that was revoked. A program cannot learn which of its earlier writes that concerns, and a database
// that finds some of them missing is damaged. So the file keeps its draft, as in an outage:
//
//   - Reads see the draft. Pages that the kernel writes back from a mapping go into it.
//   - write, fsync, close and rename try the commit again, and fail with its error. So only the pages of a
//     mapped file grow the draft, up to the size of the spool.
//   - The cluster keeps the locks that programs release, or another machine could change the file under the draft.
//   - A timer tries the commit and those unlocks again.
//
// A truncation shrinks the draft. It ends with a commit, with the last name of the file, or with its last handle.
// Only the last of these is a loss.

const (
	retryPause = time.Second // between two tries of the timer, at least
	retryShare = 10          // the timer spends at most one part in so many on a large draft
)

// refusal is what a file knows of the one that it is waiting out. The zero value is none. The turn of the file
// guards all but state.
type refusal struct {
	cause    error // of the last try to commit; nil if that was not refused
	reported bool  // a close has returned it
	lingers  bool  // the file has stayed open after its last handle, until the cluster takes its unlocks

	retryAt atomic.Pointer[time.Time] // nil unless a commit or an unlock is to be tried again
}

// keeps tells whether a file has changes that the cluster has refused. The caller has the turn.
func (f *file) keeps() bool { return f.refusal.cause != nil }

// note records the refusal of a try that took some time.
func (r *refusal) note(cause error, took time.Duration, log hclog.Logger, path string) {
	if r.cause == nil {
		log.Warn("the cluster refuses the changes of a file; they are kept and sent again while it is open", "path", path, "error", cause)
	}
	r.cause = cause
	r.postpone(took)
}

// postpone sets the timer after a try that took some time.
func (r *refusal) postpone(took time.Duration) {
	r.retryAt.Store(new(time.Now().Add(max(retryPause, min(retryShare*took, time.Minute)))))
}

// hurry has the timer look at the file at once, if it is set.
func (r *refusal) hurry() {
	if r.retryAt.Load() != nil {
		r.retryAt.Store(new(time.Now()))
	}
}

// end follows a commit or a loss of the changes. The timer still has to send the unlocks.
func (r *refusal) end() {
	if r.cause != nil {
		r.hurry()
	}
	r.cause, r.reported = nil, false
}

// state tells whether the timer is set, and whether it is due.
func (r *refusal) state() (waiting, due bool) {
	at := r.retryAt.Load()
	return at != nil, at != nil && !time.Now().Before(*at)
}

// retryRefused is the try of the timer. The caller has the turn.
func (fs *fileSystem) retryRefused(f *file) (err error) {
	f.refusal.retryAt.Store(nil)
	if f.keeps() {
		if err = fs.commit(f); f.keeps() {
			f.refusal.retryAt.CompareAndSwap(nil, new(time.Now().Add(retryPause)))
			return err
		}
	}
	for holder := range f.holders {
		err = cmp.Or(err, fs.sendDeferred(f, holder))
	}
	if f.draft == nil {
		return err
	}
	err = cmp.Or(err, fs.finishSave(f))
	if waiting, _ := f.refusal.state(); f.refusal.lingers && !waiting {
		f.refusal.lingers = false
		fs.exit(f)
	}
	return err
}
