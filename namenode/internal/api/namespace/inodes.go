package namespace

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// The handlers in this file serve mounts, which name things by a dfs.Ref: the inode of a directory, and a name in it.
// An inode can lie outside the root of the caller's key. The handlers notice that when c.Shown returns "" for its path.

// refOf reads the parameters dir, path and inode. With dir, path is a name in that directory. Without, it is absolute.
func (n *Namespace) refOf(c *api.Request) (dfs.Ref, error) {
	dir, err := c.Index(protocol.QueryDir)
	inode, bad := c.Index(protocol.QueryInode)
	ref := dfs.Ref{Dir: dir, Name: c.Query.Get(protocol.QueryPath), Inode: inode}
	if err := cmp.Or(err, bad); err != nil {
		return ref, err
	}
	if dir != 0 {
		return ref, nil
	}
	path, err := c.Path()
	ref = fsm.RefOf(path)
	ref.Inode = inode
	return ref, err
}

func outsideRoot() error {
	return dfs.Errorf(dfs.Conflict, "that inode is not below the root of this key; look its name up again")
}

func inodeOf(c *api.Request, inode fsm.Inode) protocol.Inode {
	inode.Path = c.Shown(inode.Path)
	shown := protocol.Inode{
		Entry: entryOf(inode.Entry), Changed: inode.Changed, Modified: inode.Modified, Deleted: inode.Deleted,
	}
	if inode.Directory {
		shown.Subdirectories = inode.Subdirectories
	}
	return shown
}

func (n *Namespace) getInode(c *api.Request) (api.Reply, error) {
	ref, err := n.refOf(c)
	if err != nil {
		return api.Reply{}, err
	}
	var response protocol.Inodes
	err = n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) error {
		// Check both the name and the inode against the caller's root: an open file is found by its inode alone.
		if path, err := v.Locate(ref); err == nil {
			if c.Shown(path.String()) == "" {
				return outsideRoot()
			}
			c.Reads(path)
		}
		found, err := v.Inode(ref)
		response = protocol.Inodes{Inodes: []protocol.Inode{inodeOf(c, found)}, Index: s.AppliedIndex()}
		if err == nil && response.Inodes[0].Path == "" {
			return outsideRoot()
		}
		return err
	})
	return api.OK(response), err
}

// listInodes returns the directory itself, and then a page of what is in it.
func (n *Namespace) listInodes(c *api.Request) (api.Reply, error) {
	ref, err := n.refOf(c)
	if err != nil {
		return api.Reply{}, err
	}
	if err := c.Account.Take(c.Context(), 2*shortPage); err != nil {
		return api.Reply{}, err
	}
	var response protocol.Inodes
	err = n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) error {
		path, err := v.Locate(ref)
		if err != nil {
			return err
		}
		if c.Shown(path.String()) == "" {
			return outsideRoot()
		}
		c.Reads(path)
		dir, err := v.Inode(ref)
		if err != nil {
			return err
		}
		entries, more, err := listUpTo(v, path, c.Query.Get(protocol.QueryCursor), protocol.DefaultListLimit, shortPage)
		response = protocol.Inodes{Inodes: make([]protocol.Inode, 0, 1+len(entries)), Index: s.AppliedIndex()}
		response.Inodes = append(response.Inodes, inodeOf(c, dir))
		if c.By.Session.Token != 0 { // a mount with a session is also told the replication of new files here
			policy, _ := s.PolicyIn(dir.Inode)
			response.Replication = policy.Redundancy().Replication()
		}
		for _, inode := range v.InodesIn(path, entries) {
			response.Inodes = append(response.Inodes, inodeOf(c, inode))
		}
		if more && err == nil {
			response.Cursor = entries[len(entries)-1].Name
		}
		return err
	})
	return api.OK(response), err
}

// admitRefs refuses what lies outside the root of the key, and notes the paths for the audit log. All else is for
// Apply to validate.
func (n *Namespace) admitRefs(c *api.Request, refs ...dfs.Ref) error {
	return n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error {
		for _, ref := range refs {
			if len(ref.Name) > dfs.MaxNameLength {
				return dfs.CheckName(ref.Name)
			}
			if path, err := v.Locate(ref); err == nil {
				c.Paths = append(c.Paths, path)
				if c.Shown(path.String()) == "" {
					return outsideRoot()
				}
			}
		}
		return nil
	})
}

// changeNames is changeInodes after a check of the mount's cache. The mount has resolved its paths from that cache, and
// expected lists the names that it has relied on. Each must still lead to the same inode. The check comes before the
// command enters the log, so a rename may be applied in between. Such a rename is concurrent with the request, as it
// could be on a local disk. A retry goes on even if the check fails, so that it gets its remembered result.
func (n *Namespace) changeNames(c *api.Request, command fsm.Command, expected []dfs.Ref, refs ...dfs.Ref) (api.Reply, error) {
	check := func() error {
		return n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error {
			for _, ref := range expected {
				found, err := v.Inode(dfs.Ref{Dir: ref.Dir, Name: ref.Name})
				if err != nil || found.Inode != ref.Inode || c.Shown(found.Path) == "" {
					return dfs.Errorf(dfs.Conflict, "%.200q does not lead to inode %d any more; look the path up again", ref.Name, ref.Inode)
				}
			}
			return nil
		})
	}
	if err := n.State.Confirmed(c.Context(), check); err != nil {
		if _, _, repeated := n.State.Remembered(c.RequestInfo(), command); !repeated {
			return api.Reply{}, err
		}
	}
	return n.changeInodes(c, command, refs...)
}

// changeInodes proposes a command that names refs, of which the last is its target. It responds with the new state of
// the inodes that the command has touched.
func (n *Namespace) changeInodes(c *api.Request, command fsm.Command, refs ...dfs.Ref) (api.Reply, error) {
	if err := n.admitRefs(c, refs...); err != nil {
		return api.Reply{}, err
	}
	result, err := n.State.Propose(c.Context(), command, c.RequestInfo())
	if err != nil {
		return api.Reply{}, err
	}
	response := protocol.Inodes{Inodes: []protocol.Inode{}, Inode: result.ID}
	target := refs[len(refs)-1]
	touched := touchedRefs(command, refs[0], target, result.ID)
	var openedIn dfs.Path // if the command makes and opens a file, its directory; else zero
	// An error is ignored: the change has happened, even if the caller's key is gone by now.
	_ = n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) error {
		response.Index = s.AppliedIndex()
		seen := make(map[uint64]bool)
		for _, ref := range touched {
			found, err := v.Inode(ref)
			if err != nil || seen[found.Inode] || c.Shown(found.Path) == "" {
				continue
			}
			seen[found.Inode] = true
			response.Inodes = append(response.Inodes, inodeOf(c, found))
		}
		if made, ok := command.(*fsm.MakeNode); ok && made.Session != 0 {
			if dir, err := v.Locate(dfs.Ref{Dir: target.Dir}); err == nil {
				openedIn = dir
			}
		}
		return nil
	})
	if !openedIn.IsZero() {
		response.FreeSpace = n.spaceToWrite(c, openedIn)
	}
	return api.OK(response), nil
}

// touchedRefs returns what a command has changed. The first is resultInode, the inode that the command's result names:
// the one that was made at target, or that has lost that name. Only a move and an exchange use source.
func touchedRefs(command fsm.Command, source, target dfs.Ref, resultInode uint64) []dfs.Ref {
	result := dfs.Ref{Dir: target.Dir, Name: target.Name, Inode: resultInode}
	sourceDir, targetDir := dfs.Ref{Dir: source.Dir}, dfs.Ref{Dir: target.Dir}
	switch command.(type) {
	case *fsm.ExchangeNames:
		return []dfs.Ref{result, {Dir: source.Dir, Name: source.Name}, targetDir, sourceDir}
	case *fsm.MoveName: // result is what was replaced; what was moved now has the target's name
		return []dfs.Ref{result, {Dir: target.Dir, Name: target.Name}, targetDir, sourceDir}
	case *fsm.MakeNode, *fsm.LinkName, *fsm.RemoveName:
		return []dfs.Ref{result, targetDir}
	}
	return []dfs.Ref{result}
}

func (n *Namespace) makeNode(c *api.Request) (api.Reply, error) {
	var r protocol.MakeNodeRequest
	if err := c.Decode(&r); err != nil {
		return api.Reply{}, err
	}
	p := parser{request: c}
	p.text("the target", r.Target, dfs.MaxPathLength)
	if p.err != nil {
		return api.Reply{}, p.err
	}
	command := &fsm.MakeNode{At: r.At, Directory: r.Directory, Target: r.Target, Attributes: r.Attributes, Session: r.Session}
	if r.Unfinished {
		command.Unfinished = new(fsm.Unfinished)
	}
	n.State.Read(func(s *fsm.State) {
		if policy, _ := s.PolicyIn(r.At.Dir); policy != nil {
			command.Replication = policy.Redundancy().Replication()
		}
	})
	return n.changeNames(c, command, r.Expect, r.At)
}

func (n *Namespace) linkName(c *api.Request) (api.Reply, error) {
	var r protocol.LinkNameRequest
	if err := c.Decode(&r); err != nil {
		return api.Reply{}, err
	}
	return n.changeNames(c, &fsm.LinkName{Source: r.Source, To: r.To}, r.Expect, r.Source, r.To)
}

func (n *Namespace) removeName(c *api.Request) (api.Reply, error) {
	var r protocol.RemoveNameRequest
	if err := c.Decode(&r); err != nil {
		return api.Reply{}, err
	}
	return n.changeNames(c, &fsm.RemoveName{At: r.At, Directory: r.Directory, Keep: fsm.Keeping(r.Keep)}, r.Expect, r.At)
}

func (n *Namespace) moveName(c *api.Request) (api.Reply, error) {
	var r protocol.MoveNameRequest
	if err := c.Decode(&r); err != nil {
		return api.Reply{}, err
	}
	if r.Exchange {
		return n.exchangeNames(c, &r)
	}
	return n.changeNames(c, &fsm.MoveName{From: r.From, To: r.To, Replace: r.Replace, Keep: fsm.Keeping(r.Keep)}, r.Expect, r.From, r.To)
}

func (n *Namespace) exchangeNames(c *api.Request, r *protocol.MoveNameRequest) (api.Reply, error) {
	if r.Replace || r.Keep != (protocol.Keeping{}) {
		return api.Reply{}, dfs.Errorf(dfs.Invalid, "an exchange replaces nothing; leave out replace and keep")
	}
	return n.changeNames(c, &fsm.ExchangeNames{A: r.From, B: r.To}, r.Expect, r.From, r.To)
}

func (n *Namespace) changeNode(c *api.Request) (api.Reply, error) {
	var r protocol.ChangeNodeRequest
	if err := c.Decode(&r); err != nil {
		return api.Reply{}, err
	}
	p := parser{request: c}
	p.names("the name of an attribute", r.Remove)
	if p.err != nil {
		return api.Reply{}, p.err
	}
	return n.changeInodes(c, &fsm.ChangeNode{At: r.At, Set: r.Set, Remove: r.Remove}, r.At)
}

// waitingFor returns a context that ends after so many milliseconds, or eventWait at most.
func waitingFor(c *api.Request, milliseconds uint64) (context.Context, context.CancelFunc) {
	milliseconds = min(milliseconds, uint64(eventWait.Milliseconds()))
	return context.WithTimeout(c.Context(), time.Duration(milliseconds)*time.Millisecond)
}

// lockFile sets or tests a file lock. It looks for a conflict before it proposes, so that waiting costs no log
// entries. It revokes a conflicting lock whose session is unresponsive. It reports a conflict, or the result of a
// test, only after ReadIndex has confirmed that the state is current.
func (n *Namespace) lockFile(c *api.Request) (api.Reply, error) {
	var r protocol.LockFileRequest
	if err := c.Decode(&r); err != nil {
		return api.Reply{}, err
	}
	if err := cmp.Or(r.Lock.Check(), n.admitRefs(c, r.At)); err != nil {
		return api.Reply{}, err
	}
	waiting, cancel := waitingFor(c, r.Wait)
	defer cancel()
	// The session whose locks were last revoked. That is not tried twice, because a renewal may have saved the locks.
	var revoked uint64
	for {
		var conflict *dfs.FileLock
		findConflict := func() error {
			return n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) (err error) {
				conflict, err = v.ConflictingLock(r.At, &r.Lock)
				return err
			})
		}
		unlocks := n.State.Unlocks() // taken before findConflict, so that no unlock is missed
		err := findConflict()
		blocked := err == nil && conflict != nil
		if !r.Test && !blocked { // let Apply grant the lock or report the error
			return n.changeInodes(c, &fsm.LockFile{At: r.At, Lock: r.Lock}, r.At)
		}
		mayRevoke := conflict != nil && conflict.Session != revoked
		if mayRevoke && n.revokeIfUnresponsive(c, r.At, conflict.Session) {
			revoked = conflict.Session
			continue
		}
		if r.Test || waiting.Err() != nil { // it is time to respond
			if err := n.State.ReadIndex(c.Context()); err != nil {
				return api.Reply{}, err
			}
			err := findConflict()
			if err == nil && conflict == nil && !r.Test {
				continue // the conflict has just ended, so the lock can be taken after all
			}
			return api.OK(protocol.Inodes{Inodes: []protocol.Inode{}, Conflict: conflict}), err
		}
		select {
		case <-unlocks:
		case <-waiting.Done():
		}
	}
}

// revokeIfUnresponsive revokes the locks of a session on a file if that session is unresponsive. It tells whether it
// has proposed the revocation.
func (n *Namespace) revokeIfUnresponsive(c *api.Request, at dfs.Ref, session uint64) bool {
	var file fsm.Inode
	err := n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) (err error) {
		file, err = v.Inode(at)
		return err
	})
	if err != nil {
		return false // lockFile meets the same error when it looks at the file again
	}
	l := n.Leading()
	return l != nil && l.RevokeIfUnresponsive(session, file.Inode)
}

// asLease presents the file lock of a mount as a lease, so that listLocks can list both kinds together. Its token is
// that of the mount's session.
func asLease(held *fsm.HeldFileLock) *lease.Lease {
	what := fmt.Sprintf("fcntl of bytes %d to %d", held.Start, held.End)
	if held.Flock {
		what = "flock"
	} else if held.End == dfs.MaxOffset {
		what = fmt.Sprintf("fcntl from byte %d", held.Start)
	}
	l := *held.Holder
	l.Lock = lease.Lock{Path: held.Path, Owner: fmt.Sprintf("%s, pid %d, %s", l.Owner, held.PID, what), Shared: held.Kind == dfs.LockShared}
	return &l
}

// invalidations returns the inodes below a directory that have changed since a log index, and waits
// for the first. Without since it returns the index to begin with.
func (n *Namespace) invalidations(c *api.Request) (api.Reply, error) {
	top, err := c.Index(protocol.QueryDir)
	since, badSince := c.Index(protocol.QuerySince)
	wait, badWait := c.Index(protocol.QueryWait)
	if err := cmp.Or(err, badSince, badWait); err != nil {
		return api.Reply{}, err
	}
	page := protocol.InvalidationPage{Changes: []protocol.Invalidation{}, Index: since}
	if since == 0 {
		n.State.Read(func(s *fsm.State) { page.Index = s.AppliedIndex() })
		wait = 0
	}
	waiting, cancel := waitingFor(c, wait)
	defer cancel()
	for {
		all, through, news, err := n.State.Invalidations(page.Index)
		if err != nil {
			return api.Reply{}, err
		}
		if page.Changes, err = n.changesBelow(c, top, all); err != nil {
			return api.Reply{}, err
		}
		page.Index = through
		if len(page.Changes) > 0 || waiting.Err() != nil {
			// A change takes about 64 bytes.
			return api.OK(page), c.Account.Take(c.Context(), 64*int64(len(page.Changes)))
		}
		select {
		case <-news:
			<-time.After(eventPause)
		case <-waiting.Done():
		}
	}
}

// changesBelow returns the latest change of each inode below the directory top, which the caller must be allowed to
// read.
func (n *Namespace) changesBelow(c *api.Request, top uint64, all []fsm.Invalidation) ([]protocol.Invalidation, error) {
	changes := []protocol.Invalidation{}
	err := n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) error {
		path, err := v.Locate(dfs.Ref{Dir: top})
		if err != nil {
			return err
		}
		if err := v.Authorize(dfs.RightRead, path); err != nil {
			return err
		}
		below := make(map[uint64]bool)   // caches whether a directory lies under top
		position := make(map[uint64]int) // of each inode in changes
		for _, change := range all {
			isBelow, cached := below[change.Dir]
			if !cached {
				isBelow = s.Concerns(top, change.Dir)
				below[change.Dir] = isBelow
			}
			if !isBelow {
				continue
			}
			if i, listed := position[change.Inode]; listed {
				changes[i].Index = change.Index
			} else {
				position[change.Inode] = len(changes)
				changes = append(changes, protocol.Invalidation{Inode: change.Inode, Index: change.Index})
			}
		}
		return nil
	})
	return changes, err
}
