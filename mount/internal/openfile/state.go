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
		f.m.held.Add(1)
		f.m.holds.Add(1)
		f.postpone(0)
	case from == Held && to != Held:
		f.m.held.Add(-1)
		f.hurry() // its unlocks can go, and it may be unused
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
	retryShare  = 10                    // the timer spends at most one part in so many on a large write buffer
	retrySpread = 20 * time.Millisecond // between the tries of all held files, on average
)

// postpone schedules the next Retry, after a try that lasted took. The pause grows with took, and with the number of
// held files.
func (f *File[F]) postpone(took time.Duration) {
	pause := max(retryPause, min(retryShare*took, time.Minute), retrySpread*time.Duration(f.m.held.Load()))
	if left := f.unlocksWait(); left > 0 {
		pause = min(pause, left)
	}
	f.retryAt.Store(new(time.Now().Add(pause)))
}

// hurry has the timer look at the file at once. It needs no lock.
func (f *File[F]) hurry() { f.retryAt.Store(new(time.Now())) }

// RetryDue tells whether it is time for Retry: the timer has expired, or none is set and the file has lost its locks
// or was revoked from the session. It needs no lock.
func (f *File[F]) RetryDue() bool {
	at := f.retryAt.Load()
	due := at != nil && !time.Now().Before(*at)
	return due || at == nil && f.State() != Lost && (f.LocksLost() || f.m.Session.IsRevoked(f.inode()))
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
	if f.retryAt.Load() == nil && (f.State() == Held || err != nil && f.State() != Lost) {
		f.postpone(0)
	}
	f.closeIfUnused()
}
