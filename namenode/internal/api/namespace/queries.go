package namespace

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

const (
	// shortPage is about how many bytes a page has for which memory is taken beforehand.
	shortPage = 256 << 10
	// trashPage is how much of the trash is looked at for one page, whoever has deleted it.
	trashPage = 2048
)

// targetOf reads the parameters path and inode.
func targetOf(c *api.Request) (fsm.Target, error) {
	path, err := c.Path()
	inode, bad := c.Index(protocol.QueryInode)
	return fsm.Target{Path: path, Inode: inode}, cmp.Or(err, bad)
}

func limitOf(c *api.Request) (int, error) {
	text := c.Query.Get(protocol.QueryLimit)
	if text == "" {
		return protocol.DefaultListLimit, nil
	}
	wanted, err := strconv.Atoi(text)
	if err != nil || wanted < 1 || wanted > protocol.MaxListLimit {
		return 0, dfs.Errorf(dfs.Invalid, "limit is a number from 1 to %d, not %.40q", protocol.MaxListLimit, text)
	}
	return wanted, nil
}

// listTree returns a page of the paths below a directory, by prefix. With the delimiter "/" it does not descend.
func (n *Namespace) listTree(c *api.Request) (api.Reply, error) {
	path, err := c.Path()
	limit, bad := limitOf(c)
	delimiter := c.Query.Get(protocol.QueryDelimiter)
	if delimiter != "" && delimiter != "/" {
		bad = dfs.Errorf(dfs.Invalid, "the only delimiter is /, not %.20q", delimiter)
	}
	if err := cmp.Or(err, bad); err != nil {
		return api.Reply{}, err
	}
	if err := c.Account.Take(c.Context(), 2*shortPage); err != nil { // the entries, and their JSON
		return api.Reply{}, err
	}
	entries, more, err := n.keys(c, path, frame.Keys{Prefix: c.Query.Get(protocol.QueryPrefix), Cursor: c.Query.Get(protocol.QueryCursor), Shallow: delimiter != "", Limit: limit})
	if err != nil {
		return api.Reply{}, err
	}
	response, err := encodeListing(entries, more, shortPage)
	return api.OK(response), err
}

// keys returns a page of a tree, which takes about shortPage at most.
func (n *Namespace) keys(c *api.Request, path dfs.Path, page frame.Keys) (entries []fsm.Entry, more bool, err error) {
	size := int64(0)
	err = n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error {
		return v.Keys(path, page.Prefix, page.Cursor, page.Shallow, func(e fsm.Entry) bool {
			if more = len(entries) == page.Limit || size >= shortPage; !more {
				e.Path = c.Shown(e.Path)
				entries, size = append(entries, e), size+sizeOf([]fsm.Entry{e})
			}
			return !more
		})
	})
	return entries, more, err
}

// listTrees serves a batch of ListTree. All items together get about shortPage bytes. The remaining items get
// frame.ErrAlone, which has the client send them as plain requests.
func (n *Namespace) listTrees(c *api.Request, items []api.Item[frame.Keys, protocol.Listing]) error {
	if err := c.Account.Take(c.Context(), 2*shortPage); err != nil {
		return err
	}
	left := int64(shortPage)
	for i := range items {
		item := &items[i]
		path, err := item.ParsePath(item.Args.Path)
		if err != nil || left <= 0 {
			item.Err = cmp.Or(err, frame.ErrAlone)
			continue
		}
		entries, more, err := n.keys(c, path, *item.Args)
		left -= sizeOf(entries)
		item.Err, item.Response.Entries = cmp.Or(err, aloneIfClosed(entries)), make([]protocol.Entry, len(entries))
		for j, entry := range entries {
			item.Response.Entries[j] = entryOf(entry)
		}
		if more {
			item.Response.Cursor = entries[len(entries)-1].Name
		}
	}
	return nil
}

func (n *Namespace) getUsage(c *api.Request) (api.Reply, error) {
	path, err := c.Path()
	if err != nil {
		return api.Reply{}, err
	}
	var response protocol.UsageReply
	err = n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) (err error) {
		response.Usage, response.Trash, response.Quota, err = v.Usage(path)
		return err
	})
	return api.OK(response), err
}

// listTrash shows what the caller has deleted at or below a path; with all, whatever it may restore.
func (n *Namespace) listTrash(c *api.Request) (api.Reply, error) {
	path, err := c.Path()
	all, bad := c.Flag(protocol.QueryAll)
	if err := cmp.Or(err, bad); err != nil {
		return api.Reply{}, err
	}
	if err := c.Account.Take(c.Context(), shortPage); err != nil {
		return api.Reply{}, err
	}
	response := protocol.TrashReply{Items: []protocol.Trashed{}}
	err = n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) error {
		seen, size := 0, 0
		s.TrashAfter(c.Query.Get(protocol.QueryCursor), func(item *fsm.Trashed) bool {
			// With all, this includes what an admin has deleted from the caller's directories: the caller may restore
			// that, but not destroy it.
			if item.Path.Within(path) && (all || item.Key == v.Key()) && (v.OwnsTrashed(&item.Trashed) || all && v.LostToAdmin(&item.Trashed)) {
				shown := n.trashed(c, v, item)
				response.Items = append(response.Items, shown)
				size += entryBytes + len(item.Entry.Path) + len(shown.SnapshotNames)
			}
			if seen++; seen == trashPage || size >= shortPage {
				response.Cursor = item.ID
			}
			return response.Cursor == ""
		})
		return nil
	})
	return api.OK(response), err
}

// namedSnapshots is how many of its snapshots an item of the trash names.
const namedSnapshots = 5

func (n *Namespace) trashed(c *api.Request, v fsm.View, item *fsm.Trashed) protocol.Trashed {
	shown := protocol.Trashed{
		ID: item.ID, Path: c.Shown(item.Entry.Path), Type: entryOf(item.Entry).Type, Key: string(item.Key), Deleted: time.UnixMilli(item.Deleted).UTC(),
		Bytes: item.Usage.Bytes, Files: item.Usage.Files, Snapshots: item.Usage.Snapshots, RestoreOnly: !v.OwnsTrashed(&item.Trashed),
	}
	if shown.Snapshots == 0 { // an item with snapshots has no expiry
		shown.Expires = leader.TrashExpires(n.Settings(), shown.Deleted)
	} else {
		shown.SnapshotNames = strings.Join(v.TrashedSnapshots(item.ID, namedSnapshots), ", ")
	}
	return shown
}

// listLocks returns the leases that overlap a path and that the caller may see, and then the file locks of mounts.
func (n *Namespace) listLocks(c *api.Request) (api.Reply, error) {
	path, err := c.Path()
	if err != nil {
		return api.Reply{}, err
	}
	var found []*lease.Lease
	var holders []protocol.LockHolder // of each that is found
	err = n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) error {
		for l := range s.Leases {
			if l.Overlaps(path, true) && (v.May(dfs.RightRead, path) || v.May(dfs.RightRead, l.Path)) && v.Sees(path, l.Path) {
				found = append(found, l)
				holders = append(holders, protocol.LockHolder{Label: l.Owner})
			}
		}
		for _, held := range v.FileLocks(path, protocol.MaxListLimit-len(found)) {
			found = append(found, asLease(&held))
			holders = append(holders, protocol.LockHolder{Label: held.Holder.Owner, PID: new(held.PID)})
		}
		return nil
	})
	return api.OK(&api.Stream{Write: func(e *api.Encoder) error {
		return e.Object(protocol.LocksReply{Locks: []protocol.Lock{}}, "locks", len(found), func(i int) any {
			l := found[i]
			return protocol.Lock{
				Token: l.Token, Path: cmp.Or(c.Shown(l.Path.String()), "/"), Key: string(l.Key), Owner: l.Owner, Deep: l.Deep, Shared: l.Shared, Seconds: l.Seconds,
				Renewals: &l.Renewals, Holder: &holders[i],
			}
		})
	}}), err
}
