//go:build linux

package inodes

import (
	"context"
	"errors"
	"net/url"
	"strconv"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Client makes the requests of a mount. It sees the namespace as a file system driver does:
// names are relative to the inode of a directory, symbolic links are not followed,
// and a change returns what it has touched.
//
// ErrConflict says that a directory, an inode or a session is gone.
type Client struct {
	client        *client.Client
	expected      []dfs.Ref // see Expecting
	unlessAudited bool      // see UnlessAudited
}

// NewClient returns a Client that works through c.
func NewClient(c *client.Client) Client { return Client{client: c} }

// call makes one metadata request, whose errors are those of package client.
func (c Client) call(ctx context.Context, route protocol.Route, request leader.Request) error {
	return c.public(clientcore.Of(c.client).Names().Call(ctx, route, request))
}

// public gives an error, which may be nil, the form that those of package client have.
func (c Client) public(err error) error { return clientcore.Of(c.client).Result(err) }

func (c Client) pack(a client.Attributes) dfs.Attributes { return clientcore.Of(c.client).Pack(a) }

// Expecting returns a Client whose Make, Link, Remove, Move and Exchange fail with ErrConflict unless each of the paths
// still leads to its Inode. There may be up to two, and the Name of each is a path relative to its Dir. The check is
// part of the change, and costs no further request.
func (c Client) Expecting(paths ...dfs.Ref) Client {
	c.expected = paths
	return c
}

// Inode is an Entry with what else stat(2) shows. The MTime of a directory advances with its names.
type Inode struct {
	client.Entry
	CTime          time.Time
	Subdirectories int    // of a directory; -1 when it is not known
	Deleted        bool   // it has no name, but a session pins it (keeps it open); Path is where it was opened
	Index          uint64 // the log index up to which it includes all changes; see Client.Changes
}

// Touched is the result of a change.
type Touched struct {
	Inode     uint64       // the inode that was made or changed, or that has lost its name; 0 for none
	Inodes    []Inode      // that inode, any moved inode, and their directories, as far as they still exist
	FreeSpace *client.Room // of the directory in which Make has pinned a file, without ClusterBytes; may be nil
}

func (c Client) touchedOf(reply *protocol.Inodes) Touched {
	return Touched{Inode: reply.Inode, Inodes: c.inodesOf(reply), FreeSpace: clientcore.Of(c.client).Room(reply.FreeSpace)}
}

func (c Client) inodesOf(reply *protocol.Inodes) []Inode {
	all := make([]Inode, len(reply.Inodes))
	for j, n := range reply.Inodes {
		all[j] = Inode{
			Entry: clientcore.Of(c.client).Entry(n.Entry), CTime: time.UnixMilli(n.Changed),
			Subdirectories: n.Subdirectories, Deleted: n.Deleted, Index: reply.Index,
		}
		if n.Modified != 0 {
			all[j].MTime = time.UnixMilli(n.Modified)
		}
	}
	return all
}

// queryOf names a Ref in a request.
func queryOf(r dfs.Ref) url.Values {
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

// read sends a request that reads inodes. It returns those, of which there is at least one, and the whole reply.
func (c Client) read(ctx context.Context, route protocol.Route, query url.Values) ([]Inode, *protocol.Inodes, error) {
	var reply protocol.Inodes
	if err := c.call(ctx, route, leader.Request{Query: query, Out: &reply}); err != nil {
		return nil, nil, err
	}
	if len(reply.Inodes) == 0 {
		return nil, nil, c.public(dfs.Errorf(dfs.Internal, "the NameNode has responded without an inode"))
	}
	return c.inodesOf(&reply), &reply, nil
}

// Stat returns what a Ref leads to. Like List, it also takes a whole path as Name, with a Dir of 0.
func (c Client) Stat(ctx context.Context, ref dfs.Ref) (Inode, error) {
	all, _, err := c.read(ctx, protocol.GetInode, queryOf(ref))
	if err != nil {
		return Inode{}, err
	}
	return all[0], nil
}

// InodePage is a part of a directory, in the order of names.
type InodePage struct {
	Dir    Inode
	Inodes []Inode
	More   bool // another page follows
	// Replication is that of new files in the directory. It is 0 unless the Client acts as a session.
	Replication int
}

// List returns the entries of a directory that follow the name after; "" for the first.
func (c Client) List(ctx context.Context, dir dfs.Ref, after string) (InodePage, error) {
	query := queryOf(dfs.Ref{Dir: dir.Dir, Name: dir.Name})
	if after != "" {
		query.Set(protocol.QueryCursor, after)
	}
	all, reply, err := c.read(ctx, protocol.ListInodes, query)
	if err != nil {
		return InodePage{}, err
	}
	page := InodePage{Dir: all[0], Inodes: all[1:], Replication: reply.Replication}
	page.More = reply.Cursor != "" && len(page.Inodes) > 0
	for _, n := range page.Inodes {
		if n.Name <= after {
			return InodePage{}, c.public(dfs.Errorf(dfs.Internal, "the listing of %s is out of order: %.80q comes after %.80q", page.Dir.Path, n.Name, after))
		}
		after = n.Name
	}
	return page, nil
}

// change sends a request that changes the namespace. It validates the names first, because JSON would alter some
// invalid ones.
func (c Client) change(ctx context.Context, route protocol.Route, body any, names ...string) (Touched, error) {
	for _, name := range names {
		if name != "" {
			if err := dfs.CheckName(name); err != nil {
				return Touched{}, c.public(err)
			}
		}
	}
	var reply protocol.Inodes
	err := c.call(ctx, route, leader.Request{Body: body, Out: &reply})
	return c.touchedOf(&reply), err
}

// MakeOptions say what Make makes. The zero value is an empty file.
type MakeOptions struct {
	Directory  bool
	Target     string // makes it a symbolic link
	Attributes client.Attributes
	Session    uint64 // pins the file. With it the name may be "", for a file that is deleted from the start
	Unfinished bool   // the file is about to be written: see writebuffer.Buffer.FinishSave. It needs the right to edit
}

// Make creates a file, a directory or a symbolic link under a name that is free.
func (c Client) Make(ctx context.Context, at dfs.Ref, options MakeOptions) (Touched, error) {
	// The target is stored as an attribute, so check that it is a valid one.
	if _, err := client.NewAttributes(map[string]string{dfs.AttrTarget: options.Target}); err != nil {
		return Touched{}, err
	}
	return c.change(ctx, protocol.MakeNode, protocol.MakeNodeRequest{
		At: at, Directory: options.Directory, Target: options.Target, Attributes: c.pack(options.Attributes), Session: options.Session,
		Unfinished: options.Unfinished, Expect: c.expected,
	}, at.Name)
}

// Link gives a file another name. Errors: ErrTooLarge when it has too many.
func (c Client) Link(ctx context.Context, source, to dfs.Ref) (Touched, error) {
	return c.change(ctx, protocol.LinkName, protocol.LinkNameRequest{Source: source, To: to, Expect: c.expected}, to.Name)
}

// Remove is unlink(2) or, for a directory, rmdir(2). It does not use the trash.
func (c Client) Remove(ctx context.Context, at dfs.Ref, directory bool, keep protocol.Keeping) (Touched, error) {
	return c.change(ctx, protocol.RemoveName, protocol.RemoveNameRequest{At: at, Directory: directory, Keep: keep, Expect: c.expected}, at.Name)
}

// Move is rename(2). The session of keep pins what is replaced.
func (c Client) Move(ctx context.Context, from, to dfs.Ref, replace bool, keep protocol.Keeping) (Touched, error) {
	return c.change(ctx, protocol.MoveName, protocol.MoveNameRequest{From: from, To: to, Replace: replace, Keep: keep, Expect: c.expected}, from.Name, to.Name)
}

// Exchange swaps two names atomically. Errors: ErrCrossDevice in a versioned bucket.
func (c Client) Exchange(ctx context.Context, a, b dfs.Ref) (Touched, error) {
	return c.change(ctx, protocol.MoveName, protocol.MoveNameRequest{From: a, To: b, Exchange: true, Expect: c.expected}, a.Name, b.Name)
}

// SetAttributes removes some attributes and then sets others.
func (c Client) SetAttributes(ctx context.Context, at dfs.Ref, set client.Attributes, remove []string) (Touched, error) {
	return c.change(ctx, protocol.ChangeNode, protocol.ChangeNodeRequest{At: at, Set: c.pack(set), Remove: remove})
}

// Changes returns what has changed below a directory after the log index since, and the index for the next call. It
// waits for a change for up to wait, but at most a second. If since is 0 or too old, it starts from the current index,
// and returns one Invalidation of everything. The caller needs the grant "read" on the directory.
func (c Client) Changes(ctx context.Context, dir, since uint64, wait time.Duration) (_ []protocol.Invalidation, next uint64, _ error) {
	query := queryOf(dfs.Ref{Dir: dir})
	setNumber(query, protocol.QuerySince, since)
	setNumber(query, protocol.QueryWait, uint64(max(0, wait.Milliseconds())))
	var page protocol.InvalidationPage
	err := c.call(ctx, protocol.Invalidations, leader.Request{Query: query, Out: &page})
	if errors.Is(err, client.ErrTooLate) && since != 0 {
		return c.Changes(ctx, dir, 0, 0)
	}
	if err != nil {
		return nil, since, err
	}
	if since == 0 {
		return []protocol.Invalidation{{Index: page.Index}}, page.Index, nil // inode 0 invalidates everything
	}
	return page.Changes, page.Index, nil
}
