package gateway

import (
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/inspect"
)

// s3Meter counts the requests of S3 for the cluster's history.
type s3Meter struct {
	latency                    inspect.LatencyHistogram
	clientErrors, serverErrors atomic.Int64
}

func (m *s3Meter) record(r *Record) {
	// Health probes and streams of events are left out, because they would distort the latency that users see.
	if r.Protocol != "s3" || r.Operation == "Health" || strings.HasPrefix(r.Operation, "Listen") {
		return
	}
	m.latency.Add(time.Since(r.Began))
	switch {
	case strings.HasPrefix(r.Code, "4"):
		m.clientErrors.Add(1)
	case strings.HasPrefix(r.Code, "5"):
		m.serverErrors.Add(1)
	}
}

// isOverload tells whether a request was refused because the gateway was full. Too many lookups do not count:
// unauthenticated callers can cause them, and more memory would not help. A full table of the NameNodes does not count
// either.
func isOverload(err error) bool {
	return dfs.CodeOf(err) == dfs.OverLimit && !errors.Is(err, errTooManyLookups) && !errors.Is(err, dfs.ErrTableFull)
}

// TurnedAway returns how many requests and connections the gateway has refused for being full since it was opened.
func (g *Gateway) TurnedAway() int64 { return g.turnedAway.Load() + int64(g.connections.Refused()) }

// S3Requests returns the latencies and the error counts of all S3 requests since the gateway was opened. The
// histogram has no empty buckets at its end.
func (g *Gateway) S3Requests() health.Requests {
	counts := g.s3.latency.Load()
	used := counts[:]
	for len(used) > 0 && used[len(used)-1] == 0 {
		used = used[:len(used)-1]
	}
	return health.Requests{Latency: used, ClientErrors: g.s3.clientErrors.Load(), ServerErrors: g.s3.serverErrors.Load()}
}
