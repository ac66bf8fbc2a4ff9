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

	// WriteTimeout is how long it may take for a step of writing a chunk: an
	// fsync waits for what others write, too.
	WriteTimeout = time.Minute

	// LoadTimeout is how long it may take at the start for one step, or for the
	// next file while a directory is being read: disks that were asleep need time.
	LoadTimeout = 30 * time.Second
)

// Task is something done on one disk that must not hold up others when the
// disk hangs. Whoever began it waits for a while, and goes on without it: the
// disk is stalled until the task has come to an end after all.
type Task struct {
	disk    *Disk
	what    string
	reading bool          // when it hangs, nobody should wait for another
	moves   atomic.Int64  // signs of life
	done    chan struct{} // closed by end

	ended   bool  // guarded by disk.mu
	overdue bool  // likewise
	err     error // likewise
}

// NewTask is a task that has not begun.
func (d *Disk) NewTask(what string) *Task {
	return &Task{disk: d, what: what, done: make(chan struct{})}
}

// NewReading is newTask for one that only reads.
func (d *Disk) NewReading(what string) *Task {
	t := d.NewTask(what)
	t.reading = true
	return t
}

// Moved tells that the disk has answered, in a task of many steps.
func (t *Task) Moved() { t.moves.Add(1) }

// Signs counts the signs of life.
func (t *Task) Signs() int64 { return t.moves.Load() }

// Begin lets do run in the background, unless the disk is being closed. Late,
// if not nil, follows when nobody waits any more.
func (t *Task) Begin(do func(*Task) error, late func()) bool {
	if !t.disk.Enter() {
		return false
	}
	go func() { // Close waits for it, see Disk.close
		defer t.disk.Exit()
		if t.End(do(t)) && late != nil {
			late()
		}
	}()
	return true
}

// End tells whether the task was overdue.
func (t *Task) End(err error) (late bool) {
	d := t.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	t.ended, t.err = true, err
	if t.overdue {
		d.count(t, -1)
		d.Log.Warn("the disk responds again", "task", t.what)
	}
	close(t.done)
	return t.overdue
}

// GiveUp returns what has come of a task, and counts one that has not ended as
// overdue.
func (t *Task) GiveUp() error {
	d := t.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if t.ended {
		return t.err
	}
	if !t.overdue { // several may wait for one task
		t.overdue = true
		d.count(t, 1)
		if d.overdue == 1 {
			d.Log.Error("the disk does not respond; no chunk is written to it until it does", "task", t.what)
		}
	}
	return &NoResponse{t.what}
}

// count is called under the lock.
func (d *Disk) count(t *Task, change int) {
	d.overdue += change
	if t.reading {
		d.unread += change
	}
}

// Run does a task and waits for it as long as it shows a sign of life within
// patience. It fails with noResponse when it does not, and with Unavailable when
// the disk is being closed; otherwise like the task.
func (t *Task) Run(timeout time.Duration, do func(*Task) error, late func()) error {
	if !t.Begin(do, late) {
		return ErrClosed()
	}
	return t.Wait(timeout)
}

// Wait waits for a task that has begun, as run does.
func (t *Task) Wait(timeout time.Duration) error {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for before := int64(0); ; {
		select {
		case <-t.done:
			return t.GiveUp()
		case <-timer.C:
		}
		moves := t.moves.Load()
		if moves == before {
			return t.GiveUp()
		}
		before = moves
		timer.Reset(timeout)
	}
}

// Within is run for a task that shows no signs of life and leaves nothing to
// clean up.
func (d *Disk) Within(timeout time.Duration, what string, do func() error) error {
	return d.NewTask(what).Run(timeout, func(*Task) error { return do() }, nil)
}

// OnEach does a task on each disk that answers, on all at the same time, and
// waits for them, but not for longer than hangTimeout. So the others go on
// whatever becomes of one disk, and a disk that hangs has one task of each kind
// at most. It returns what came of each that was begun.
func OnEach(disks []*Disk, what string, do func(*Disk) error) []error {
	ctx, cancel := context.WithTimeout(context.Background(), HangTimeout)
	defer cancel()
	var begun []*Task
	for _, d := range disks {
		t := d.NewTask(what)
		if d.Responds() && t.Begin(func(*Task) error { return do(d) }, nil) {
			begun = append(begun, t)
		}
	}
	results := make([]error, 0, len(begun))
	for _, t := range begun {
		select {
		case <-t.done:
		case <-ctx.Done():
		}
		results = append(results, t.GiveUp())
	}
	return results
}

// Enter tells whether a task may begin. Whoever got in must exit.
func (d *Disk) Enter() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return false
	}
	d.busy++
	return true
}

// Exit lets go what Enter took.
func (d *Disk) Exit() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.busy--
	d.finish()
}

// Close lets no task begin any more. When all have ended it does last, gives the
// directory free for other processes, and closes the channel.
func (d *Disk) Close(last func() error) <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.closed {
		d.closed, d.last = true, last
		d.finish()
	}
	return d.idle
}

// finish is called under the lock.
func (d *Disk) finish() {
	if d.closed && d.busy == 0 {
		d.unlocked = d.last()
		if d.lock != nil {
			d.unlocked = errors.Join(d.unlocked, owner.UnlockAndClose(d.lock))
			d.lock = nil
		}
		close(d.idle)
	}
}

// CloseError tells what came of that, when the channel of close is closed.
func (d *Disk) CloseError() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unlocked
}

// Reads tells whether nobody waits in vain for the disk to be read.
func (d *Disk) Reads() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unread == 0
}

// Unresponsive tells what to say to those who want to read: nil, or Unavailable while
// another waits for the disk in vain.
func (d *Disk) Unresponsive(id dfs.ChunkID) error {
	if !d.Reads() {
		return Unanswered(id)
	}
	return nil
}
