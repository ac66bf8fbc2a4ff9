package disk

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

const (
	// HangTimeout is how long a disk may take for a small task before it is no
	// longer written to.
	HangTimeout = 10 * time.Second

	// WriteTimeout is how long a disk may take for one step of writing a chunk. It is long because an fsync
	// also waits for the data of other writers.
	WriteTimeout = time.Minute

	// LoadTimeout is how long a disk may take at the start for one step, or for the
	// next file while a directory is being read: disks that were asleep need time.
	LoadTimeout = 30 * time.Second
)

// Task is disk I/O that runs in its own goroutine, so that a disk that hangs does not hold up the caller. The
// caller waits for a bounded time and then continues. The task is overdue then, and the disk is stalled until
// the task ends.
type Task struct {
	disk    *Disk
	what    string        // for the log and for errors
	reading bool          // while it is overdue, further reads fail at once
	moves   atomic.Int64  // calls of Moved
	done    chan struct{} // closed by End

	ended   bool  // guarded by disk.mu
	overdue bool  // likewise
	err     error // likewise
}

// NewTask returns a task that has not begun. The argument what names it in the log and in errors.
func (d *Disk) NewTask(what string) *Task {
	return &Task{disk: d, what: what, done: make(chan struct{})}
}

// NewReading is NewTask for a task that only reads.
func (d *Disk) NewReading(what string) *Task {
	t := d.NewTask(what)
	t.reading = true
	return t
}

// Moved records progress in a task of many steps, which makes Wait wait for another timeout.
func (t *Task) Moved() { t.moves.Add(1) }

// Signs returns how often the task has recorded progress with Moved.
func (t *Task) Signs() int64 { return t.moves.Load() }

// Begin runs do in the background. It returns false, and runs nothing, if the disk is being closed. If the task
// becomes overdue, late is called after do to clean up; it may be nil.
func (t *Task) Begin(do func(*Task) error, late func()) bool {
	if !t.disk.Enter() {
		return false
	}
	go func() { // Close waits for it, see Disk.Close
		defer t.disk.Exit()
		err := do(t)
		wasOverdue := t.End(err)
		if wasOverdue && late != nil {
			late()
		}
	}()
	return true
}

// End records the result of the task, wakes its waiters, and tells whether it was overdue.
func (t *Task) End(err error) (late bool) {
	d := t.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	t.ended, t.err = true, err
	if t.overdue {
		d.countOverdue(t, -1)
		d.Log.Warn("the disk responds again", "task", t.what)
	}
	close(t.done)
	return t.overdue
}

// GiveUp stops waiting. It returns the result of a task that has ended. Otherwise it marks the task as overdue
// and returns NoResponse.
func (t *Task) GiveUp() error {
	d := t.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if t.ended {
		return t.err
	}
	if !t.overdue { // several may wait for one task
		t.overdue = true
		d.countOverdue(t, 1)
		if d.overdue == 1 {
			d.Log.Error("the disk does not respond; no chunk is written to it until it does", "task", t.what)
		}
	}
	return &NoResponse{t.what}
}

// countOverdue adds change to the counts of overdue tasks. The caller holds mu.
func (d *Disk) countOverdue(t *Task, change int) {
	d.overdue += change
	if t.reading {
		d.overdueReads += change
	}
}

// Run begins a task and waits for it as long as it calls Moved within each timeout. It fails with NoResponse
// when the task makes no progress, with Unavailable when the disk is being closed, and otherwise like do. For
// late, see Begin.
func (t *Task) Run(timeout time.Duration, do func(*Task) error, late func()) error {
	if !t.Begin(do, late) {
		return ErrClosed()
	}
	return t.Wait(timeout)
}

// Wait waits for a task that has begun, as Run does.
func (t *Task) Wait(timeout time.Duration) error {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	movesBefore := int64(0)
	for {
		select {
		case <-t.done:
			return t.GiveUp() // the task has ended, so this only returns its result
		case <-timer.C:
		}
		moves := t.moves.Load()
		if moves == movesBefore { // no progress for a whole timeout
			return t.GiveUp()
		}
		movesBefore = moves
		timer.Reset(timeout)
	}
}

// Within is Run for a task that reports no progress and leaves nothing to clean up.
func (d *Disk) Within(timeout time.Duration, what string, do func() error) error {
	return d.NewTask(what).Run(timeout, func(*Task) error { return do() }, nil)
}

// OnEach runs do on all disks in parallel, and waits at most HangTimeout, so that a disk that hangs does not hold
// up the others. It skips disks that do not respond, so that repeated calls do not pile up tasks there. It returns
// the results of the tasks that began; they are not indexed by disk.
func OnEach(disks []*Disk, what string, do func(*Disk) error) []error {
	ctx, cancel := context.WithTimeout(context.Background(), HangTimeout)
	defer cancel()
	var begun []*Task
	for _, d := range disks {
		t := d.NewTask(what)
		work := func(*Task) error { return do(d) }
		if d.Responds() && t.Begin(work, nil) {
			begun = append(begun, t)
		}
	}
	results := make([]error, 0, len(begun))
	for _, t := range begun {
		select {
		case <-t.done:
		case <-ctx.Done():
		}
		results = append(results, t.GiveUp()) // the task's result, or NoResponse
	}
	return results
}

// Enter counts a running task, for which Close waits. It returns false if the disk is closed; otherwise the
// caller must call Exit.
func (d *Disk) Enter() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return false
	}
	d.busy++
	return true
}

// Exit ends what Enter began.
func (d *Disk) Exit() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.busy--
	d.finish()
}

// Close refuses new tasks. When the running ones have ended, it calls cleanUp, unlocks the directory, and closes
// the returned channel.
func (d *Disk) Close(cleanUp func() error) <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.closed {
		d.closed = true
		d.cleanUp = cleanUp
		d.finish()
	}
	return d.idle
}

// finish completes Close if no task is running. The caller holds mu.
func (d *Disk) finish() {
	if d.closed && d.busy == 0 {
		d.closeErr = d.cleanUp()
		if d.lock != nil {
			d.closeErr = errors.Join(d.closeErr, owner.UnlockAndClose(d.lock))
			d.lock = nil
		}
		close(d.idle)
	}
}

// CloseError returns the error of closing, once the channel of Close is closed.
func (d *Disk) CloseError() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closeErr
}

// Reads tells whether the disk has no overdue read.
func (d *Disk) Reads() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.overdueReads == 0
}

// Unresponsive returns an Unavailable error for a reader of a chunk while the disk has an overdue read, and
// else nil.
func (d *Disk) Unresponsive(id dfs.ChunkID) error {
	if !d.Reads() {
		return Unanswered(id)
	}
	return nil
}
