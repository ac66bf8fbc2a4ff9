package leader

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

const (
	maxErrorResponse = 64 << 10 // bytes
	pace             = 4 << 10  // bytes of a response that must come within the timeout of a try
)

// verdict is what one try means for the call. A verdict that is not final has the call go on.
type verdict struct {
	err    error
	final  bool   // the call is over: done when err is nil, refused otherwise
	spoken bool   // err is a NameNode's own rejection, with its error code
	maybe  bool   // a mutation may have been carried out all the same
	hint   string // base URL of the leader, or ""

	stranger   bool // what answered is not a NameNode
	noNameNode bool // the connection was refused, or another program has responded
	over       bool // the caller's context ended the try
	failedOver bool // the try was ended because hint has taken over
}

// try sends the task to one NameNode and evaluates the response.
func (c *Caller) try(ctx context.Context, t *task, baseURL string) verdict {
	x, err := t.begin(ctx, c.peers, baseURL)
	if err != nil {
		return verdict{err: err, final: true}
	}
	watch := c.watchFailover(t, baseURL, x)
	defer watch.stop()
	c.session.setHeaders(x.Header)
	if c.pins.Load() { // this client pins the files that it reads
		x.Header.Set(protocol.HeaderPins, "1")
	}
	response, err := x.Send()
	if err != nil {
		v := c.noResponse(ctx, t, baseURL, x, err)
		v.maybe = !peer.NotSent(err)
		return v
	}
	defer response.Body.Close()
	x.Guard.Moved()
	watch.responding.Store(true)
	if !fromNameNode(response) {
		return c.stranger(t, baseURL, response)
	}
	if err := c.known.responded(baseURL, response.Header.Get(protocol.HeaderClusterID)); err != nil {
		// A configured address is the operator's to fix. One that was learnt may
		// have passed on to another cluster long ago.
		return verdict{err: err, final: !c.known.forget(baseURL)}
	}
	if response.StatusCode/100 != 2 {
		v := c.rejection(response)
		t.freeing = t.freeing || dfs.ReasonOf(v.err) == dfs.Freeing
		if t.maybe && !t.route.Is(protocol.Harmless) && dfs.CodeOf(v.err) == dfs.Unauthenticated {
			v.err = dfs.Errorf(dfs.UnknownOutcome, "it may have happened, and no NameNode can confirm it any more: %w", v.err)
		}
		return v
	}
	c.recordChunkSize(response.Header.Get(protocol.HeaderChunkSize))
	if t.needsLeader() {
		c.session.recordGeneration(response.Header.Get(protocol.HeaderGeneration))
	}
	body := &watchedBody{r: x.Guard.Paced(response.Body, pace)}
	err = t.decode(body, response.ContentLength)
	switch {
	case err == nil:
		return verdict{final: true}
	case body.err != nil: // the response was cut off; asking again gives the whole of it
		v := c.noResponse(ctx, t, baseURL, x, body.err)
		v.maybe = true
		return v
	}
	return verdict{err: t.notUnderstood(baseURL, err), final: true}
}

// fromNameNode tells whether a response comes from a NameNode. Every daemon sends its node ID, and only a NameNode
// sends an applied index. The cluster ID is not required, because a NameNode knows it only after it has joined.
func fromNameNode(response *http.Response) bool {
	return response.Header.Get(protocol.HeaderNodeID) != "" && response.Header.Get(protocol.HeaderAppliedIndex) != ""
}

// stranger evaluates the response of a program that is not a NameNode: a proxy that cannot reach one, or a server
// that the address names by mistake. Its status is never taken for the result of the call. Only a redirect is used,
// as a hint.
func (c *Caller) stranger(t *task, baseURL string, response *http.Response) verdict {
	c.known.down(baseURL)
	v := verdict{err: dfs.Errorf(dfs.Unavailable, "is not a NameNode (it responded %s); check %s", protocol.StatusText(response.StatusCode), t.setting), stranger: true, noNameNode: true}
	if response.StatusCode/100 == 3 {
		v.hint = c.hintOf(response.Header)
	}
	v.maybe = response.StatusCode >= 500 // the NameNode behind a proxy may have carried it out
	return v
}

// noResponse evaluates a try that ended without a whole response.
func (c *Caller) noResponse(ctx context.Context, t *task, baseURL string, x *peer.Exchange, err error) verdict {
	var failover *failedOver
	switch {
	case ctx.Err() != nil: // the caller's time was over; that says nothing about the NameNode
		return verdict{err: dfs.Errorf(dfs.Timeout, "no response yet"), over: true}
	case errors.As(context.Cause(x.Context()), &failover):
		c.known.unresponsive(baseURL, time.Now())
		return verdict{err: dfs.Errorf(dfs.Timeout, "%s", failover), hint: failover.to, failedOver: true}
	case x.Stalled():
		c.known.unresponsive(baseURL, time.Now())
		err = dfs.Errorf(dfs.Timeout, "no response within %s", t.attemptTimeout())
		t.timedOutTries++
		return verdict{err: err}
	case dfs.CodeOf(err) == dfs.Unauthenticated:
		c.known.down(baseURL)
		return verdict{err: dfs.Errorf(dfs.Unauthenticated, "is not trusted: %w", err), stranger: true}
	case peer.TimedOut(err): // the dial ran out of time: packets vanish
		c.known.unresponsive(baseURL, time.Now())
	default:
		c.known.down(baseURL)
	}
	return verdict{err: dfs.Errorf(dfs.Unavailable, "%s", peer.Reason(err)), noNameNode: errors.Is(err, syscall.ECONNREFUSED)}
}

// rejection evaluates a response that is not 2xx.
func (c *Caller) rejection(response *http.Response) verdict {
	err, spoken := readRejection(response)
	v := verdict{err: err, spoken: spoken}
	retryLater := response.Header.Get("Retry-After") != ""
	switch dfs.CodeOf(err) {
	case dfs.NotLeader:
		v.hint = c.hintOf(response.Header)
	case dfs.UnknownOutcome:
		v.final = spoken && !retryLater // the cluster has forgotten the result of an earlier try
		v.maybe = true
	case dfs.Timeout: // not final, and it may have been carried out
		v.maybe = true
	case dfs.Fenced: // the session is over for good; an item of a batch gets here with its retry
		v.final = true
		c.session.recordFenced()
	case dfs.Unavailable, dfs.OverLimit:
		// Without Retry-After nothing will be different soon: too few
		// DataNodes, say.
		v.final = spoken && !retryLater
		v.maybe = !spoken
		if v.final && dfs.CodeOf(err) == dfs.OverLimit {
			v.err = dfs.TableFull("%s", dfs.MessageOf(err)) // a limit that waiting does not lift
		}
	default:
		v.final = spoken
	}
	return v
}

// readRejection returns the error of a response, and whether the response had the JSON error body that every
// rejection of a NameNode has.
func readRejection(response *http.Response) (err error, spoken bool) {
	var reply protocol.ErrorReply
	if protocol.DecodeJSON(response.Body, maxErrorResponse, false, &reply) != nil || reply.Error.Code == "" {
		return protocol.ReadError(response), false // by the status alone
	}
	err = reply.Error.Err()
	if dfs.ReasonOf(err) == dfs.BadKey { // a retry would hide that from a mount, whose commit would then land late
		return dfs.Errorf(dfs.Unauthenticated, "%s", dfs.MessageOf(err)), true
	}
	return err, true
}

// hintOf returns the base URL of the leader that a response names, or "".
func (c *Caller) hintOf(header http.Header) string {
	for _, text := range []string{header.Get(protocol.HeaderLeader), header.Get("Location")} {
		u, err := url.Parse(text)
		if err != nil || u.Host == "" {
			continue
		}
		if baseURL, err := c.peers.ParseURL(u.Scheme + "://" + u.Host); err == nil {
			return baseURL
		}
	}
	return ""
}

// watchedBody keeps the error that ended a body early, to tell a cut
// connection from JSON that is wrong.
type watchedBody struct {
	r   io.Reader
	err error
}

func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.r.Read(p)
	if err != nil && err != io.EOF {
		b.err = err
	}
	return n, err
}

// task is a call under way, through all its tries.
type task struct {
	route         protocol.Route
	target        string // path and query
	body          []byte // nil: none
	out           any
	read          func(body io.Reader, length int64) error // instead of out
	requestID     dfs.RequestID
	begun         time.Time     // when the call began; no try is older
	timeout       time.Duration // of one try
	longPoll      time.Duration // how long the NameNode may wait for news before it responds
	failsOver     bool          // a try ends when another NameNode has taken over
	setting       string        // where the address comes from
	stale         bool          // it accepts a stale read, so any NameNode may respond
	behalf        string        // for whom it is made; "" for the caller itself
	relayed       bool          // see Config.Relayed
	early         bool          // see Request.Early
	fileSize      int64         // see Request.FileSize
	batch         bool          // the body is a batch; see batched.go
	timedOutTries int           // how many tries have timed out; see attemptTimeout

	failures []failure // the last one of each endpoint
	maybe    bool      // some try may have been carried out

	freeing bool // some try was told that the leader is freeing space for it

	unavailableTimeout time.Duration // from the Request; math.MaxInt64 for none
	rejection          error         // the last dfs.Unavailable that a NameNode gave
	refusedAt          time.Time     // when the first one came
	revisable          *Request      // nil unless it has Revise

	mu sync.Mutex // is held to change failures, and by the notice to read them
}

type failure struct {
	baseURL string
	verdict
}

// reason describes the failure, with its address.
func (f failure) reason() string {
	if f.stranger {
		return f.baseURL + " " + f.err.Error()
	}
	return f.baseURL + ": " + f.err.Error()
}

// reasonsSoFar may be called while the task is under way. It adds the advice if none of the known
// addresses has a NameNode.
func (t *task) reasonsSoFar(known int, advice string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if advice != "" && len(t.failures) >= known && t.foundNoNameNode() {
		return t.reasons() + "; " + advice
	}
	return cmp.Or(t.reasons(), "no response yet")
}

func (c *Caller) newTask(ctx context.Context, route protocol.Route, request Request) (*task, error) {
	t := &task{route: route, target: route.Path(request.Args...), out: request.Out, early: request.Early, fileSize: request.FileSize, begun: time.Now()}
	if request.Read != nil {
		t.read = func(body io.Reader, _ int64) error { return request.Read(body) }
	}
	if len(request.Query) > 0 {
		t.target += "?" + request.Query.Encode()
	}
	t.stale = request.Query.Get(protocol.QueryConsistency) == protocol.Stale
	if request.Query.Has(protocol.QueryWait) || route == protocol.NextEvents || route == protocol.NextRecords {
		t.longPoll = longPoll
	}
	if request.Body != nil {
		body, err := json.Marshal(request.Body)
		if err != nil {
			return nil, dfs.Errorf(dfs.Invalid, "the request cannot be encoded: %w", err)
		}
		t.body = body
	}
	if route.Mutates() {
		t.requestID = request.RequestID
		if t.requestID == "" {
			t.requestID = dfs.RequestIDIn(ctx)
		}
	}
	if t.relayed = c.relayed; route != protocol.GetLeader && route != protocol.GetLevel && route != protocol.Health { // the caller asks those for itself
		t.behalf = dfs.BehalfIn(ctx)
	}
	t.setting = cmp.Or(request.Setting, c.setting)
	t.timeout = request.TryTimeout
	if t.timeout <= 0 {
		t.timeout = c.timeoutOf(route)
	}
	if request.Revise != nil {
		t.revisable = new(request)
		t.revisable.RequestID = ""
	}
	t.unavailableTimeout = request.UnavailableTimeout
	if t.unavailableTimeout <= 0 {
		t.unavailableTimeout = math.MaxInt64
	}
	return t, nil
}

// timeoutOf is how long one NameNode may be unresponsive.
func (c *Caller) timeoutOf(route protocol.Route) time.Duration {
	if route.Is(protocol.Scans) { // another try would only begin the scan again
		return protocol.ScanTimeout
	}
	if route.Is(protocol.Slow) {
		return max(c.tryTimeout, slowTryTimeout)
	}
	return c.tryTimeout
}

// attemptTimeout doubles with each try that has timed out, so that a leader that is slow but alive gets to answer. It
// stops at slowTryTimeout; the 10 only bounds the shift.
func (t *task) attemptTimeout() time.Duration {
	return max(t.timeout, min(t.timeout<<min(t.timedOutTries, 10), slowTryTimeout))
}

// begin makes the request of one try.
func (t *task) begin(ctx context.Context, peers *peer.Client, baseURL string) (*peer.Exchange, error) {
	target := t.target
	if t.behalf != "" && strings.Contains(target, "?") {
		target += "&" + protocol.OnBehalfMark
	} else if t.behalf != "" {
		target = cmp.Or(target, t.route.Pattern) + "?" + protocol.OnBehalfMark
	}
	x, err := peers.Begin(ctx, peer.Request{Route: t.route, Role: dfs.RoleNameNode, To: protocol.Target{URL: baseURL}, Target: target, Timeout: t.attemptTimeout()})
	if err != nil {
		return nil, err
	}
	if t.batch {
		x.Header.Set(frame.HeaderReasons, "1")
	}
	if t.behalf != "" {
		x.Header.Set(protocol.HeaderOnBehalf, t.behalf)
	} else if t.relayed {
		x.Header.Set(protocol.HeaderRelayed, "1")
	}
	if t.route.Is(protocol.Framed) {
		x.SetBytes(frame.ContentType, t.body)
	} else if t.body != nil {
		x.SetJSON(t.body)
	}
	if t.route == protocol.GetFile || t.route == protocol.PutFile || t.route == frame.Put.Route {
		x.Header.Set(protocol.HeaderExtents, "1")
	}
	if t.early {
		x.Header.Set(protocol.HeaderEarly, "1")
	}
	if t.fileSize != 0 {
		x.Header.Set(protocol.HeaderFileSize, strconv.FormatInt(t.fileSize, 10))
	}
	if t.requestID != "" {
		x.Header.Set(protocol.HeaderRequestID, string(t.requestID))
		if t.maybe { // a retry states its age, rounded up: the cluster remembers results only for a while
			x.Header.Set(protocol.HeaderRequestAge, strconv.FormatInt(time.Since(t.begun).Milliseconds()+1, 10))
		}
	}
	return x, nil
}

// decode reads a successful response into t.out. It decodes into a fresh value first, so that the remains of a
// truncated response do not mix with the response to the retry.
func (t *task) decode(body io.Reader, length int64) error {
	if t.read != nil {
		return t.read(body, length)
	}
	if t.out == nil {
		_, err := io.Copy(io.Discard, io.LimitReader(body, maxErrorResponse))
		return err
	}
	fresh := reflect.New(reflect.TypeOf(t.out).Elem())
	if err := decodeResponse(body, length, t.route.ResponseLimit, fresh.Interface()); err != nil {
		return err
	}
	reflect.ValueOf(t.out).Elem().Set(fresh.Elem())
	return nil
}

// notUnderstood is the error of a success that cannot be read. A change was made
// all the same.
func (t *task) notUnderstood(baseURL string, err error) error {
	if t.read != nil {
		return dfs.Errorf(dfs.CodeOf(err), "%s: %w", baseURL, err)
	}
	if t.route.Mutates() {
		return dfs.Errorf(dfs.UnknownOutcome, "%s reported success, but sent a response that this version does not understand; look before you try again: %w", baseURL, err)
	}
	return dfs.Errorf(dfs.Internal, "%s sent a response that this version does not understand: %w", baseURL, err)
}

// inDoubt tells whether an earlier try may still take effect although this try was rejected. The state machine
// remembers its rejections under the request ID, so those hold for all tries. But a lack of free space or of
// DataNodes is found before the request reaches the state machine, and says nothing about an earlier try.
func (t *task) inDoubt(rejection error) bool {
	if !t.maybe || t.route.Is(protocol.Harmless) {
		return false
	}
	code := dfs.CodeOf(rejection)
	return code == dfs.NoSpace || code == dfs.Unavailable
}

// needsLeader tells whether only the leader serves this request, so that a response shows who leads.
func (t *task) needsLeader() bool {
	return t.route.Rule == protocol.LeaderOnly || t.route.Rule == protocol.Linearizable && !t.stale
}

// refusedFor tells how long the call has been refused, 0 when it was not.
func (t *task) refusedFor() time.Duration {
	if t.rejection == nil {
		return 0
	}
	return time.Since(t.refusedAt)
}

// failed records the verdict of a try that has not ended the call.
func (t *task) failed(baseURL string, v verdict) {
	t.maybe = t.maybe || v.maybe && t.route.Mutates()
	if v.spoken && dfs.CodeOf(v.err) == dfs.Unavailable {
		if t.rejection == nil {
			t.refusedAt = time.Now()
		}
		t.rejection = v.err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.failures {
		if t.failures[i].baseURL != baseURL {
			continue
		}
		if !v.over { // else keep the earlier failure, which says more
			t.failures[i].verdict = v
		}
		return
	}
	t.failures = append(t.failures, failure{baseURL, v})
}
