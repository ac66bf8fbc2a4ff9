//go:build linux

package openfile

import "time"

// State is that of a File. The package comment says what each means.
type State uint32

// A file that is Closed has no write buffer.
const (
	Closed State = iota
	Clean
	Dirty
	Held
	Lost
)

type event uint8

const (
	opened  event = iota
	changed       // the write buffer or its attributes have something to commit
	emptied       // they have nothing any more: it is stored, cut off or given up
	refused       // the cluster does not take the changes now
	failed        // it never will, or a lock is lost
	unused        // no handle and no lock is left
	events        // how many there are
)

// transitions has the next state, by state and event.
var transitions = [...][events]State{
	//      opened, changed, emptied, refused, failed, unused
	Closed: {Clean, Closed, Closed, Closed, Closed, Closed},
	Clean:  {Clean, Dirty, Clean, Clean, Lost, Closed},
	Dirty:  {Dirty, Dirty, Clean, Held, Lost, Dirty},
	Held:   {Held, Held, Clean, Held, Lost, Held},
	Lost:   {Lost, Lost, Lost, Lost, Lost, Closed},
}

// State returns the current state. The caller need not hold the lock.
func (f *File[F]) State() State { return State(f.state.Load()) }

// apply is the only way to change the state. The cause is that of refused or failed, else nil.
func (f *File[F]) apply(e event, cause error) {
	from := f.State()
	to := transitions[from][e]
	f.state.Store(uint32(to))
	switch {
	case to != Held && to != Lost: // only those two states have a cause
		f.cause = nil
	case cause != nil && from != Lost: // a lost file keeps its first cause
		f.cause = cause
	}
	switch {
	case from != Held && to == Held:
		f.m.Log.Warn("the cluster refuses the changes of a file; they are kept and sent again", "path", f.path(), "error", cause)
		f.heldSince = time.Now()
		f.m.heldFiles.Add(1)
		f.m.timesHeld.Add(1)
		f.retryLater(0)
	case from == Held && to != Held:
		f.m.heldFiles.Add(-1)
		f.namingRefused = false
		f.retryNow() // its unlocks can go, and it may be unused
	}
}

// Err returns why a file is Lost, or nil.
func (f *File[F]) Err() error {
	if f.State() != Lost {
		return nil
	}
	return f.cause
}

const (
	retryPause  = time.Second           // between two tries of the timer, at least
	retryShare  = 10                    // a pause is so many times as long as the try before it, up to a minute
	retrySpread = 20 * time.Millisecond // between the tries of all held files, on average
)

// retryLater schedules the next Retry. The pause grows with the duration of the last try (0 if unknown), and with the
// number of held files.
func (f *File[F]) retryLater(lastTry time.Duration) {
	forSize := min(retryShare*lastTry, time.Minute)
	forCount := retrySpread * time.Duration(f.m.heldFiles.Load())
	pause := max(retryPause, forSize, forCount)
	if left := f.unlockDelay(); left > 0 { // deferred unlocks must be sent when their wait ends
		pause = min(pause, left)
	}
	f.retryAt.Store(new(time.Now().Add(pause)))
}

// retryNow makes Retry due at once. It needs no lock.
func (f *File[F]) retryNow() { f.retryAt.Store(new(time.Now())) }

// RetryDue tells whether it is time for Retry: the timer has expired, or none is set and the file has lost its locks
// or was revoked from the session. It needs no lock.
func (f *File[F]) RetryDue() bool {
	if at := f.retryAt.Load(); at != nil {
		return !time.Now().Before(*at)
	}
	if f.State() == Lost {
		return false
	}
	return f.LocksLost() || f.m.Session.IsRevoked(f.inode())
}

// Retry does the work that cannot wait for a program's next call, which may never come: it commits a held file, sends
// the unlocks that have waited, and closes a file that is unused. What fails is recorded as a loss, or tried again.
func (f *File[F]) Retry() {
	f.retryAt.Store(nil)
	if f.State() == Closed {
		return
	}
	err := f.Rejoin(f.m.Life)
	f.giveUpIfDeleted()
	if f.State() == Held {
		err = f.Commit()
	}
	for holder := range f.holders {
		_ = f.sendUnlocks(holder) // it sets the timer again
	}
	if err := f.finishSave(); err != nil {
		f.m.Log.Warn("the end of a save was not announced", "path", f.path(), "error", err)
	}
	failedForNow := err != nil && f.State() != Lost
	needsRetry := f.State() == Held || failedForNow
	if needsRetry && f.retryAt.Load() == nil {
		f.retryLater(0)
	}
	f.closeIfUnused()
}
