package clientcore

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Session reaches the daemons of one cluster.
type Session struct {
	NameNodes *leader.Caller
	Timeout   time.Duration // of one metadata call with all its retries
	// Result converts an internal error into one that programs outside this module can inspect. Every error that a
	// public package returns has gone through Result.
	Result func(error) error
	// CheckDataNode asks the DataNode at a base URL whether it is well.
	CheckDataNode func(ctx context.Context, baseURL string) error
	// Metrics returns the metrics of the daemon at a base URL.
	Metrics func(ctx context.Context, baseURL string) (string, error)
	// MendChunk stores a lost chunk again, as an admin. The bytes must have the size and the checksum
	// that the namespace knows. The leader counts the replica after the DataNode's next heartbeat.
	MendChunk func(ctx context.Context, chunk protocol.ChunkInfo, stored []byte) error
	// RemoveMember takes a NameNode out of the Raft group, and waits up to Timeout for the other voters.
	RemoveMember func(ctx context.Context, request protocol.MemberRequest) error

	clock atomic.Pointer[clockReading] // nil until RecordClusterTime, which a mount calls when it renews its session
}

// clockReading is the cluster's time in a response, and the local time just after that response arrived.
type clockReading struct{ cluster, local time.Time }

// RecordClusterTime takes the time of the cluster from a response that has just arrived.
func (s *Session) RecordClusterTime(cluster time.Time) {
	s.clock.Store(&clockReading{cluster, time.Now()})
}

// ClusterTimeAt converts a local time to the clock of the cluster. Known is false until RecordClusterTime has been
// called.
func (s *Session) ClusterTimeAt(local time.Time) (_ time.Time, known bool) {
	clock := s.clock.Load()
	if clock == nil {
		return time.Time{}, false
	}
	return clock.cluster.Add(local.Sub(clock.local)), true
}

// Call makes one metadata call.
func (s *Session) Call(ctx context.Context, route protocol.Route, request leader.Request) error {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	return s.NameNodes.Do(ctx, route, request)
}
