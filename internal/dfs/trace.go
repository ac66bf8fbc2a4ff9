package dfs

import "context"

type traceKey struct{}

// WithTrace returns 16 random hexadecimal digits, and a context in which every request ID begins
// with them. So the audit log of a NameNode shows which request to a gateway a change came from.
func WithTrace(ctx context.Context) (context.Context, string) {
	trace := RandomHex()[:16]
	return context.WithValue(ctx, traceKey{}, trace), trace
}

// RequestIDIn is NewRequestID for a context that may come from WithTrace.
func RequestIDIn(ctx context.Context) RequestID {
	trace, _ := ctx.Value(traceKey{}).(string)
	return RequestID(trace) + NewRequestID()[len(trace):]
}
