package peer

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/transport"
)

// Request says what is asked of whom.
type Request struct {
	Route protocol.Route
	To    protocol.Target // with no ID, any daemon of the cluster at the URL is meant
	// Target is path and query; "" for a route without wildcards and parameters.
	Target string
	// Timeout is how long the transfer may make no progress; 0 leaves that to the context.
	Timeout time.Duration
	// MaxResponse is how many bytes the response has at most, when the caller knows
	// better than the route.
	MaxResponse int64
	// Anybody is for probes, which ask whichever daemon is at the URL for its identity. The request names no node or
	// cluster ID. It uses a new connection, because a pooled one would not show that others can connect.
	Anybody bool
	// InProcess says that the daemon is on this machine. After ConnectInProcess, a long body
	// is handed to it without a socket.
	InProcess bool
	// Role is that of the daemon that is meant, for a route that every daemon serves.
	Role dfs.Role
	// Behind are the DataNodes that the request is passed on to, with their access tokens.
	Behind []protocol.Target
}

// Exchange is one request and its response. Between Begin and Send the caller may add
// to Header, and give it a body.
type Exchange struct {
	Header http.Header
	// Guard ends the exchange when there was no progress for Request.Timeout. Code that transfers bytes must call
	// Guard.Moved. Guard is nil if there is no Timeout.
	Guard *StallGuard

	client  *Client
	req     Request
	request *http.Request
}

// Begin makes a request. The caller must call End when the response has been read.
// Errors: dfs.Invalid for an address that cannot be called.
func (c *Client) Begin(ctx context.Context, request Request) (*Exchange, error) {
	address, err := c.address(&request)
	if err != nil {
		return nil, err
	}
	request.Role = cmp.Or(request.Route.Server, request.Role)
	if c.config.Mint != nil && request.Role == dfs.RoleDataNode {
		// Ticket is the access token.
		request.To.Ticket = c.config.Mint().AccessToken(request.To.ID, accesstoken.Scope{Operation: accesstoken.OperationOf(&request.Route)})
	}
	x := &Exchange{client: c, req: request}
	if request.Timeout > 0 {
		ctx, x.Guard = WatchStall(ctx, request.Timeout)
	}
	x.request, err = http.NewRequestWithContext(ctx, request.Route.Method, "/", nil)
	if err != nil {
		x.End()
		return nil, dfs.Errorf(dfs.Internal, "the request cannot be made: %w", err)
	}
	*x.request.URL, x.request.Host, x.request.Close = address, address.Host, request.Anybody
	x.Header = x.request.Header
	x.identify()
	if trace := dfs.TraceIn(ctx); trace != nil {
		x.Header[protocol.HeaderTrace] = trace
	}
	return x, nil
}

// address puts together where a call goes.
func (c *Client) address(request *Request) (u url.URL, err error) {
	baseURL, err := c.ParseURL(request.To.URL)
	if err != nil {
		return u, err
	}
	target := request.Target
	if target == "" {
		target = request.Route.Pattern
	}
	u.Scheme, u.Host, _ = strings.Cut(baseURL, "://")
	u.RawPath, u.RawQuery, _ = strings.Cut(target, "?")
	if u.Path, err = url.PathUnescape(u.RawPath); err != nil {
		return u, dfs.Errorf(dfs.Invalid, "the request cannot be made: %w", err)
	}
	if u.RawPath == u.Path {
		u.RawPath = "" // nothing is escaped
	}
	return u, nil
}

// identify sets the headers that name the node and the cluster for which the request is meant.
func (x *Exchange) identify() {
	if x.req.Anybody {
		return
	}
	if id := x.req.To.ID; id != "" {
		x.Header.Set(protocol.HeaderNodeID, string(id))
	}
	if cluster := x.client.config.ClusterID(); cluster != "" {
		x.Header.Set(protocol.HeaderClusterID, string(cluster))
	}
}

// SetBody gives the request a body of a length, which must end, or fail, with the
// context of Begin. Nobody touches it any more when Send has returned.
func (x *Exchange) SetBody(body io.ReadCloser, length int64) {
	x.request.Body, x.request.ContentLength = body, length
}

// SetBodies is SetBody for an idempotent request whose body can be produced again. The request is then resent if the
// daemon has just closed the pooled connection.
func (x *Exchange) SetBodies(body func() io.ReadCloser, length int64) {
	x.SetBody(body(), length)
	x.request.GetBody = func() (io.ReadCloser, error) { return body(), nil }
	x.Header["Idempotency-Key"] = nil // a key without a value is not sent
}

// SetJSON gives the request a body of JSON.
func (x *Exchange) SetJSON(text []byte) {
	x.SetBytes("application/json", text)
	if x.req.To.Ticket != "" {
		x.Header.Set(protocol.HeaderDigest, accesstoken.Digest(text))
	}
}

// SetBytes gives the request a body that lies in memory.
func (x *Exchange) SetBytes(contentType string, text []byte) {
	body := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(text)), nil }
	x.request.Body, _ = body()
	x.request.GetBody, x.request.ContentLength = body, int64(len(text))
	x.Header.Set("Content-Type", contentType)
}

// Send signs the request, sends it and returns the response when its head is there; its body
// must be closed. Errors are those of transport.Transport (see NotSent, TimedOut and
// Failure), and dfs.Unauthenticated when somebody else has answered.
func (x *Exchange) Send() (*http.Response, error) {
	request := &x.req
	signature := accesstoken.Sign(x.request, request.To.Ticket, request.Behind)
	response, err := x.way().single.RoundTrip(x.request)
	// No signed response is expected.
	if err != nil || signature.IsZero() || !request.Route.Is(protocol.Proven) || response.StatusCode/100 != 2 {
		return response, err
	}
	return proven(response, signature, cmp.Or(request.MaxResponse, request.Route.ResponseLimit.Bytes))
}

// way chooses the connection pool. An in-process connection has no buffer, so it is used only for a body above
// transport.PromptBody, for which the response is read while the body is sent. It carries one request.
func (x *Exchange) way() *way {
	if x.req.InProcess && x.client.own != nil && x.request.ContentLength > transport.PromptBody {
		x.request.URL.Scheme, x.request.Close = "http", true
		return x.client.own
	}
	return x.client.wayTo(x.request.URL.Scheme, credential.Identity{Role: x.req.Role, ID: x.req.To.ID})
}

// proven reads a response of at most limit bytes, and returns it if the DataNode has signed it.
func proven(response *http.Response, signature accesstoken.Signature, limit int64) (*http.Response, error) {
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, limit))
	if err == nil {
		err = signature.CheckResponse(response.Header, response.StatusCode, body)
	}
	if err != nil {
		return nil, err
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, nil
}

// Context ends with the exchange.
func (x *Exchange) Context() context.Context { return x.request.Context() }

// Stalled tells whether it was the Guard that ended the exchange.
func (x *Exchange) Stalled() bool { return x.Guard != nil && x.Guard.Stalled() }

// End ends the exchange, wherever it is.
func (x *Exchange) End() {
	if x.Guard != nil {
		x.Guard.Stop()
	}
}

// Failure says in a few words why there was no response, or not all of one.
func (x *Exchange) Failure(err error) error {
	if x.Stalled() {
		return dfs.Errorf(dfs.Timeout, "no progress for %s", x.req.Timeout)
	}
	if ended := x.Context().Err(); ended != nil {
		return dfs.Errorf(dfs.Unavailable, "the transfer was canceled: %w", ended)
	}
	return &dfs.Error{Code: dfs.Unavailable, Message: Reason(err), Cause: err}
}
