package client

import (
	"context"
	"errors"
	"math"
	"net/url"
	"strconv"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Inodes is the namespace as a file system driver sees it: names are relative to the inode of a
// directory, symbolic links are not followed, and a change returns what it has touched.
//
// ErrConflict says that a directory, an inode or a session is gone.
type Inodes struct {
	c             *Client
	expected      *[]Ref // may be nil
	unlessAudited bool
}

// Inodes returns the requests that name things by inode.
func (c *Client) Inodes() Inodes { return Inodes{c: c} }

// Expecting returns an Inodes whose Make, Link, Remove, Move and Exchange fail with ErrConflict unless one or two
// paths still lead to their inodes. The Name of each Ref is a path relative to its Dir. This costs no request.
func (i Inodes) Expecting(paths ...Ref) Inodes {
	i.expected = &paths
	return i
}

func (i Inodes) expectations() (paths []dfs.Ref) {
	if i.expected == nil {
		return nil
	}
	for _, ref := range *i.expected {
		paths = append(paths, dfs.Ref(ref))
	}
	return paths
}

// Ref names something by the directory that it is in.
type Ref struct {
	Dir   uint64 // the inode of the directory. Stat and List also take 0, with a whole path as Name
	Name  string // "" for the directory itself
	Inode uint64 // that is meant; 0 for whatever has the name. A pinned file is found by this alone
}

// Inode is an Entry with what else stat(2) shows. The MTime of a directory advances with its names.
type Inode struct {
	Entry
	CTime          time.Time
	Subdirectories int    // of a directory; -1 when it is not known
	Deleted        bool   // and pinned; Path is where it was opened
	Index          uint64 // it has all changes up to this one: see Inodes.Changes
}

// Touched is the outcome of a change.
type Touched struct {
	Inode  uint64  // that was made or changed, or that has lost its name; 0 for none
	Inodes []Inode // that one, what was moved, and their directories, as far as they can still be found
	Room   *Room   // of the directory in which Make has pinned a file, without ClusterBytes; may be nil
}

func touchedOf(reply *protocol.Inodes) Touched {
	return Touched{Inode: reply.Inode, Inodes: inodesOf(reply), Room: roomOf(reply.Room)}
}

func inodesOf(reply *protocol.Inodes) []Inode {
	all := make([]Inode, len(reply.Inodes))
	for i, n := range reply.Inodes {
		all[i] = Inode{Entry: entryOf(n.Entry), CTime: time.UnixMilli(n.Changed), Subdirectories: n.Subdirectories, Deleted: n.Deleted, Index: reply.Index}
		if n.Modified != 0 {
			all[i].MTime = time.UnixMilli(n.Modified)
		}
	}
	return all
}

func (r Ref) query() url.Values {
	query := make(url.Values)
	if r.Name != "" {
		query.Set(protocol.QueryPath, r.Name)
	}
	setNumber(query, protocol.QueryDir, r.Dir)
	setNumber(query, protocol.QueryInode, r.Inode)
	return query
}

func setNumber(query url.Values, name string, value uint64) {
	if value != 0 {
		query.Set(name, strconv.FormatUint(value, 10))
	}
}

// read returns at least one inode, and the whole reply.
func (i Inodes) read(ctx context.Context, route protocol.Route, query url.Values) ([]Inode, *protocol.Inodes, error) {
	var reply protocol.Inodes
	if err := i.c.names.Call(ctx, route, leader.Call{Query: query, Out: &reply}); err != nil {
		return nil, nil, outcome(err)
	}
	if len(reply.Inodes) == 0 {
		return nil, nil, outcome(dfs.Errorf(dfs.Internal, "the NameNode has responded without an inode"))
	}
	return inodesOf(&reply), &reply, nil
}

// Stat returns what a Ref leads to.
func (i Inodes) Stat(ctx context.Context, ref Ref) (Inode, error) {
	all, _, err := i.read(ctx, protocol.GetInode, ref.query())
	if err != nil {
		return Inode{}, err
	}
	return all[0], nil
}

// InodePage is a part of a directory, in the order of names.
type InodePage struct {
	Dir    Inode
	Inodes []Inode
	More   bool
	// Replication is that of new files in the directory. It is 0 unless the Client acts as a session.
	Replication int
}

// List returns the entries of a directory that follow the name after; "" for the first.
func (i Inodes) List(ctx context.Context, dir Ref, after string) (InodePage, error) {
	query := Ref{Dir: dir.Dir, Name: dir.Name}.query()
	if after != "" {
		query.Set(protocol.QueryCursor, after)
	}
	all, reply, err := i.read(ctx, protocol.ListInodes, query)
	if err != nil {
		return InodePage{}, err
	}
	for _, n := range all[1:] {
		if n.Name <= after {
			return InodePage{}, outcome(dfs.Errorf(dfs.Internal, "the listing of %s is out of order: %.80q comes after %.80q", all[0].Path, n.Name, after))
		}
		after = n.Name
	}
	return InodePage{Dir: all[0], Inodes: all[1:], More: reply.Cursor != "" && len(all) > 1, Replication: reply.Replication}, nil
}

// change refuses names that JSON would alter.
func (i Inodes) change(ctx context.Context, route protocol.Route, body any, names ...string) (Touched, error) {
	for _, name := range names {
		if name != "" {
			if err := dfs.CheckName(name); err != nil {
				return Touched{}, outcome(err)
			}
		}
	}
	var reply protocol.Inodes
	err := i.c.names.Call(ctx, route, leader.Call{Body: body, Out: &reply})
	return touchedOf(&reply), outcome(err)
}

// MakeOptions say what Make makes. The zero value is an empty file.
type MakeOptions struct {
	Directory  bool
	Target     string // makes it a symbolic link
	Attributes Attributes
	Session    uint64 // pins the file. With it the name may be "", for a file that is deleted from the start
	Unfinished bool   // the file is about to be written: see Draft.FinishSave. It needs the right to edit
}

// Make makes something under a name that is free.
func (i Inodes) Make(ctx context.Context, at Ref, options MakeOptions) (Touched, error) {
	if _, err := NewAttributes(map[string]string{dfs.AttrTarget: options.Target}); err != nil {
		return Touched{}, err
	}
	return i.change(ctx, protocol.MakeNode, protocol.MakeNodeRequest{
		At: dfs.Ref(at), Directory: options.Directory, Target: options.Target, Attributes: options.Attributes.packed, Session: options.Session,
		Unfinished: options.Unfinished, Expect: i.expectations(),
	}, at.Name)
}

// Link gives a file another name. Errors: ErrTooLarge when it has too many.
func (i Inodes) Link(ctx context.Context, source, to Ref) (Touched, error) {
	return i.change(ctx, protocol.LinkName, protocol.LinkNameRequest{Source: dfs.Ref(source), To: dfs.Ref(to), Expect: i.expectations()}, to.Name)
}

// Keep has a session pin a file in the step in which it loses its name. The zero Keep pins nothing.
type Keep struct{ Session, Inode uint64 }

// Remove is unlink(2) or, for a directory, rmdir(2). It does not use the trash.
func (i Inodes) Remove(ctx context.Context, at Ref, directory bool, keep Keep) (Touched, error) {
	return i.change(ctx, protocol.RemoveName, protocol.RemoveNameRequest{At: dfs.Ref(at), Directory: directory, Keep: protocol.Keeping(keep), Expect: i.expectations()}, at.Name)
}

// Move is rename(2). Keep is for what is replaced.
func (i Inodes) Move(ctx context.Context, from, to Ref, replace bool, keep Keep) (Touched, error) {
	return i.change(ctx, protocol.MoveName, protocol.MoveNameRequest{From: dfs.Ref(from), To: dfs.Ref(to), Replace: replace, Keep: protocol.Keeping(keep), Expect: i.expectations()}, from.Name, to.Name)
}

// Exchange swaps two names atomically. Errors: ErrCrossDevice in a versioned bucket.
func (i Inodes) Exchange(ctx context.Context, a, b Ref) (Touched, error) {
	return i.change(ctx, protocol.MoveName, protocol.MoveNameRequest{From: dfs.Ref(a), To: dfs.Ref(b), Exchange: true, Expect: i.expectations()}, a.Name, b.Name)
}

// SetAttributes removes some attributes and then sets others.
func (i Inodes) SetAttributes(ctx context.Context, at Ref, set Attributes, remove []string) (Touched, error) {
	return i.change(ctx, protocol.ChangeNode, protocol.ChangeNodeRequest{At: dfs.Ref(at), Set: set.packed, Remove: remove})
}

// NewSession is Client.NewSession with a label, which Client.Locks shows with the locks of the session.
// From then on the Client is taken to pin what it reads: for a file that it has not pinned, the cluster
// keeps the chunks only for reclaim-grace after a deletion.
func (i Inodes) NewSession(ctx context.Context, ttl time.Duration, label string) (Lease, error) {
	lease, err := i.c.lease(ctx, ttl, protocol.LeaseRequest{Owner: label})
	if err == nil {
		i.c.session.NameNodes.PinsOpenFiles()
	}
	return lease, err
}

// KeepOpen renews a session, unpins up to 512 files, which ends its locks on them, and pins up to
// 512. It returns how many of those it has found and pinned. Pins of one file do not add up.
func (i Inodes) KeepOpen(ctx context.Context, session uint64, unpin []uint64, pin []Ref) (int, error) {
	request := protocol.KeepOpenRequest{Session: session, Unpin: unpin}
	for _, ref := range pin {
		request.Pin = append(request.Pin, dfs.Ref(ref))
	}
	var reply protocol.KeepOpenReply
	err := i.c.names.Call(ctx, protocol.KeepOpen, leader.Call{Body: request, Out: &reply})
	return reply.Pinned, outcome(err)
}

// FileLock is an advisory lock of fcntl(2) or flock(2). Locks of one Session and Owner never
// conflict: a later one replaces them in its range.
type FileLock struct {
	Session, Owner uint64
	Kind           string // LockShared, LockExclusive or LockNone
	Start, End     int64  // the first and the last byte
	Flock          bool   // locks with and without it ignore each other
	PID            uint32 // for people
}

// Kinds of a FileLock, and the End of one that covers the file however it grows.
const (
	LockShared    = "shared"    // needs the grant read
	LockExclusive = "exclusive" // needs the grant write
	LockNone      = "none"      // unlocks
	LockToEnd     = math.MaxInt64
)

func (l FileLock) request(at Ref) protocol.LockFileRequest {
	return protocol.LockFileRequest{At: dfs.Ref(at), Lock: dfs.FileLock{
		Session: l.Session, Owner: l.Owner, Kind: dfs.LockKind(l.Kind), Start: l.Start, End: l.End, Flock: l.Flock, PID: l.PID,
	}}
}

// Lock sets a lock, pins the file, and returns the file as it is then. It waits up to a second for a
// conflict to end. Errors: ErrLocked, ErrTooLarge.
func (i Inodes) Lock(ctx context.Context, at Ref, lock FileLock, wait time.Duration) (Touched, error) {
	request := lock.request(at)
	request.Wait = uint64(max(0, wait.Milliseconds()))
	var reply protocol.Inodes
	err := i.c.names.Call(ctx, protocol.LockFile, leader.Call{Body: request, Out: &reply})
	if err == nil && reply.Conflict != nil {
		err = dfs.Errorf(dfs.Locked, "inode %d is locked; wait, or see who holds it with 'dfs lock ls'", at.Inode)
	}
	return touchedOf(&reply), outcome(err)
}

// TestLock returns a lock that is in the way of one, or one of the kind LockNone.
func (i Inodes) TestLock(ctx context.Context, at Ref, lock FileLock) (FileLock, error) {
	request := lock.request(at)
	request.Test = true
	var reply protocol.Inodes
	if err := i.c.names.Call(ctx, protocol.LockFile, leader.Call{Body: request, Out: &reply}); err != nil || reply.Conflict == nil {
		return FileLock{Kind: LockNone}, outcome(err)
	}
	l := reply.Conflict
	return FileLock{Session: l.Session, Owner: l.Owner, Kind: string(l.Kind), Start: l.Start, End: l.End, Flock: l.Flock, PID: l.PID}, nil
}

// Invalidation says that what is known of an inode with a lower Index is outdated. Inode 0 stands
// for all.
type Invalidation struct{ Inode, Index uint64 }

// Changes returns what has changed below a directory after the index since, and the index to go on
// from. It waits up to a second for a change. With since 0, or one that is too old, it begins now,
// with an Invalidation of all. The caller needs the grant read on the directory.
func (i Inodes) Changes(ctx context.Context, dir, since uint64, wait time.Duration) (_ []Invalidation, next uint64, _ error) {
	query := Ref{Dir: dir}.query()
	setNumber(query, protocol.QuerySince, since)
	setNumber(query, protocol.QueryWait, uint64(max(0, wait.Milliseconds())))
	var page protocol.InvalidationPage
	err := outcome(i.c.names.Call(ctx, protocol.Invalidations, leader.Call{Query: query, Out: &page}))
	if errors.Is(err, ErrTooLate) && since != 0 {
		return i.Changes(ctx, dir, 0, 0)
	}
	if err != nil {
		return nil, since, err
	}
	if since == 0 {
		return []Invalidation{{Index: page.Index}}, page.Index, nil
	}
	all := make([]Invalidation, len(page.Changes))
	for j, change := range page.Changes {
		all[j] = Invalidation(change)
	}
	return all, page.Index, nil
}
