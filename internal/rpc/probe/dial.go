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
	// askTimeout is how long a witness has to run its probe and to report the result.
	askTimeout = Timeout + time.Second
)

// Problem is what stands in the way of reaching a daemon: one of the Reach
// constants of package protocol, or "" when it was reached.
type Problem string

// Want describes the daemon that should respond. A field that is empty, or 0, matches any value.
type Want struct {
	ID          dfs.NodeID
	Role        dfs.Role
	ClusterID   dfs.ClusterID
	Instance    string // identifies the daemon's directory
	Incarnation uint64 // counts the starts from that directory
	Nonce       uint64 // random for each process
}

// Response is what a probe has learned about the daemon that responded.
type Response struct {
	protocol.IdentityReply
	// Skew is how far that daemon's clock is certainly ahead of the dialler's; see the function Skew.
	Skew time.Duration
	// Refuses says that a DataNode with the wanted ID did not accept the dialler's access token.
	Refuses bool
	// Slow says that the probe timed out in a way that does not prove a network fault: the daemon, or the dialler
	// itself, may only be short of processor time.
	Slow bool
}

// Dialer dials daemons.
type Dialer struct {
	Peers *peer.Client
	Now   func() time.Time // the local clock, for Response.Skew; nil means time.Now
}

// Dial checks whether the wanted daemon responds at baseURL. It uses a new connection, because a pooled one would not
// show that others can connect. When another daemon responds, the Response holds that daemon's identity.
func (d *Dialer) Dial(ctx context.Context, baseURL string, want Want) (Response, Problem) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	requestedAt := d.now()
	response, err := d.get(ctx, baseURL, want)
	if err != nil {
		return Response{Slow: isSlow(ctx, err)}, problemOf(ctx, err)
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK: // the identity is checked below
	case http.StatusUnauthorized:
		fromWanted := want.matchesRejection(response.Header)
		sentToken := response.Request.Header.Get(protocol.HeaderGrant) != ""
		// A DataNode has no access token for another DataNode. So when it probes as a witness, a 401 response from
		// the wanted node counts as success.
		if fromWanted && !sentToken {
			return Response{}, ""
		}
		return Response{Refuses: fromWanted}, protocol.ReachAnother
	case http.StatusTooManyRequests:
		return Response{Slow: true}, protocol.ReachTimeout // somebody is there, but too busy
	default: // some other program
		return Response{}, protocol.ReachAnother
	}
	const strict = false
	var result Response
	err = protocol.DecodeJSON(response.Body, protocol.Identity.ResponseLimit.Bytes, strict, &result.IdentityReply)
	if err != nil {
		if ctx.Err() != nil {
			return Response{Slow: true}, protocol.ReachTimeout
		}
		return Response{}, protocol.ReachAnother
	}
	result.Version = dfs.SaidVersion(result.Version) // drops a malformed version
	result.Skew = Skew(time.UnixMilli(result.Time), requestedAt, d.now())
	if !want.matches(&result.IdentityReply) {
		return result, protocol.ReachAnother
	}
	return result, ""
}

// get requests the identity of whichever daemon is at baseURL.
func (d *Dialer) get(ctx context.Context, baseURL string, want Want) (*http.Response, error) {
	to := protocol.Target{ID: want.ID, URL: baseURL}
	x, err := d.Peers.Begin(ctx, peer.Request{Route: protocol.Identity, Role: want.Role, To: to, Anybody: true})
	if err != nil {
		return nil, err
	}
	return x.Send() // x.End is not needed for a request without a Timeout
}

func (d *Dialer) now() time.Time {
	if d.Now == nil {
		return time.Now()
	}
	return d.Now()
}

// matches tells whether an identity matches w. A daemon that belongs to no cluster yet matches any cluster ID.
func (w *Want) matches(who *protocol.IdentityReply) bool {
	return (w.ID == "" || w.ID == who.ID) &&
		(w.Role == "" || w.Role == who.Role) &&
		(w.ClusterID == "" || who.ClusterID == "" || w.ClusterID == who.ClusterID) &&
		(w.Instance == "" || w.Instance == who.Instance) &&
		(w.Incarnation == 0 || w.Incarnation == who.Incarnation) &&
		(w.Nonce == 0 || w.Nonce == who.Nonce)
}

// matchesRejection tells whether the header of a rejection names the wanted DataNode, and no other cluster.
func (w *Want) matchesRejection(header http.Header) bool {
	cluster := dfs.ClusterID(header.Get(protocol.HeaderClusterID))
	return w.Role == dfs.RoleDataNode && header.Get(protocol.HeaderNodeID) == string(w.ID) &&
		(w.ClusterID == "" || cluster == "" || w.ClusterID == cluster)
}

// Skew returns how far a remote clock is certainly ahead of ours, or behind if negative. The remote clock showed
// theirs at some moment between requestedAt and responded, so any time in that interval gives 0.
func Skew(theirs, requestedAt, responded time.Time) time.Duration {
	earliest := requestedAt.Truncate(time.Millisecond) // the remote time is sent in whole milliseconds
	switch {
	case theirs.Before(earliest):
		return theirs.Sub(earliest)
	case theirs.After(responded):
		return theirs.Sub(responded)
	}
	return 0
}

// isSlow computes Response.Slow for a request that has failed.
func isSlow(ctx context.Context, err error) bool {
	// The dial timeout is shorter than the deadline of the whole probe. So once that deadline has passed, either the
	// daemon was slow to respond or the dialler itself was delayed.
	deadline, _ := ctx.Deadline() // after a pause of this process, ctx.Err may not be set yet
	if time.Until(deadline) <= 0 {
		return true
	}
	// A timeout while connecting does not count, because the kernel accepts connections however busy the daemon is.
	var failed *net.OpError
	notConnected := errors.As(err, &failed) && failed.Op == "dial"
	return peer.TimedOut(err) && !notConnected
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
	err := d.Peers.Ask(ctx, peer.Request{Route: protocol.Reach, Role: witness.Role, To: to}, request, &reply)
	if err != nil {
		return false, false
	}
	return reply.Reached, true
}
