package raftport

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	sendIdle       = 10 * time.Second // for the next piece of a snapshot, of 256 KiB, to be taken
	installGrace   = time.Minute      // for the response to a snapshot, beyond what its bytes take at slowestInstall
	slowestInstall = 1 << 20          // bytes a second
)

// outgoing is a connection that raft sends on. Raft gives a snapshot one time
// limit, which grows with its size to hours; here each piece has to be taken
// within seconds, and the response has to come in the time that a slow disk needs.
// It bounds what a peer can make this node read as a response.
type outgoing struct {
	*trackedConn
	limit atomic.Int64 // raft's deadline for a whole snapshot, in Unix nanoseconds; 0 for other requests
	sent  atomic.Int64 // bytes, of a snapshot
	left  atomic.Int64 // bytes that the response may still have
}

func newOutgoing(conn *trackedConn) *outgoing { return &outgoing{trackedConn: conn} }

// SetDeadline is part of net.Conn. Raft calls it with the deadline of each request. An ordinary request gets
// rpcTimeout, and a large snapshot a multiple of that, which is how the snapshot is recognized here.
func (o *outgoing) SetDeadline(t time.Time) error {
	o.limit.Store(0)
	if time.Until(t) > 2*rpcTimeout-time.Second {
		o.limit.Store(t.UnixNano())
		o.sent.Store(0)
		return nil // Read and Write set their own deadlines
	}
	return o.trackedConn.SetDeadline(t)
}

// Write is part of net.Conn.
func (o *outgoing) Write(p []byte) (int, error) {
	o.left.Store(wire.MaxResponse)
	if limit := o.limit.Load(); limit != 0 {
		if err := o.SetWriteDeadline(sooner(limit, time.Now().Add(sendIdle))); err != nil {
			return 0, err
		}
		o.sent.Add(int64(len(p)))
	}
	return o.trackedConn.Write(p)
}

// Read is part of net.Conn.
func (o *outgoing) Read(p []byte) (int, error) {
	if limit := o.limit.Load(); limit != 0 {
		wait := installGrace + time.Duration(o.sent.Load())*time.Second/slowestInstall
		if err := o.SetReadDeadline(sooner(limit, time.Now().Add(wait))); err != nil {
			return 0, err
		}
	}
	n, err := o.trackedConn.Read(p)
	if o.left.Add(-int64(n)) < 0 {
		o.Close()
		return 0, dfs.Errorf(dfs.TooLarge, "the response is longer than %d bytes", wire.MaxResponse)
	}
	return n, err
}

func sooner(limit int64, t time.Time) time.Time {
	if last := time.Unix(0, limit); last.Before(t) {
		return last
	}
	return t
}

// trim keeps a message to MaxSent bytes of entries, and one entry at least. Raft
// sends the others with the next one.
func trim(args *raft.AppendEntriesRequest) {
	size := 0
	for i, e := range args.Entries {
		if size += len(e.Data); size > wire.MaxSent && i > 0 {
			args.Entries = args.Entries[:i]
			return
		}
	}
}
