//go:build linux

package openfile

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/clientcore/writebuffer"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/delegation"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// File is the state of one node while it is open: its write buffer, handles and locks. See doc.go for the states. The
// file's lock (lock.go) guards all fields from writeBuffer on.
type File[F any] struct {
	Node *inodes.Node[F]

	m       *Mount[F]
	lock    chan struct{}                        // holds a token while the file is locked
	state   atomic.Uint32                        // it changes only under the lock, as do the next two
	fence   atomic.Uint64                        // the session of its locks; 0 without any
	pending atomic.Int64                         // quota bytes that its next commit will take; see charge
	retryAt atomic.Pointer[time.Time]            // nil unless the timer is set
	late    atomic.Pointer[delegation.LateClose] // the background commit of CloseLater; may be nil
	handles handleSet

	writeBuffer *writebuffer.Buffer // nil while it is Closed
	cause       error               // why it is Held or Lost
	whileOpen
}

// whileOpen holds the fields of a File that are reset when it is closed. "Late" changes are those of rule 4 in
// doc.go.
type whileOpen struct {
	// Shown is a size that programs are known to see at least. It shrinks with the write buffer; the caller raises it.
	Shown int64

	users     int          // between Enter and Leave
	commits   uint64       // that have stored changes
	described inodes.Inode // by the response to the last commit; may be zero
	heldSince time.Time    // when it last became Held
	saved     string       // the local file with its lost bytes; "" for none

	made       bool // the current open created it, and nothing was committed since
	removed    bool // this mount has deleted it, or knew it to be deleted before its changes were late
	unfinished bool // it was made or changed since finishSave last told the cluster that it is whole
	appends    bool // its changes are appends
	mapped     bool // one of them was written through a mapping
	everEdited bool // it was written other than by appends
	everMapped bool // it was written through a mapping

	term      Term      // the session that its commits name; see session.go
	revoked   bool      // the cluster has revoked it from the session, and waits for Rejoin
	guardedAt time.Time // what was written before is late
	foreignAt time.Time // when the write buffer has last met the commit of another writer
	deletedAt time.Time // when it has heard that another has deleted it
	first     uint64    // the version that it was opened with

	holders          map[Holder]*holderLocks // that may have locks
	lockedIn         uint64                  // its directory when the first of those came
	lossesBeforeLock int                     // Losses.queuedIn of that directory then
}

// NewFile returns a File that is Closed.
func (m *Mount[F]) NewFile(n *inodes.Node[F]) *File[F] {
	return &File[F]{Node: n, m: m, lock: make(chan struct{}, 1)}
}

func (f *File[F]) path() string  { return f.m.Nodes.Info(f.Node).Path }
func (f *File[F]) inode() uint64 { return f.m.Nodes.Info(f.Node).Inode }

// Size returns the size of the write buffer; 0 for a file that is Closed.
func (f *File[F]) Size() int64 {
	if f.State() == Closed {
		return 0
	}
	return f.writeBuffer.Size()
}

// Enter opens the file if necessary, and keeps it open until Leave, or until the Release of a new handle. It takes
// ownership of stored, the file as just opened in the cluster, which may be nil. It returns ESTALE for a lost node,
// which only existing handles may use.
func (f *File[F]) Enter(ctx context.Context, stored *client.File) error {
	nodes := f.m.Nodes
	if stored != nil {
		nodes.Opened(f.Node, stored.Entry())
	}
	var err error
	if f.State() != Closed {
		err = f.Ready()
	}
	if f.State() == Lost {
		f.closeIfUnused()
	}
	if !nodes.LocationOf(f.Node).Attached {
		err = syscall.ESTALE
	} else if f.State() == Closed {
		return f.begin(ctx, stored)
	}
	closeFile(stored)
	if err == nil {
		f.users++
	}
	return err
}

func (f *File[F]) begin(ctx context.Context, stored *client.File) (err error) {
	entry := f.m.Nodes.BeginEdits(f.Node)
	// The write buffer must begin with the version that the node describes.
	if stored != nil && stored.Entry().Version != entry.Version {
		closeFile(stored)
		stored = nil
	} else if stored != nil {
		entry = stored.Entry() // its replication may be newer
	}
	if err = f.m.Session.Use(ctx, entry.Inode); err == nil {
		if f.writeBuffer, err = f.newWriteBuffer(entry, stored); err != nil {
			f.m.Session.Done(entry.Inode)
		}
	}
	if err != nil {
		closeFile(stored)
		f.m.Nodes.EndEdits(f.Node)
		return err
	}
	f.whileOpen = whileOpen{users: 1, Shown: entry.Size, first: entry.Version, removed: f.m.Nodes.Info(f.Node).Deleted, term: f.m.Session.Term()}
	f.writeBuffer.Fence(f.term.Token)
	f.apply(opened, nil)
	f.m.setOpen(f, true)
	return nil
}

func (f *File[F]) newWriteBuffer(entry client.Entry, stored *client.File) (*writebuffer.Buffer, error) {
	m := f.m
	core := clientcore.Of(m.Client)
	// A file in a snapshot never changes, so its write buffer only serves reads.
	if inodes.SnapshotOf(entry.Path) != "" {
		return core.NewWriteBuffer(m.Life, entry, stored, writebuffer.Options{Scratch: m.Scratch})
	}
	writeBuffer, err := core.NewWriteBuffer(m.Life, entry, stored, writebuffer.Options{Scratch: m.Scratch, Shared: true, Outages: m.Outages})
	if err != nil {
		return nil, err
	}
	writeBuffer.Around(m.requests().Around(func(ctx context.Context, send func(inodes.Operations) (inodes.Committed, error)) error {
		if f.sleptUnnoticed() { // while the chunks were sent
			return errSlept
		}
		return m.Cluster.Commit(ctx, entry.Inode, func(before inodes.Operations) (inodes.Committed, error) {
			committed, err := send(before)
			f.described = committed.File
			return committed, err
		})
	}))
	writeBuffer.BeginSave()
	writeBuffer.Supervise(m.CommitInterval, func() bool { return !f.removed })
	return writeBuffer, nil
}

// Leave undoes Enter.
func (f *File[F]) Leave() {
	f.users--
	f.closeIfUnused()
}

// HasOneUser tells whether the caller is the only one that has entered.
func (f *File[F]) HasOneUser() bool { return f.users == 1 }

// closeIfUnused leaves a file open while it has changes, or locks that the cluster has yet to release.
func (f *File[F]) closeIfUnused() {
	if f.State() == Closed || f.users > 0 || len(f.holders) > 0 {
		return
	}
	wasLost := f.State() == Lost
	if f.apply(unused, nil); f.State() != Closed {
		return
	}
	if wasLost && f.m.Nodes.Discard(f.Node, f.writeBuffer.Entry()) {
		f.m.Discarded(f.Node.ID)
	}
	inode := f.inode()
	f.m.setOpen(f, false)
	f.m.Nodes.EndEdits(f.Node)
	f.writeBuffer.Close()
	f.m.Session.Done(inode)
	f.writeBuffer, f.whileOpen = nil, whileOpen{}
	f.retryAt.Store(nil)
	f.fence.Store(0)
}

// Follow tells the write buffer where the file is, and of the newest version that is known. It makes no request, and
// passes over a file that is Closed or Lost.
func (f *File[F]) Follow() {
	if state := f.State(); state == Closed || state == Lost {
		return
	}
	_ = f.writeBuffer.Moved(f.path()) // a path that has grown too long: the pin finds the file
	// A late close commits on condition of the version that it began with, so it must not follow a newer one.
	if f.late.Load() != nil {
		return
	}
	// If writeBuffer.Follow fails, the call that has broken the write buffer has already marked the file as Lost.
	newer := f.m.Nodes.TakeNewer(f.Node)
	if newer == nil || f.writeBuffer.Follow(clientcore.Of(f.m.Client).Committed(newer.Entry)) != nil {
		return
	}
	f.m.Nodes.Followed(f.Node, newer.Version)
	f.describe(inodes.NoEdit)
	if f.writeBuffer.Overtaken() {
		f.hurry()
	}
}

// Ready comes before each use of the write buffer. It is Follow that also finds out whether the file is lost.
func (f *File[F]) Ready() error {
	f.checkSession()
	f.Follow()
	switch {
	case f.State() == Lost: // Err returns the cause
	case f.writeBuffer.Overtaken(): // another client has written to it, so its late commit would fail
		return f.Lose(errOvertaken)
	case f.State() != Held && !f.writeBuffer.Late() && f.removed != f.m.Nodes.Info(f.Node).Deleted:
		f.removed, f.deletedAt = !f.removed, time.Now() // the changes are not late, so removed follows the node
	}
	return f.Err()
}

// Rest frees the memory of reads that have ended long ago.
func (f *File[F]) Rest() {
	if f.State() != Closed {
		f.writeBuffer.Rest()
	}
}

// Read lends the write buffer to a function that does not change it. The write buffer may commit appends by itself.
func (f *File[F]) Read(h *Handle, read func(*writebuffer.Buffer) error) error {
	if err := f.Usable(h); err != nil {
		return err
	}
	return f.record(inodes.NoEdit, read(f.writeBuffer))
}

// describe copies the size and the version of the write buffer to the node table, and updates Shown and pending.
func (f *File[F]) describe(what inodes.Edit) {
	state := f.writeBufferState()
	f.Shown = min(f.Shown, state.Size)
	f.pending.Store(charge(f.writeBuffer.Entry(), state, 0))
	f.m.Nodes.RecordWriteBuffer(f.Node, state, what)
}

func (f *File[F]) writeBufferState() inodes.WriteBufferState {
	d := f.writeBuffer
	state := inodes.WriteBufferState{Version: d.Version(), Size: d.Size(), Allocated: d.Allocated(), Changed: d.Changed(), Foreign: d.Foreign()}
	if state.Foreign {
		f.foreignAt = time.Now()
	}
	return state
}

// record updates the node and the state after a use of the write buffer, which may have committed, met another
// writer, or been rejected. It returns the error for the caller. The next Commit decides whether a rejection is
// temporary.
func (f *File[F]) record(what inodes.Edit, err error) error {
	if f.State() == Lost {
		return f.cause
	}
	if lost := f.writeBuffer.Err(); lost != nil {
		return f.Lose(lost)
	}
	f.describe(what)
	if f.m.Nodes.IsDirty(f.Node) {
		f.apply(changed, nil)
	} else {
		f.apply(emptied, nil)
	}
	if rejection := f.writeBuffer.Rejection(); rejection != nil {
		f.apply(refused, rejection)
	}
	return AboutContent(err)
}

// AboutContent turns a not-found error of an open file into a conflict or a denial, so that a read or write never
// reports a missing name.
func AboutContent(err error) error {
	switch {
	case !errors.Is(err, client.ErrNotFound) && !errors.Is(err, client.ErrNotDirectory):
		return err
	case waiting.IsRejection(err): // the key has lost its grant to read
		return dfs.Errorf(dfs.Forbidden, "%w", err)
	}
	return dfs.Errorf(dfs.Conflict, "%w", err)
}

func closeFile(stored *client.File) {
	if stored != nil {
		_ = stored.Close() // only read from
	}
}
