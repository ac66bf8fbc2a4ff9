package dfs

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"strings"
)

// A trace ID marks all requests of one operation, so that they can be found in the logs of every daemon.

const (
	traceLength    = 16 // of the trace IDs that are made here
	maxTraceLength = 64 // of those that others send
	maxTraces      = 64 // in a list: the items of a batch
)

// ServerTrace is the trace ID of the changes that a server makes on its own initiative. It tells them apart from the
// changes of users.
const ServerTrace = "dfs-server"

type traceKey struct{}

// traced is a context with a trace ID. It keeps the ID in the form of a header's value,
// so that a request takes no allocation to send it.
type traced struct {
	context.Context
	id [1]string
}

// Value implements context.Context.
func (t *traced) Value(key any) any {
	if key == (traceKey{}) {
		return t
	}
	return t.Context.Value(key)
}

// WithTrace returns a new trace ID, 16 random hexadecimal digits, and a context whose requests
// all carry it. The request IDs of its changes begin with it, so audit logs have it too.
func WithTrace(ctx context.Context) (context.Context, string) {
	var random [traceLength / 2]byte
	_, _ = rand.Read(random[:]) // never fails: see crypto/rand
	id := hex.EncodeToString(random[:])
	return Traced(ctx, id), id
}

// Traced returns a context whose requests carry the given trace ID, or a batch's comma-separated list of trace IDs.
// For "" it returns ctx.
func Traced(ctx context.Context, id string) context.Context {
	if id == "" {
		return ctx
	}
	return &traced{ctx, [1]string{id}}
}

// TraceIn returns the trace ID of a context in a slice of one element, ready for an http.Header, or nil if there is
// none. The caller must not change the slice.
func TraceIn(ctx context.Context) []string {
	if t, ok := ctx.Value(traceKey{}).(*traced); ok {
		return t.id[:]
	}
	return nil
}

// RequestIDIn is NewRequestID for a context that may come from WithTrace. The trace ID then replaces the first
// half of the request ID.
func RequestIDIn(ctx context.Context) RequestID {
	id := NewRequestID()
	if trace := TraceIn(ctx); trace != nil && len(trace[0]) == traceLength {
		return RequestID(trace[0]) + id[traceLength:]
	}
	return id
}

// WholeRequest is used in place of the index of a batch's item, to mean the request with all its items.
const WholeRequest = -1

// ParseTrace returns the trace ID of one item of a request, or the whole header for WholeRequest. The trace header
// that was sent has one ID or, for a batch, one for each item, separated by commas. An ID is at most 64 letters,
// digits, '.', '_' and '-'. A malformed header gives "" and no error, because tracing must never fail a request.
func ParseTrace(sent string, item int) string {
	found, count := "", 0
	for id := range strings.SplitSeq(sent, ",") {
		if count == maxTraces || len(id) > maxTraceLength || !isWord(id) {
			return ""
		}
		if count == item {
			found = id
		}
		count++
	}
	if count == 1 || item == WholeRequest { // a single ID holds for all items
		return sent
	}
	return found
}
