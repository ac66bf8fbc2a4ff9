package probe

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

const (
	// Timeout is how long a daemon has to answer.
	Timeout = 2 * time.Second
	// askTimeout is how long a witness has: it dials, and then says so.
	askTimeout = Timeout + time.Second
)

// Problem is what stands in the way of reaching a daemon: one of the Reach
// constants of package protocol, or "" when it was reached.
type Problem string

// Want says who is to answer. What is empty, or 0, matches any.
type Want struct {
	ID          dfs.NodeID
	Role        dfs.Role
	ClusterID   dfs.ClusterID
	Instance    string // identifies the daemon's directory
	Incarnation uint64 // counts the starts from that directory
	Nonce       uint64 // random for each process
}

// Response is who answered, as far as it said so.
type Response struct {
	protocol.IdentityReply
	// Skew is how far its clock is ahead of the dialler's, beyond what the time
	// between request and answer explains.
	Skew time.Duration
	// Refuses says that a DataNode with the wanted ID did not accept the dialler's access token.
	Refuses bool
	// Slow says that the problem is a timeout, and that the connection was not what timed out. So the
	// daemon, or the dialler itself, may only be short of processor time.
	Slow bool
}

// Dialer dials daemons.
type Dialer struct {
	Peers *peer.Client
	Now   func() time.Time // the clock that others' are compared with; nil means time.Now
}

// Dial sees whether the daemon that is wanted answers at baseURL, on a
// connection of its own: one that is kept open would say nothing of whether
// others can connect. When another daemon answers, the response says which.
func (d *Dialer) Dial(ctx context.Context, baseURL string, want Want) (Response, Problem) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	var resp Response
	requestedAt := d.now()
	response, err := d.get(ctx, baseURL, want, protocol.Identity)
	if err != nil {
		return Response{Slow: isSlow(ctx, err)}, problemOf(ctx, err)
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK: // the identity is checked below
	case http.StatusUnauthorized:
		named := want.refusesWith(response.Header)
		// A DataNode has no access token for another DataNode. So when it probes as a witness, a 401 response that
		// names the wanted node counts as success.
		if named && response.Request.Header.Get(protocol.HeaderGrant) == "" {
			return resp, ""
		}
		return Response{Refuses: named}, protocol.ReachAnother
	case http.StatusTooManyRequests:
		return Response{Slow: true}, protocol.ReachTimeout // somebody is there, but too busy
	default: // some other program
		return resp, protocol.ReachAnother
	}
	if err := protocol.DecodeJSON(response.Body, protocol.Identity.ResponseLimit.Bytes, false, &resp.IdentityReply); err != nil {
		if ctx.Err() != nil {
			return Response{Slow: true}, protocol.ReachTimeout
		}
		return Response{}, protocol.ReachAnother
	}
	resp.Version = dfs.SaidVersion(resp.Version)
	resp.Skew = Skew(time.UnixMilli(resp.Time), requestedAt, d.now())
	if !want.is(&resp.IdentityReply) {
		return resp, protocol.ReachAnother
	}
	return resp, ""
}

func (d *Dialer) get(ctx context.Context, baseURL string, want Want, route protocol.Route) (*http.Response, error) {
	x, err := d.Peers.Begin(ctx, peer.Request{Route: route, Role: want.Role, To: protocol.Target{ID: want.ID, URL: baseURL}, Anybody: true})
	if err != nil {
		return nil, err
	}
	return x.Send() // it ends with ctx
}

func (d *Dialer) now() time.Time {
	if d.Now == nil {
		return time.Now()
	}
	return d.Now()
}

// is tells whether an identity matches w. A daemon that belongs to no cluster yet matches any cluster ID.
func (w *Want) is(who *protocol.IdentityReply) bool {
	return (w.ID == "" || w.ID == who.ID) &&
		(w.Role == "" || w.Role == who.Role) &&
		(w.ClusterID == "" || who.ClusterID == "" || w.ClusterID == who.ClusterID) &&
		(w.Instance == "" || w.Instance == who.Instance) &&
		(w.Incarnation == 0 || w.Incarnation == who.Incarnation) &&
		(w.Nonce == 0 || w.Nonce == who.Nonce)
}

// refusesWith tells whether a rejection with this header is of the DataNode that is wanted.
func (w *Want) refusesWith(header http.Header) bool {
	cluster := dfs.ClusterID(header.Get(protocol.HeaderClusterID))
	return w.Role == dfs.RoleDataNode && header.Get(protocol.HeaderNodeID) == string(w.ID) &&
		(w.ClusterID == "" || cluster == "" || w.ClusterID == cluster)
}

// Skew returns how far a remote clock is certainly ahead of ours, or behind if negative. The remote clock showed
// theirs at some moment between requestedAt and responded, so any time in that interval gives 0.
func Skew(theirs, requestedAt, responded time.Time) time.Duration {
	switch asked, answered := requestedAt.Truncate(time.Millisecond), responded; {
	case theirs.Before(asked):
		return theirs.Sub(asked)
	case theirs.After(answered):
		return theirs.Sub(answered)
	}
	return 0
}

// isSlow computes Response.Slow. A timeout while connecting does not count, because the kernel accepts connections
// however busy the daemon is. The exception is when the deadline of the whole attempt has passed too: the dial
// timeout is shorter than that, so the dialler itself must have been delayed.
func isSlow(ctx context.Context, err error) bool {
	var failed *net.OpError
	notConnected := errors.As(err, &failed) && failed.Op == "dial"
	deadline, _ := ctx.Deadline() // after a pause, ctx.Err may not be set yet
	return time.Until(deadline) <= 0 || peer.TimedOut(err) && !notConnected
}

func problemOf(ctx context.Context, err error) Problem {
	if ctx.Err() != nil || peer.TimedOut(err) {
		return protocol.ReachTimeout
	}
	if dfs.CodeOf(err) == dfs.Unauthenticated {
		return protocol.ReachAnother
	}
	return protocol.ReachNobody
}

// Witness is a daemon that may be asked to dial somebody.
type Witness struct {
	ID   dfs.NodeID
	URL  string
	Role dfs.Role
}

// Ask has a witness probe an address. ok is false if the witness gave no result: it cannot be reached, is busy, or
// is another daemon than expected.
func (d *Dialer) Ask(ctx context.Context, witness Witness, request protocol.ReachRequest) (reached, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var reply protocol.ReachReply
	to := protocol.Target{ID: witness.ID, URL: witness.URL}
	if err := d.Peers.Ask(ctx, peer.Request{Route: protocol.Reach, Role: witness.Role, To: to}, request, &reply); err != nil {
		return false, false
	}
	return reply.Reached, true
}
