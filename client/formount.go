package client

import (
	"context"
	"io"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/draftread"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// forMount has the calls that only a mount needs. It finds them through Client.Session.
type forMount struct{ c *Client }

// NewReader returns a reader of a draft. Only the draft's owner may call it.
func (forMount) NewReader(d *Draft) draftread.Reader { return d.newReader() }

// KeepCopies has the drafts of a new Scratch keep local copies of the chunks that they send ahead, while it holds less than so many
// bytes. Those are at most half of what it allows.
func (forMount) KeepCopies(s *Scratch, bytes int64) {
	s.copiesLeave = s.disk.Free() - min(bytes, s.disk.Free()/2)
}

// These are for the owner of a shared draft, too. See draftrefusal.go.

// Refusal returns why a draft could not store the changes that it keeps, or nil.
func (forMount) Refusal(d *Draft) error { return outcome(d.buffer.refusal) }

// Guard treats the changes that a draft has now like refused ones: their commit overwrites nobody.
func (forMount) Guard(d *Draft) { d.guarded = d.changed }

// Supervise has the cluster refuse a late commit of a draft that has begun a save, if it would overwrite another, or if the
// file is deleted and named says that it should not be. See draftlate.go.
func (forMount) Supervise(d *Draft, interval time.Duration, named func() bool) {
	d.supervision = &supervision{interval, named}
}

// Backdate says that a change of a draft may have been made as early as at a time, and on a version.
func (forMount) Backdate(d *Draft, at time.Time, version uint64) {
	d.changedAt(at)
	d.base = min(d.base, version)
}

// Late tells whether the commit of a draft is that already.
func (forMount) Late(d *Draft) bool { return d.isLate() }

// Overtaken tells whether the commit of a guarded draft is known to fail.
func (forMount) Overtaken(d *Draft) bool {
	expected := d.condition().Version
	return expected != 0 && expected != d.entry.Version
}

// Discard gives up the changes of a draft, which goes on from its last commit.
func (forMount) Discard(d *Draft) { d.committed(d.entry, nil) }

// MergeOrDiscard is Draft.Merge that leaves no changes after an error. It waits through no outage.
func (forMount) MergeOrDiscard(d *Draft, attributes Attributes) error {
	return d.mergeOrDiscard(attributes)
}

// SaveChanges writes the changed bytes of a draft at their offsets, also after Draft.Err. Even with an error,
// it returns the ranges that it has written.
func (forMount) SaveChanges(d *Draft, to io.WriterAt) ([]Range, error) { return d.saveChanges(to) }

// HasCredential tells whether the Client shows a key, a login or the secret.
func (m forMount) HasCredential() bool {
	return m.c.config.Credential != "" || m.c.config.SecretFile != ""
}

// BindToGeneration has every call of the Client fail with ErrFenced once the namespace was restored or
// recovered. The result is closed when a call first fails with that error, whatever its cause.
func (m forMount) BindToGeneration() <-chan struct{} { return m.c.session.NameNodes.BindToGeneration() }

// OpenToEdit is Preflight.Edit, KeepOpen, Client.Open and Client.Room in one request. Name is the whole
// path of the file at the Ref. Pinned says that the session has it already, which spares a commit.
// The File is for Client.EditShared: of a long layout it has only the start, so do not read from it.
// The Room has no ClusterBytes, and is nil if the caller may not know it.
// After an error the file may be pinned all the same. Errors: those of the four; ErrNotFound if
// the name has another file or the session is full.
func (m forMount) OpenToEdit(ctx context.Context, session uint64, name string, at Ref, pinned bool) (*File, *Room, error) {
	path, err := dfs.ParsePath(name)
	if err != nil {
		return nil, nil, outcome(err)
	}
	request := protocol.KeepOpenRequest{Session: session, Edit: path.String()}
	if !pinned {
		request.Pin = []dfs.Ref{dfs.Ref(at)}
	}
	var reply protocol.KeepOpenReply
	if err := m.c.names.Call(ctx, protocol.KeepOpen, leader.Call{Body: request, Out: &reply}); err != nil {
		return nil, nil, outcome(err)
	}
	if reply.Pinned < len(request.Pin) || reply.File == nil || reply.File.Inode != at.Inode {
		return nil, nil, outcome(dfs.Errorf(dfs.NotFound, "inode %d could not be pinned at %s", at.Inode, path))
	}
	life := context.WithoutCancel(ctx)
	v, err := m.c.downloads.NewVersion(life, path, *reply.File)
	if err != nil {
		return nil, nil, outcome(err)
	}
	v.Pin(at.Inode)
	return newFile(life, v), roomOf(reply.Room), nil
}

// Renew renews a session, and returns the inodes that it has lost, with their locks, while it was silent. Unless acknowledge
// is 0, it is one of those, which the session may then lock and write again.
func (m forMount) Renew(ctx context.Context, session, acknowledge uint64) (revoked []uint64, _ error) {
	var reply protocol.KeepOpenReply
	request := protocol.KeepOpenRequest{Session: session, Acknowledge: acknowledge}
	err := m.c.names.Call(ctx, protocol.KeepOpen, leader.Call{Body: request, Out: &reply})
	if err == nil && reply.Clock != 0 {
		m.c.clock.Store(&clockReading{time.UnixMilli(reply.Clock), time.Now()})
	}
	return reply.Revoked, outcome(err)
}

// Locks is Client.Locks with the renewals of each holder.
func (m forMount) Locks(ctx context.Context, name string) ([]protocol.Lock, error) {
	var reply protocol.LocksReply
	err := m.c.about(ctx, protocol.ListLocks, name, namenodes.FollowLast, &reply, nil)
	return reply.Locks, err
}
