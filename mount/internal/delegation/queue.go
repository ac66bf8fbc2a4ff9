//go:build linux

package delegation

import (
	"context"
	"errors"
	"path"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

const (
	defaultQueueDelay = 25 * time.Millisecond    // an operation waits for twice that at most
	maxLostInodes     = 1 << 16                  // remembered in Delegator.lostInodes; then all are forgotten
	maxQueued         = 4 * inodes.MaxOperations // operations; then further changes wait
)

// ErrLost refuses the commit of a file whose creation was dropped.
var ErrLost = dfs.Errorf(dfs.Conflict, "the file was made under a delegation, and the cluster has not stored that")

// queue holds, in order, the operations of a write delegation that the cluster has not confirmed. The cluster always
// has a prefix of all queued operations, without those that were reported as lost. Operations are sent in batches, or
// with the commit of a file that they concern. Delegator.mu guards the queue.
type queue struct {
	operations          []inodes.Operation
	applied             uint64 // how many operations have left the queue, stored or lost
	nextInode, endInode uint64 // the unused range of the reserved inode numbers

	sending    int           // requests under way with operations
	timed      bool          // the timer of schedule is running
	urgent     chan struct{} // see kick
	progress   chan struct{} // closed and replaced when a request has ended
	rejections rejections    // temporary ones; its channel lasting is closed once they have gone on too long
}

func newQueue(firstInode uint64, inodes int) queue {
	return queue{
		nextInode: firstInode, endInode: firstInode + uint64(inodes),
		urgent: make(chan struct{}, 1), progress: make(chan struct{}), rejections: rejections{lasting: make(chan struct{})},
	}
}

// kick wakes the goroutine in send, so that it sends a batch now.
func (q *queue) kick() {
	select {
	case q.urgent <- struct{}{}:
	default:
	}
}

// end returns the count of operations that were ever queued.
func (q *queue) end() uint64 { return q.applied + uint64(len(q.operations)) }

// prefixFor returns the length of the shortest prefix of the queue that has all operations on an inode; 0 if none.
func (q *queue) prefixFor(inode uint64) int {
	for i, o := range slices.Backward(q.operations) {
		if o.At.Inode == inode {
			return i + 1
		}
	}
	return 0
}

// prefixBeforeCommit returns the length of the prefix of the queue that must be stored before the commit of an inode,
// and cannot be sent with it. The prefix includes every unlink that may free space under a quota, and every operation
// that depends on the version of the content which the commit replaces.
func (g *delegation) prefixBeforeCommit(inode uint64) int {
	for i, o := range slices.Backward(g.operations) {
		freesQuota := g.Quota && o.Kind == inodes.OperationUnlink
		needsOldVersion := o.At.Inode == inode && o.Version != 0
		if freesQuota || needsOldVersion {
			return i + 1
		}
	}
	return 0
}

// begin returns the next batch. The caller sends it, and must then call finish.
func (g *delegation) begin() inodes.Operations {
	g.sending++
	list := slices.Clone(g.operations[:min(len(g.operations), inodes.MaxOperations)])
	return inodes.Operations{Delegation: g.Token, After: g.applied, List: list, Replay: true}
}

// finish ends a batch, drops the operations that the cluster has confirmed, and wakes those who wait for progress.
// The argument is the cluster's count of the delegation's applied operations, or 0 if that is not known.
func (q *queue) finish(applied uint64) {
	if applied > q.applied && applied <= q.end() {
		q.operations = q.operations[applied-q.applied:]
		q.applied = applied
	}
	q.sending--
	close(q.progress)
	q.progress = make(chan struct{})
}

// schedule makes sure that queued operations are sent even if nobody waits for them: at once if they fill a batch,
// and otherwise by a timer, which restarts until the queue is empty. The caller holds mu.
func (d *Delegator) schedule(g *delegation) {
	if len(g.operations) >= inodes.MaxOperations {
		g.kick()
	}
	if g.timed || len(g.operations) == 0 || d.life.Err() != nil {
		return
	}
	g.timed = true
	due := g.end()
	time.AfterFunc(d.config.QueueDelay, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if g.applied < due { // some of what was queued when the timer began is still there
			g.kick()
		}
		g.timed = false
		d.schedule(g)
	})
}

// send sends a batch at each kick, for as long as the delegation is held. It outlasts an outage, and full NameNodes.
func (d *Delegator) send(g *delegation) {
	for {
		select {
		case <-g.urgent:
		case <-g.retired:
			return
		case <-d.life.Done():
			return
		}
		if pause := d.sendBatch(g); pause > 0 {
			_ = dfs.Sleep(d.life, pause)
		}
	}
}

// sendBatch sends one batch, and returns how long to wait before the next. After a permanent rejection it drops only
// the first operation.
func (d *Delegator) sendBatch(g *delegation) (pause time.Duration) {
	d.mu.Lock()
	batch := g.begin()
	d.mu.Unlock()
	var applied uint64
	var err error
	if len(batch.List) > 0 {
		applied, err = d.cluster.Apply(waiting.Persist(d.life, d.config.Outages), batch)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	defer g.finish(applied)
	switch {
	case err == nil: // finish drops what was stored
	case transient(err): // the cluster is unreachable or overloaded
		return renewalPause
	case temporary(err) || errors.Is(err, client.ErrInternal): // for example, it is full
		return d.recordRejection(g, err)
	case batch.After < g.applied: // the error is stale: a commit has stored the first operation meanwhile
	default: // permanent, but only the first operation is known to fail
		d.loseFirst(g, err)
	}
	return 0
}

// loseFirst gives up the first operation of the queue, and reports it. The caller holds mu.
func (d *Delegator) loseFirst(g *delegation, cause error) {
	d.retire(g)
	if len(d.lostInodes) > maxLostInodes {
		clear(d.lostInodes)
	}
	o := g.operations[0]
	name := o.At.Name
	if dir := g.dirs[o.At.Dir]; dir != nil {
		name = path.Join(dir.path, name)
	}
	d.config.Log.Error("a change that was queued under a delegation is lost", "change", o.Kind, "path", name, "error", cause)
	made := o.Kind == inodes.OperationCreate
	if made {
		d.lostInodes[o.At.Inode] = true
	}
	d.mount.Lost(o.At, made)
	g.operations = g.operations[1:]
	g.applied++
}

// await has batches sent until done returns true. It calls done with mu held. Its errors are those of waitFor.
func (d *Delegator) await(ctx context.Context, g *delegation, done func() bool) error {
	for {
		d.mu.Lock()
		progress, lasting := g.progress, g.rejections.lasting
		isDone := done()
		d.mu.Unlock()
		if isDone {
			return nil
		}
		g.kick()
		if err := d.waitFor(ctx, g, progress, lasting); err != nil {
			return err
		}
	}
}

// Flush waits until all that is queued now is stored, or reported as lost.
func (d *Delegator) Flush(ctx context.Context) error {
	return d.flushSome(ctx, func(g *delegation) int { return len(g.operations) })
}

// FlushInode is Flush, but only up to the last queued operation on an inode.
func (d *Delegator) FlushInode(ctx context.Context, inode uint64) error {
	return d.flushSome(ctx, func(g *delegation) int { return g.prefixFor(inode) })
}

// flushSome is Flush for a prefix of the queue. It calls length, with mu held, for the length of that prefix.
func (d *Delegator) flushSome(ctx context.Context, length func(*delegation) int) error {
	d.mu.Lock()
	g := d.writer()
	if g == nil {
		d.mu.Unlock()
		return nil
	}
	due := g.applied + uint64(length(g))
	d.mu.Unlock()
	return d.await(ctx, g, func() bool { return g.applied >= due })
}

// Commit commits a file by calling send; see writebuffer.Buffer.Around. It gives send the queued operations that must
// come first, so that the name, the content and the attributes of a new file are one commit.
func (d *Delegator) Commit(ctx context.Context, inode uint64, send func(inodes.Operations) (inodes.Committed, error)) error {
	if err := d.flushSome(ctx, func(g *delegation) int { return g.prefixBeforeCommit(inode) }); err != nil {
		return err
	}
	g, batch, err := d.batchForCommit(ctx, inode)
	if err != nil {
		return err
	}
	err = d.sendCommit(ctx, inode, g, batch, send)
	if g == nil || temporary(err) {
		return err
	}
	// The batch may have stopped at a conflict of another file, before it reached this file's operations. Store those
	// now, or have them reported as lost. If the commit may have failed for lack of them, send it again by itself.
	flushErr := d.FlushInode(ctx, inode)
	worthRetrying := errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrConflict)
	if flushErr != nil || !worthRetrying {
		return err // the result of the commit, which may be nil
	}
	if d.WasLost(inode) {
		return ErrLost
	}
	return d.sendCommit(ctx, inode, nil, inodes.Operations{}, send)
}

// sendCommit sends a commit together with a batch, and updates the cached subtrees from the response. The batch
// belongs to the delegation owner, which is nil if there is no batch.
func (d *Delegator) sendCommit(ctx context.Context, inode uint64, owner *delegation, batch inodes.Operations, send func(inodes.Operations) (inodes.Committed, error)) error {
	d.mu.Lock()
	d.changesInFlight++
	d.mu.Unlock()
	committed, err := send(batch)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.changesInFlight--
	if owner != nil {
		owner.finish(committed.Applied)
	}
	d.noteUnknownResult(ctx, err)
	if err != nil {
		return err
	}
	for _, g := range d.held {
		// The cache cannot be updated if the response does not describe the file, or lacks operations still queued.
		if committed.File.Inode == 0 || g.prefixFor(inode) > 0 {
			d.retire(g)
		} else {
			g.absorb(committed.File)
		}
	}
	return nil
}

// batchForCommit begins and returns the batch to send with the commit of an inode, and the delegation of that batch.
// It returns neither if all operations on the inode are stored. Otherwise it waits until no other batch is in flight
// and those operations fit into one batch.
func (d *Delegator) batchForCommit(ctx context.Context, inode uint64) (*delegation, inodes.Operations, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for {
		g := d.writer()
		switch {
		case d.lostInodes[inode]:
			return nil, inodes.Operations{}, ErrLost
		case g == nil || g.prefixFor(inode) == 0:
			return nil, inodes.Operations{}, nil
		case g.sending == 0 && g.prefixFor(inode) <= inodes.MaxOperations:
			return g, g.begin(), nil
		case g.sending == 0: // too many for one batch: send the earlier ones first
			g.kick()
		}
		progress, lasting := g.progress, g.rejections.lasting
		d.mu.Unlock()
		err := d.waitFor(ctx, g, progress, lasting)
		d.mu.Lock()
		if err != nil {
			return nil, inodes.Operations{}, err
		}
	}
}

// WasLost tells whether an inode was made under a delegation, and never stored.
func (d *Delegator) WasLost(inode uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lostInodes[inode]
}
