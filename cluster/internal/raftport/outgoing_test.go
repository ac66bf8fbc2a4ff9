package raftport

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestTrim: no message is longer than what is read.
func TestTrim(t *testing.T) {
	for _, c := range []struct{ count, size, want int }{
		{0, 0, 0}, {1, 2 * wire.MaxSent, 1}, {2, wire.MaxSent / 2, 2}, {3, wire.MaxSent / 2, 2}, {wire.MaxAppendEntries, wire.MaxEntrySize, wire.MaxSent / wire.MaxEntrySize}, {wire.MaxAppendEntries, 100, wire.MaxAppendEntries},
	} {
		args := &raft.AppendEntriesRequest{}
		for range c.count {
			args.Entries = append(args.Entries, &raft.Log{Data: make([]byte, c.size)})
		}
		if trim(args); len(args.Entries) != c.want {
			t.Errorf("of %d entries of %d bytes, %d are sent", c.count, c.size, len(args.Entries))
		}
	}
}

// TestLongAnswers: a peer cannot make this node read without end.
func TestLongAnswers(t *testing.T) {
	t.Parallel()
	here, there := net.Pipe()
	defer there.Close()
	o := newOutgoing(&trackedConn{Conn: here, socket: here, owner: newConnections()})
	go func() { _, _ = io.Copy(there, zeros{}) }()
	go func() { _, _ = io.Copy(io.Discard, there) }()
	if _, err := o.Write([]byte("question")); err != nil {
		t.Fatal(err)
	}
	n, err := io.Copy(io.Discard, o)
	if dfs.CodeOf(err) != dfs.TooLarge || n > wire.MaxResponse {
		t.Errorf("read %d bytes, %v", n, err)
	}
}

// TestStuckReceiver: a peer that takes nothing of a snapshot, or does not answer,
// is given up in seconds, whatever time raft gives it.
func TestStuckReceiver(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		deadlines := &bothDeadlines{Conn: here}
		o := newOutgoing(&trackedConn{Conn: deadlines, socket: deadlines, owner: newConnections()})
		if err := o.SetDeadline(time.Now().Add(time.Hour)); err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = io.CopyN(there, there, 4) }()
		if _, err := o.Write([]byte("some")); err != nil {
			t.Fatal(err)
		}
		if left := time.Until(deadlines.write); left <= 0 || left > sendIdle {
			t.Errorf("a piece of a snapshot has %s", left)
		}
		if _, err := io.ReadFull(o, make([]byte, 4)); err != nil {
			t.Fatal(err)
		}
		if left := time.Until(deadlines.read); left <= 0 || left > installGrace+time.Second {
			t.Errorf("the answer to a snapshot has %s", left)
		}
		if err := o.SetDeadline(time.Now().Add(rpcTimeout)); err != nil {
			t.Fatal(err)
		}
		if left := time.Until(deadlines.read); left > rpcTimeout || o.snapshotDeadline.Load() != 0 {
			t.Errorf("a heartbeat has %s", left)
		}
	})
}

func TestTheTimeToInstallASnapshotGrowsWithItsSize(t *testing.T) {
	for _, gibibytes := range []int64{1, 10, 20, 100} {
		virtual.Run(t, func(t *testing.T) {
			here, there := net.Pipe()
			defer there.Close()
			deadlines := &bothDeadlines{Conn: here}
			o := newOutgoing(&trackedConn{Conn: deadlines, socket: deadlines, owner: newConnections()})
			if err := o.SetDeadline(time.Now().Add(1000 * time.Hour)); err != nil {
				t.Fatal(err)
			}
			o.sent.Store(gibibytes << 30)
			began := time.Now()
			if _, err := o.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatalf("a read without a response gives %v", err)
			}
			if waited, want := time.Since(began), installGrace+time.Duration(gibibytes)*1024*time.Second; waited != want {
				t.Errorf("the response to %d GiB has %s; want %s", gibibytes, waited, want)
			}
		})
	}
}

type bothDeadlines struct {
	net.Conn
	read, write time.Time
}

func (c *bothDeadlines) SetDeadline(t time.Time) error {
	c.read, c.write = t, t
	return c.Conn.SetDeadline(t)
}

func (c *bothDeadlines) SetReadDeadline(t time.Time) error {
	c.read = t
	return c.Conn.SetReadDeadline(t)
}

func (c *bothDeadlines) SetWriteDeadline(t time.Time) error {
	c.write = t
	return c.Conn.SetWriteDeadline(t)
}
