package inspect

import (
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// A refused request with a trace ID is logged as a warning. Anybody can send a trace ID, so these warnings are
// rate-limited to keep a caller from flooding the log.
const (
	warningsPerSecond = 5
	warningBurst      = 100
)

// shortened returns the first 200 bytes of a method or a path, made printable. So a huge URL cannot fill the log.
func shortened(text string) string { return dfs.Printable(text[:min(len(text), 200)]) }

// RequestLog writes one line for each request that has ended, with its trace ID. It is safe for
// concurrent use.
type RequestLog struct {
	logger   hclog.Logger
	warnings *rate.Limiter
}

// NewRequestLog returns a RequestLog that writes to logger.
func NewRequestLog(logger hclog.Logger) *RequestLog {
	return &RequestLog{logger, rate.NewLimiter(warningsPerSecond, warningBurst)}
}

// Ended is a request that has ended, or an item of a batch.
type Ended struct {
	Request *http.Request
	Item    int         // its place in the batch, or dfs.WholeRequest
	Paths   []dfs.Path  // the paths of the namespace that the request names
	Chunk   dfs.ChunkID // the chunk of a batch's item; a single request has its chunk in the URL
	Status  int
	Took    time.Duration
	Err     error
}

// TraceOf returns the trace ID of a request, "" when it has none that can be logged.
func TraceOf(r *http.Request) string { return traceOf(r, dfs.WholeRequest) }

func traceOf(r *http.Request, item int) string {
	if sent := r.Header[protocol.HeaderTrace]; len(sent) == 1 {
		return dfs.ParseTrace(sent[0], item)
	}
	return ""
}

// Record logs a request. For an item of a batch, route is that of the equivalent single request. A successful
// request costs only a check of the log level while debug logging is off.
func (l *RequestLog) Record(route *protocol.Route, e Ended) {
	if e.Err == nil && !l.logger.IsDebug() {
		return
	}
	trace := traceOf(e.Request, e.Item)
	level, message := l.classify(route, trace != "", e.Err)
	if level < l.logger.GetLevel() {
		return
	}
	method, path := e.Request.Method, e.Request.URL.Path
	if e.Item != dfs.WholeRequest {
		method, path = route.Method, route.Pattern
	}
	args := []any{"method", shortened(method), "path", shortened(path), "status", e.Status, "took", e.Took, "from", e.Request.RemoteAddr}
	if trace != "" {
		args = append(args, "trace", trace)
	}
	if id, err := dfs.ParseRequestID(e.Request.Header.Get(protocol.HeaderRequestID)); err == nil {
		args = append(args, "request_id", string(id))
	}
	if e.Chunk != 0 {
		args = append(args, "chunk", e.Chunk.String())
	}
	if len(e.Paths) > 0 {
		args = append(args, "name", dfs.Printable(e.Paths[0].String()))
	}
	if len(e.Paths) > 1 { // a rename has two paths
		args = append(args, "to", dfs.Printable(e.Paths[1].String()))
	}
	if e.Err != nil {
		args = append(args, "error", dfs.Printable(dfs.DetailOf(e.Err)))
	}
	l.logger.Log(level, message, args...)
}

// classify returns the log level and the message for a request.
func (l *RequestLog) classify(route *protocol.Route, traced bool, err error) (hclog.Level, string) {
	switch dfs.CodeOf(err) {
	case "": // no error
		isBatch := route.Is(protocol.Framed) // its items have their own lines
		// Heartbeats and probes are so frequent that they would bury all other lines.
		isRoutine := !traced && (route.Class == protocol.NodeClass || route.Class == protocol.ProbeClass)
		if isBatch || isRoutine {
			return hclog.Trace, "request served"
		}
		return hclog.Debug, "request served"
	case dfs.Internal, dfs.Corrupt:
		return hclog.Error, "request failed with an internal error"
	case dfs.NotLeader, dfs.NotFound, dfs.Exists, dfs.NotEmpty, dfs.IsDirectory, dfs.NotDirectory, dfs.IsSymlink, dfs.Conflict, dfs.Locked,
		dfs.NoSuchBucket, dfs.NoSuchKey, dfs.NoSuchVersion:
		// These are normal results and deserve no warning: gateways get them all the time.
	default:
		if traced && l.warnings.Allow() {
			return hclog.Warn, "request refused"
		}
	}
	return hclog.Debug, "request refused"
}
