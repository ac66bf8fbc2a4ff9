package raftport

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	sendIdle       = 10 * time.Second // for the peer to read the next piece (256 KiB) of a snapshot
	installGrace   = time.Minute      // for the response to a snapshot, beyond what its bytes take at slowestInstall
	slowestInstall = 1 << 20          // bytes a second
)

// outgoing is a connection that raft sends on. It limits the size of each response, and notices a stalled snapshot
// transfer early. Raft sets one deadline for a whole snapshot, which grows with its size to hours. outgoing adds a
// deadline of seconds for each write, and a deadline for the response that allows for a slow disk.
type outgoing struct {
	*trackedConn
	snapshotDeadline atomic.Int64 // raft's deadline for a whole snapshot, in Unix nanoseconds; 0 for other requests
	sent             atomic.Int64 // bytes written of the snapshot
	left             atomic.Int64 // bytes that the response may still have; each Write resets it
}

func newOutgoing(conn *trackedConn) *outgoing { return &outgoing{trackedConn: conn} }

// SetDeadline is part of net.Conn. Raft calls it with the deadline of each request. An ordinary request gets
// rpcTimeout, and a large snapshot a multiple of that, which is how the snapshot is recognized here.
func (o *outgoing) SetDeadline(t time.Time) error {
	o.snapshotDeadline.Store(0)
	isLargeSnapshot := time.Until(t) > 2*rpcTimeout-time.Second // less a second for the time since raft computed t
	if isLargeSnapshot {
		o.snapshotDeadline.Store(t.UnixNano())
		o.sent.Store(0)
		return nil // Read and Write set their own deadlines
	}
	return o.trackedConn.SetDeadline(t)
}

// Write is part of net.Conn.
func (o *outgoing) Write(p []byte) (int, error) {
	o.left.Store(wire.MaxResponse)
	if limit := o.snapshotDeadline.Load(); limit != 0 {
		if err := o.SetWriteDeadline(sooner(limit, time.Now().Add(sendIdle))); err != nil {
			return 0, err
		}
		o.sent.Add(int64(len(p)))
	}
	return o.trackedConn.Write(p)
}

// Read is part of net.Conn.
func (o *outgoing) Read(p []byte) (int, error) {
	if limit := o.snapshotDeadline.Load(); limit != 0 {
		wait := installGrace + time.Duration(o.sent.Load()/slowestInstall)*time.Second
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

// sooner returns the earlier of two times.
func sooner(unixNanos int64, t time.Time) time.Time {
	if other := time.Unix(0, unixNanos); other.Before(t) {
		return other
	}
	return t
}

// trim cuts a request down to wire.MaxSent bytes of entries, but keeps at least one entry. Raft sends the
// remaining entries with the next request.
func trim(args *raft.AppendEntriesRequest) {
	size := 0
	for i, e := range args.Entries {
		size += len(e.Data)
		if size > wire.MaxSent && i > 0 {
			args.Entries = args.Entries[:i]
			return
		}
	}
}
