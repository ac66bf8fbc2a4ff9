//go:build linux

package delegation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// fakeCluster keeps a tree by the rules of decision 0040, behind a link that can be slow, lossy or cut.
// It is also the Mount.
type fakeCluster struct {
	lookups atomic.Int64 // requests for an inode or a listing

	inodes.Namespace // nil; the tests make no links
	t                *testing.T

	mu        sync.Mutex
	random    *rand.Rand
	tree      tree
	lastID    uint64
	index     uint64
	leases    map[uint64]*fakeLease
	acting    uint64
	recalling int
	log       []string // changes by the mount, in the order in which they were stored
	lost      []dfs.Ref

	delay               time.Duration // of each way, at most
	lossy               bool
	cutUntil, fullUntil time.Time
}

type fakeLease struct {
	scope
	session, applied  uint64
	heard, stored     time.Time
	recalled, revoked bool
}

func (c *fakeCluster) locked(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

func (c *fakeCluster) LatestIndex() uint64 { return 0 }
func (c *fakeCluster) PinCount() int       { return 0 }
func (c *fakeCluster) PinReaders()         {}

func (c *fakeCluster) Lost(at dfs.Ref, _ bool) { c.locked(func() { c.lost = append(c.lost, at) }) }
func (c *fakeCluster) ActAs(session uint64)    { c.locked(func() { c.acting = session }) }

func (c *fakeCluster) travel(ctx context.Context) error {
	var wait time.Duration
	c.locked(func() { wait = max(0, time.Until(c.cutUntil)) + time.Duration(c.random.Int64N(int64(c.delay)+1)) })
	if dfs.Sleep(ctx, wait) != nil {
		return rejection(client.ErrTimeout)
	}
	return nil
}

// request carries one to the cluster and back. The response to one that the Delegator must repeat itself can get lost.
func (c *fakeCluster) request(ctx context.Context, losable bool, serve func() error) (err error) {
	var session uint64
	c.locked(func() { session = c.acting })
	if err := c.travel(ctx); err != nil {
		return err
	}
	c.locked(func() {
		for token, l := range c.leases {
			if !l.revoked && l.session < session {
				c.t.Errorf("a request of session %d overtakes the return of delegation %d", session, token)
			}
		}
		c.index++
		err = serve()
		if losable && c.lossy && c.random.IntN(3) == 0 {
			err = rejection(client.ErrUnknownOutcome)
		}
	})
	if err := c.travel(ctx); err != nil {
		return err
	}
	return err
}

func (c *fakeCluster) full() bool { return time.Now().Before(c.fullUntil) }

func (c *fakeCluster) Delegate(ctx context.Context, dir string, write bool, reserved int) (granted protocol.Delegation, _ error) {
	err := c.request(ctx, false, func() error {
		if c.recalling > 0 || write && c.full() {
			return rejection(client.ErrUnavailable)
		}
		granted = protocol.Delegation{Token: c.lastID + 1, Index: c.index, FirstInode: c.lastID + 2}
		c.lastID += uint64(1 + reserved)
		c.leases[granted.Token] = &fakeLease{scope: scope{dir, write}, session: c.acting, heard: time.Now()}
		return nil
	})
	return granted, err
}

func (c *fakeCluster) RenewDelegation(ctx context.Context, token uint64, wait time.Duration) (recalled bool, _ error) {
	err := c.request(ctx, true, func() error {
		l := c.leases[token]
		if l == nil || l.revoked {
			return rejection(client.ErrConflict)
		}
		l.heard, recalled = time.Now(), l.recalled
		return nil
	})
	if err == nil && !recalled {
		_ = dfs.Sleep(ctx, wait) // the next request notices an end
	}
	return recalled, err
}

func (c *fakeCluster) Release(ctx context.Context, token uint64) error {
	return c.request(ctx, true, func() error {
		delete(c.leases, token)
		return nil
	})
}

// recall waits until no delegation is left. Under the lock, it then tells whether one for writing was revoked.
func (c *fakeCluster) recall(ctx context.Context, then func(revoked bool)) {
	c.locked(func() { c.recalling++ })
	began, revoked := time.Now(), false
	for waiting := true; waiting; {
		c.locked(func() {
			waiting = false
			for _, l := range c.leases {
				l.recalled = true
				stuck := time.Since(began) > 10*time.Second && time.Since(l.stored) > 10*time.Second
				l.revoked = l.revoked || stuck || time.Since(l.heard) > 3*time.Second
				revoked = revoked || l.revoked && l.write
				waiting = waiting || !l.revoked
			}
			if !waiting {
				then(revoked)
				c.recalling--
			}
		})
		if waiting && dfs.Sleep(ctx, 100*time.Millisecond) != nil {
			return
		}
	}
}

func describe(o inodes.Operation) string {
	mode, _ := o.Attributes.Get(dfs.AttrMode)
	return fmt.Sprint(o.Kind, " ", o.At.Dir, "/", o.At.Name, " ", mode)
}

// isStamp tells whether an operation only carries the ctime of a late close.
func isStamp(o inodes.Operation) bool {
	return o.Kind == inodes.OperationSetattr && o.Attributes == client.Attributes{}
}

func (c *fakeCluster) store(o inodes.Operation) (uint64, error) {
	id, err := c.tree.apply(o)
	if err == nil && !isStamp(o) {
		c.log = append(c.log, describe(o))
	}
	return id, err
}

func (c *fakeCluster) changedSince(o inodes.Operation) bool {
	e := c.tree[o.At.Inode]
	previous, _ := o.Previous.Get(dfs.AttrMode)
	mode, setsMode := o.Attributes.Get(dfs.AttrMode)
	return o.Version != 0 && o.Version != e.version || o.Kind == inodes.OperationSetattr && setsMode && e.mode != previous && e.mode != mode
}

func (c *fakeCluster) applyBatch(batch inodes.Operations) (applied uint64, err error) {
	l := c.leases[batch.Delegation]
	switch {
	case c.full():
		return 0, rejection(client.ErrNoSpace)
	case l == nil || l.revoked && !batch.Replay:
		return 0, rejection(client.ErrConflict)
	case batch.After > l.applied && !batch.Replay:
		return 0, rejection(client.ErrInvalid)
	}
	applied = max(l.applied, batch.After)
	for ; applied-batch.After < uint64(len(batch.List)); applied++ {
		o := batch.List[applied-batch.After]
		if !l.revoked && !within(c.tree.path(o.At.Dir), l.top) {
			c.t.Errorf("%s is outside of %s", describe(o), l.top)
		}
		if l.revoked && c.changedSince(o) {
			err = rejection(client.ErrConflict)
			break
		}
		if _, err = c.store(o); err != nil {
			break
		}
	}
	if err != nil && applied == batch.After {
		return 0, err
	}
	l.applied, l.stored = applied, time.Now()
	return applied, nil
}

func (c *fakeCluster) Apply(ctx context.Context, batch inodes.Operations) (applied uint64, _ error) {
	err := c.request(ctx, true, func() (err error) {
		applied, err = c.applyBatch(batch)
		return err
	})
	if err != nil {
		return 0, err
	}
	return applied, nil
}

// write stores the first content of a file. A late close names its delegation.
func (c *fakeCluster) write(ctx context.Context, before inodes.Operations, inode, delegation uint64, content int) (committed inodes.Committed, _ error) {
	err := c.request(ctx, false, func() error {
		if c.full() {
			return rejection(client.ErrNoSpace)
		}
		var applied uint64
		if len(before.List) > 0 {
			applied, _ = c.applyBatch(before) // the holder finds out by the count
		}
		e, exists := c.tree[inode]
		l := c.leases[delegation]
		switch {
		case !exists:
			return rejection(client.ErrNotFound)
		case delegation != 0 && (l == nil || l.revoked && e.version != inode):
			return rejection(client.ErrConflict)
		}
		c.tree.write(inode, content)
		committed = inodes.Committed{Applied: applied, File: c.tree.inode(inode, c.index)}
		return nil
	})
	return committed, err
}

func (c *fakeCluster) Stat(ctx context.Context, at inodes.Location) (info inodes.Inode, _ error) {
	c.lookups.Add(1)
	err := c.request(ctx, false, func() error {
		id, err := c.tree.find(at.Ref)
		info = c.tree.inode(id, c.index)
		return err
	})
	return info, err
}

type fakePager struct {
	c   *fakeCluster
	dir uint64
}

func (c *fakeCluster) List(dir inodes.Location, _ string) inodes.Pager { return fakePager{c, dir.Dir} }

func (p fakePager) Next(ctx context.Context) (page inodes.InodePage, _ error) {
	p.c.lookups.Add(1)
	c := p.c
	err := c.request(ctx, false, func() error {
		page.Dir, page.Replication = c.tree.inode(p.dir, c.index), 3
		for _, id := range c.tree.children(p.dir) {
			page.Inodes = append(page.Inodes, c.tree.inode(id, c.index))
		}
		slices.SortFunc(page.Inodes, func(a, b inodes.Inode) int { return strings.Compare(a.Name, b.Name) })
		_, err := c.tree.find(dfs.Ref{Dir: p.dir})
		return err
	})
	return page, err
}

func (c *fakeCluster) touched(ids ...uint64) (all []inodes.Inode) {
	for _, id := range ids {
		if _, exists := c.tree[id]; exists {
			all = append(all, c.tree.inode(id, c.index))
		}
	}
	return all
}

// change is a request of a mount that does not queue. Full NameNodes still delete.
func (c *fakeCluster) change(ctx context.Context, o inodes.Operation) (result inodes.Touched, _ error) {
	err := c.request(ctx, false, func() (err error) {
		if c.full() && o.Kind != inodes.OperationUnlink && o.Kind != inodes.OperationRmdir {
			return rejection(client.ErrNoSpace)
		}
		if o.Kind == inodes.OperationCreate || o.Kind == inodes.OperationMkdir {
			c.lastID++
			o.At.Inode = c.lastID
		}
		result.Inode, err = c.store(o)
		result.Inodes = c.touched(result.Inode, o.At.Dir)
		return err
	})
	return result, err
}

func (c *fakeCluster) Create(ctx context.Context, at inodes.Location, what inodes.MakeOptions) (inodes.Touched, error) {
	kind := inodes.OperationCreate
	if what.Directory {
		kind = inodes.OperationMkdir
	}
	return c.change(ctx, inodes.Operation{Kind: kind, At: at.Ref, Attributes: what.Attributes})
}

func (c *fakeCluster) Remove(ctx context.Context, at inodes.Location, directory bool, _ protocol.Keeping) (inodes.Touched, error) {
	kind := inodes.OperationUnlink
	if directory {
		kind = inodes.OperationRmdir
	}
	return c.change(ctx, inodes.Operation{Kind: kind, At: at.Ref})
}

func (c *fakeCluster) SetAttributes(ctx context.Context, at inodes.Location, set client.Attributes, _ []string) (inodes.Touched, error) {
	return c.change(ctx, inodes.Operation{Kind: inodes.OperationSetattr, At: at.Ref, Attributes: set})
}

func (c *fakeCluster) Move(ctx context.Context, from, to inodes.Location, _ bool, _ protocol.Keeping) (result inodes.Touched, _ error) {
	err := c.request(ctx, false, func() error {
		id, err := c.tree.move(from.Ref, to.Ref)
		if err == nil {
			c.log = append(c.log, "move")
		}
		result.Inodes = c.touched(id, from.Dir, to.Dir)
		return err
	})
	return result, err
}
