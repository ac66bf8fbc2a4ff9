package webdav

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The gateway evaluates conditions against the state that it has just read. It then sends the version and the lock
// tokens that the result depends on with the change (request.condition), so that the NameNodes refuse the change if
// that state has changed meanwhile.

// state is what an If header can ask about a resource.
type state struct {
	resource
	locks []client.HeldLock // the locks that cover the resource
}

// checkIf evaluates the If header of RFC 4918, and collects the tokens that it submits. The header has lists of
// terms, each a lock token or an ETag; it holds if all terms of one list do.
func (c *request) checkIf() error {
	lists, err := parseIf(c.header("If"))
	if err != nil || len(lists) == 0 {
		return err
	}
	holds := false                   // some list holds now
	enforceable := false             // some list holds now, and will still hold if the change is committed
	states := make(map[string]state) // by URL
	for _, l := range lists {
		s, cached := states[l.url]
		if !cached {
			if s, err = c.stateOf(l.url); err != nil {
				return err
			}
			states[l.url] = s
		}
		if c.evaluate(l.terms, s) {
			holds = true
			if c.canEnforce(l.terms, s) {
				enforceable = true
			}
		}
	}
	readOnly := slices.Contains([]string{http.MethodGet, http.MethodHead, "PROPFIND"}, c.Request.Method)
	switch {
	case !holds:
		return refuse(http.StatusPreconditionFailed, "the If header does not hold: a lock has ended or the file has changed; look at it, then try again")
	case !enforceable && !readOnly:
		return refuse(http.StatusNotImplemented, "a change cannot depend on the ETag of another URL, such as its destination; lock that, and send the lock's token too")
	}
	return nil
}

// canEnforce tells whether a list that holds now can be relied on at the commit. The commit checks all
// lock tokens, but only one version: that of the request's own resource. So a list about another URL must either test
// no ETag, or name a lock that the user holds on that URL.
func (c *request) canEnforce(terms []term, s state) bool {
	if s.path == c.path || !slices.ContainsFunc(terms, term.testsETag) {
		return true
	}
	return slices.ContainsFunc(terms, func(t term) bool {
		return slices.ContainsFunc(s.locks, func(l client.HeldLock) bool { return tokenOf(l) == t.token && c.owns(l) })
	})
}

// stateOf looks up the URL of a list; "" means the resource of the request.
func (c *request) stateOf(url string) (s state, err error) {
	s.resource = c.resource
	if url != "" {
		name, err := c.localPath(url)
		if err != nil { // a URL of another server, or a malformed one, has neither an ETag nor locks
			return state{}, nil
		}
		if s.resource, err = c.find(name, followLink); err != nil {
			return s, err
		}
	}
	s.locks, err = c.locksAt(s.path)
	s.locks = covering(s.locks, s.path.String())
	return s, err
}

// evaluate tells whether all terms of a list hold. It also adds to c.condition the list's lock tokens, and the version
// on which a test of the request's own ETag has relied. It does not stop at a false term, because a lock token counts
// as submitted even in a list that does not hold.
func (c *request) evaluate(terms []term, s state) bool {
	holds := true
	for _, t := range terms {
		matches := s.exists && t.etag == gateway.ETag(s.entry)
		if i := slices.IndexFunc(s.locks, func(l client.HeldLock) bool { return tokenOf(l) == t.token }); i >= 0 {
			matches = true
			c.submit(s.locks[i])
		}
		if want := !t.not; matches != want {
			holds = false
		}
	}
	testsOwnETag := s.path == c.path && slices.ContainsFunc(terms, term.testsETag)
	if holds && testsOwnETag {
		c.condition.Version = s.entry.Version
	}
	return holds
}

// submit adds a lock's token to the conditions of the change. It ignores the lock of another key: everybody can
// read a token, so knowing it proves nothing.
func (c *request) submit(l client.HeldLock) {
	if c.owns(l) && !slices.Contains(c.submitted, l) {
		c.submitted = append(c.submitted, l)
		c.condition.Tokens = append(c.condition.Tokens, l.Token)
	}
}

// owns tells whether the user may use a lock. An anonymous user has no key to compare, so the NameNodes decide.
func (c *request) owns(l client.HeldLock) bool { return l.Key == c.user.Name || c.user.Name == "" }

// checkUnchanged evaluates If-Match or else If-Unmodified-Since (RFC 9110, section 13.2.2). With either header, it
// also makes the change depend on the version that it has seen.
func (c *request) checkUnchanged() error {
	holds := true
	if tags := c.tags("If-Match"); tags != nil {
		holds = c.exists && (tags[0] == "*" || slices.Contains(tags, gateway.ETag(c.entry)))
	} else if since, err := http.ParseTime(c.header("If-Unmodified-Since")); err == nil {
		holds = !c.modified().After(since)
	} else {
		return nil
	}
	c.condition.Version = c.entry.Version
	if !holds {
		return refuse(http.StatusPreconditionFailed, "%.200q is not the version that was asked for; look at it, then try again", c.Request.URL.Path)
	}
	return nil
}

// matchesIfNoneMatch tells whether the header If-None-Match names the existing resource.
func (c *request) matchesIfNoneMatch() bool {
	return c.exists && slices.ContainsFunc(c.tags("If-None-Match"), func(tag string) bool {
		return tag == "*" || strings.TrimPrefix(tag, "W/") == gateway.ETag(c.entry)
	})
}

// checkChange evaluates the conditional headers of HTTP for a request that changes something. With any of them, it
// makes the change depend on the version that it has seen.
func (c *request) checkChange() error {
	if c.matchesIfNoneMatch() {
		return refuse(http.StatusPreconditionFailed, "%.200q exists; choose another name, or leave If-None-Match out", c.Request.URL.Path)
	}
	if c.header("If-None-Match") != "" { // a newer version might match the header
		c.condition.Version = c.entry.Version
	}
	return c.checkUnchanged()
}

// tags returns the entity tags in a header, or nil if the header is absent.
func (c *request) tags(header string) (tags []string) {
	for _, line := range c.Request.Header.Values(header) {
		for tag := range strings.SplitSeq(line, ",") {
			tags = append(tags, strings.TrimSpace(tag))
		}
	}
	return tags
}

// modified returns the time of modification in whole seconds, as HTTP dates have it.
func (c *request) modified() time.Time { return c.entry.MTime.Truncate(time.Second) }

// explainChange gives the rejection of a change the status that WebDAV wants. The resource of the request was
// looked up before, so "not found" now means that the parent directory of something new is missing, which is 409.
func (c *request) explainChange(err error) error {
	conditional := c.condition.Version != 0 || len(c.condition.Tokens) > 0
	switch {
	case errors.Is(err, client.ErrExists), conditional && errors.Is(err, client.ErrConflict):
		return rejection{err, http.StatusPreconditionFailed}
	case missing(err):
		return rejection{dfs.Errorf(dfs.Conflict, "%w", err), http.StatusConflict}
	}
	return err
}
