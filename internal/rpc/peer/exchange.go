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
	// MaxResponse, if set, replaces the route's limit on the bytes of the response.
	MaxResponse int64
	// Anybody is for probes, which ask whichever daemon is at the URL for its identity. The request names no node or
	// cluster ID. It uses a new connection, because a pooled one would not show that others can connect.
	Anybody bool
	// InProcess says that the daemon is on this machine. If Client.ConnectInProcess has been called, a long body is
	// handed to the daemon without a socket.
	InProcess bool
	// Role is the role of the called daemon. It is needed only for a route that every daemon serves.
	Role dfs.Role
	// Behind are the later DataNodes of a write pipeline, with their access tokens.
	Behind []protocol.Target
}

// Exchange is one request and its response. Between Begin and Send the caller may add
// to Header, and give it a body.
type Exchange struct {
	Header http.Header
	// Guard ends the exchange when there was no progress for Request.Timeout. Code that transfers bytes must call
	// Guard.Moved. Guard is nil if there is no Timeout.
	Guard *StallGuard

	client      *Client
	request     Request
	httpRequest *http.Request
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
		scope := accesstoken.Scope{Operation: accesstoken.OperationOf(&request.Route)}
		request.To.Ticket = c.config.Mint().AccessToken(request.To.ID, scope)
	}
	x := &Exchange{client: c, request: request}
	if request.Timeout > 0 {
		ctx, x.Guard = WatchStall(ctx, request.Timeout)
	}
	x.httpRequest, err = http.NewRequestWithContext(ctx, request.Route.Method, "/", nil)
	if err != nil {
		x.End()
		return nil, dfs.Errorf(dfs.Internal, "the request cannot be made: %w", err)
	}
	*x.httpRequest.URL = address // replaces the placeholder "/"
	x.httpRequest.Host = address.Host
	x.httpRequest.Close = request.Anybody // makes the transport use a new connection
	x.Header = x.httpRequest.Header
	x.identify()
	if trace := dfs.TraceIn(ctx); trace != nil {
		x.Header[protocol.HeaderTrace] = trace
	}
	return x, nil
}

// address builds the URL of a request.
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
	if x.request.Anybody {
		return
	}
	if id := x.request.To.ID; id != "" {
		x.Header.Set(protocol.HeaderNodeID, string(id))
	}
	if cluster := x.client.config.ClusterID(); cluster != "" {
		x.Header.Set(protocol.HeaderClusterID, string(cluster))
	}
}

// SetBody gives the request a body of the given length. A Read of the body must not go on blocking after the context
// of Begin has ended. The body is not used any more once Send has returned.
func (x *Exchange) SetBody(body io.ReadCloser, length int64) {
	x.httpRequest.Body, x.httpRequest.ContentLength = body, length
}

// SetBodies is SetBody for an idempotent request whose body can be produced again. The request is then resent if the
// daemon has just closed the pooled connection.
func (x *Exchange) SetBodies(body func() io.ReadCloser, length int64) {
	x.SetBody(body(), length)
	x.httpRequest.GetBody = func() (io.ReadCloser, error) { return body(), nil }
	x.Header["Idempotency-Key"] = nil // lets the transport resend; a header without a value is not sent
}

// SetJSON gives the request a body of JSON. If the request will be signed, SetJSON adds a digest of the body, which
// the signature then covers.
func (x *Exchange) SetJSON(text []byte) {
	x.SetBytes("application/json", text)
	if x.request.To.Ticket != "" {
		x.Header.Set(protocol.HeaderDigest, accesstoken.Digest(text))
	}
}

// SetBytes gives the request a body that lies in memory.
func (x *Exchange) SetBytes(contentType string, text []byte) {
	body := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(text)), nil }
	x.httpRequest.Body, _ = body()
	x.httpRequest.GetBody = body
	x.httpRequest.ContentLength = int64(len(text))
	x.Header.Set("Content-Type", contentType)
}

// Send signs the request, sends it, and returns the response once its header has arrived. The caller must close the
// response's body. Errors are those of transport.Transport (see NotSent, TimedOut and Failure), and
// dfs.Unauthenticated when a response lacks the signature of the called DataNode.
func (x *Exchange) Send() (*http.Response, error) {
	request := &x.request
	signature := accesstoken.Sign(x.httpRequest, request.To.Ticket, request.Behind)
	response, err := x.choosePool().sender.RoundTrip(x.httpRequest)
	if err != nil {
		return response, err
	}
	mustBeSigned := !signature.IsZero() && request.Route.Is(protocol.Proven) && response.StatusCode/100 == 2
	if !mustBeSigned {
		return response, nil
	}
	return verifyResponse(response, signature, cmp.Or(request.MaxResponse, request.Route.ResponseLimit.Bytes))
}

// choosePool returns the connection pool for the request. If that is the in-process pool, it also adapts the request.
//
// An in-process connection has no buffer, so a daemon that responds before it has read the body would block. Such a
// connection is therefore used only for a body above transport.PromptBody, for which the transport reads the response
// while it sends.
func (x *Exchange) choosePool() *connPool {
	local := x.request.InProcess && x.client.own != nil
	if local && x.httpRequest.ContentLength > transport.PromptBody {
		x.httpRequest.URL.Scheme = "http"
		x.httpRequest.Close = true // an in-process connection carries one request
		return x.client.own
	}
	return x.client.poolFor(x.httpRequest.URL.Scheme, credential.Identity{Role: x.request.Role, ID: x.request.To.ID})
}

// verifyResponse reads a response of at most limit bytes into memory, and returns it if the DataNode has signed it.
func verifyResponse(response *http.Response, signature accesstoken.Signature, limit int64) (*http.Response, error) {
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

// Context returns the context of the request. If there is a Guard, a stall or a call of End cancels it.
func (x *Exchange) Context() context.Context { return x.httpRequest.Context() }

// Stalled tells whether it was the Guard that ended the exchange.
func (x *Exchange) Stalled() bool { return x.Guard != nil && x.Guard.Stalled() }

// End stops the Guard, if there is one, and so cancels whatever is left of the transfer.
func (x *Exchange) End() {
	if x.Guard != nil {
		x.Guard.Stop()
	}
}

// Failure turns an error of Send, or of reading the response, into one with a short message: dfs.Timeout after a
// stall, and otherwise dfs.Unavailable.
func (x *Exchange) Failure(err error) error {
	if x.Stalled() {
		return dfs.Errorf(dfs.Timeout, "no progress for %s", x.request.Timeout)
	}
	if ended := x.Context().Err(); ended != nil {
		return dfs.Errorf(dfs.Unavailable, "the transfer was canceled: %w", ended)
	}
	return &dfs.Error{Code: dfs.Unavailable, Message: Reason(err), Cause: err}
}
