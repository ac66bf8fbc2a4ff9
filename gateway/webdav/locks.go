package webdav

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxLockSeconds = 3600 // bounds how long the lock of a dead client keeps others out
	releaseTimeout = 5 * time.Second
)

// tokenOf writes the number of a lock as a UUID, which is what clients expect: its upper 16 bits in the first group,
// and its lower 48 in the last.
func tokenOf(l client.HeldLock) string {
	return fmt.Sprintf("opaquelocktoken:%08x-0000-8000-8000-%012x", l.Token>>48, l.Token&(1<<48-1))
}

// locksAt returns the locks that cover a path or lie below it, as far as the user may see them.
func (c *request) locksAt(path dfs.Path) ([]client.HeldLock, error) {
	locks, err := c.user.Locks(c.Context, path.String())
	hidden := errors.Is(err, fs.ErrPermission) && c.user.Name != "" // an anonymous user gets the error, and may log in
	if missing(err) || hidden {
		return nil, nil
	}
	return locks, err
}

// covering returns the locks that cover a path: its own, and the deep locks of its ancestors. It filters in place.
func covering(locks []client.HeldLock, path string) []client.HeldLock {
	return slices.DeleteFunc(locks, func(l client.HeldLock) bool {
		covers := l.Path == path || (l.Deep && below(path, l.Path))
		return !covers
	})
}

func below(path, dir string) bool { return strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/") }

// lock serves LOCK. With a body it takes a new lock, and creates an empty file if the path is free; without one it
// refreshes a lock.
func (c *request) lock() error {
	info, given, err := c.document("lockinfo")
	if err := cmp.Or(err, c.checkChange()); err != nil {
		return err
	}
	if !given {
		return c.refresh()
	}
	l, err := c.wantedLock(info)
	if err != nil {
		return err
	}
	lease, err := c.user.Lock(c.Context, l.Path, client.LockOptions{
		Owner: l.Owner, Deep: l.Deep, Shared: l.Shared, TTL: time.Duration(l.Seconds) * time.Second,
	})
	if err != nil {
		return err
	}
	l.Token = lease.Token
	status := http.StatusOK
	if !c.exists { // RFC 4918, section 7.3
		options := client.UploadOptions{Anchor: parentMustExist, If: client.Condition{Tokens: []uint64{l.Token}}}
		_, err := c.user.Upload(c.Context, l.Path, strings.NewReader(""), options)
		if err == nil {
			status = http.StatusCreated
		} else if !errors.Is(err, client.ErrExists) { // a file that has appeared meanwhile is simply locked
			c.release(l)
			return c.explainChange(err)
		}
	}
	c.Header().Set("Lock-Token", "<"+tokenOf(l)+">")
	c.replyLock(status, l)
	return nil
}

// wantedLock returns the lock that the element lockinfo and the headers Timeout and Depth ask for, without a token.
func (c *request) wantedLock(info node) (l client.HeldLock, err error) {
	scope, _ := info.child("lockscope")
	kind, _ := info.child("locktype")
	_, write := kind.child("write")
	_, exclusive := scope.child("exclusive")
	_, l.Shared = scope.child("shared")
	if !write || l.Shared == exclusive { // it needs exactly one of the two scopes
		return l, dfs.Errorf(dfs.Invalid, "lockinfo must have the locktype write, and the lockscope exclusive or shared")
	}
	if owner, ok := info.child("owner"); ok {
		l.Owner = owner.String()
	}
	l.Path = c.path.String()
	l.Seconds = maxLockSeconds
	first, _, _ := strings.Cut(c.header("Timeout"), ",")
	if seconds, err := strconv.Atoi(strings.TrimPrefix(strings.TrimSpace(first), "Second-")); err == nil {
		l.Seconds = max(1, min(seconds, maxLockSeconds))
	}
	l.Deep, err = c.deep()
	return l, err
}

// refresh restarts the timeout of a lock. The length of the timeout cannot be changed.
func (c *request) refresh() error {
	locks := covering(c.submitted, c.path.String())
	if len(locks) != 1 {
		return refuse(http.StatusPreconditionFailed, "a LOCK without a body refreshes one of your locks; name its token in the If header")
	}
	if err := c.user.Renew(c.Context, locks[0].Token); err != nil {
		return c.explainChange(err)
	}
	c.replyLock(http.StatusOK, locks[0])
	return nil
}

func (c *request) replyLock(status int, l client.HeldLock) {
	c.replyXML(status, "prop", tag("lockdiscovery", c.discovery([]client.HeldLock{l}, c.entry)))
}

// discovery returns the content of the property lockdiscovery, for locks that cover the entry e.
func (c *request) discovery(locks []client.HeldLock, e client.Entry) string {
	var b strings.Builder
	for _, l := range locks {
		scope, depth := "<D:exclusive/>", "0"
		if l.Shared {
			scope = "<D:shared/>"
		}
		if l.Deep {
			depth = "infinity"
		}
		lockedPath := cmp.Or(e.Path, c.path.String()) // e is zero if LOCK has just created the file
		rootIsDir := e.IsDir() || below(lockedPath, l.Path)
		root := href(c.protocol.root.Name(l.Path), rootIsDir)
		b.WriteString(tag("activelock",
			tag("locktype", "<D:write/>")+tag("lockscope", scope)+tag("depth", depth)+ownerOf(l)+
				tag("timeout", "Second-"+strconv.Itoa(l.Seconds))+
				tag("locktoken", tag("href", tokenOf(l)))+tag("lockroot", tag("href", root))))
	}
	return b.String()
}

// ownerOf returns the owner element that a WebDAV client gave for its lock. Any other owner is plain text, and is
// wrapped in such an element.
func ownerOf(l client.HeldLock) string {
	if l.Owner == "" {
		return ""
	}
	if n, err := parseXML(l.Owner); err == nil && n.name == inDAV("owner") {
		return n.String()
	}
	return tag("owner", escape(l.Owner))
}

func (c *request) unlock() error {
	token := strings.Trim(c.header("Lock-Token"), "<> ")
	if token == "" {
		return dfs.Errorf(dfs.Invalid, "UNLOCK needs the header Lock-Token")
	}
	locks, err := c.locksAt(c.path)
	if err != nil {
		return err
	}
	locks = covering(locks, c.path.String())
	i := slices.IndexFunc(locks, func(l client.HeldLock) bool { return tokenOf(l) == token })
	if i < 0 {
		return dfs.Errorf(dfs.Conflict, "%.200q has no such lock; it was released or has expired", c.Request.URL.Path)
	}
	err = c.user.Release(c.Context, locks[i].Token)
	if errors.Is(err, client.ErrConflict) && !c.owns(locks[i]) {
		return dfs.Errorf(dfs.Forbidden, "another key holds this lock; wait until it ends, or ask an admin")
	} else if err != nil {
		return err
	}
	c.WriteHeader(http.StatusNoContent)
	return nil
}

// releaseRemoved releases the submitted locks at or below the path that was just deleted or moved. The cluster's
// locks are on paths, and would otherwise stay there.
func (c *request) releaseRemoved() {
	for _, l := range c.submitted {
		if l.Path == c.path.String() || below(l.Path, c.path.String()) {
			c.release(l)
		}
	}
}

// release ends a lock, also if the client has disconnected, since nobody else would do it.
func (c *request) release(l client.HeldLock) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Context), releaseTimeout)
	defer cancel()
	if err := c.user.Release(ctx, l.Token); err != nil {
		c.protocol.gateway.Logger.Debug("a lock is left to expire", "path", l.Path, "error", err)
	}
}
