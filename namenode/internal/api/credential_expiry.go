package api

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Time returns the time by which credentials are issued and expire. It must not be called with
// the state machine's lock held.
func (g *Guard) Time() time.Time {
	now, _ := g.TimeOfDay()
	return now
}

// requestTime is the time against which the credential of a request is checked.
type requestTime struct {
	now time.Time
	// final is false on a follower, whose clock nobody confirms, if the request can go to the leader. A credential
	// that seems expired then causes a redirect, not a rejection.
	final bool
}

func (g *Guard) timeOfRequest(route *protocol.Route) requestTime {
	now, leads := g.TimeOfDay()
	return requestTime{now: now, final: leads || route.Rule == protocol.AnyNode}
}

// viewOf returns the caller's view of the state, as fsm.State.As does, but also refuses a credential that has expired.
// For a credential that is going to expire, it sets caller.Expires.
func viewOf(s *fsm.State, caller *Caller, at requestTime) (fsm.View, error) {
	view, err := s.As(caller.By)
	if err != nil || !view.Limited() {
		return view, err
	}
	expires := s.ExpiryOf(caller.By)
	if expires == 0 {
		return view, nil
	}
	left := time.UnixMilli(expires).Sub(at.now)
	switch {
	case left > 0:
		caller.Expires = time.Now().Add(left)
		return view, nil
	case !at.final:
		return view, NotLeader()
	case dfs.IsTemporaryID(caller.By.Credential):
		return view, access.Ended(caller.By.Credential)
	}
	return view, dfs.Errorf(dfs.Unauthenticated, "the S3 credential %s has expired", caller.By.Credential)
}
