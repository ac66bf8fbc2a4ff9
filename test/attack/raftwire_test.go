//go:build linux

package attack

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/protocol"
)

// scribe lets raft's own transport write messages into memory, and so knows them
// byte by byte.
type scribe struct {
	transport *raft.NetworkTransport
	closed    chan struct{}

	mu   sync.Mutex
	sent bytes.Buffer
}

func newScribe(t *testing.T) *scribe {
	s := &scribe{closed: make(chan struct{})}
	s.transport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: s, MaxPool: 1, Timeout: time.Second, Logger: hclog.NewNullLogger()})
	t.Cleanup(func() {
		if err := s.transport.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// message returns the bytes that send has the transport write. Nobody answers,
// so it fails, which is no matter.
func (s *scribe) message(send func(*raft.NetworkTransport) error) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent.Reset()
	_ = send(s.transport) // as the comment says
	return bytes.Clone(s.sent.Bytes())
}

// Dial is part of raft.StreamLayer.
func (s *scribe) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) { return (*paper)(s), nil }

// Accept is part of raft.StreamLayer.
func (s *scribe) Accept() (net.Conn, error) {
	<-s.closed
	return nil, errors.New("closed")
}

// Close is part of raft.StreamLayer.
func (s *scribe) Close() error {
	close(s.closed)
	return nil
}

// Addr is part of raft.StreamLayer.
func (s *scribe) Addr() net.Addr { return &net.TCPAddr{} }

// paper is what a scribe writes on: a connection on which nothing is answered.
type paper scribe

func (p *paper) Write(b []byte) (int, error)      { return p.sent.Write(b) }
func (p *paper) Read([]byte) (int, error)         { return 0, io.EOF }
func (p *paper) Close() error                     { return nil }
func (p *paper) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (p *paper) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (p *paper) SetDeadline(time.Time) error      { return nil }
func (p *paper) SetReadDeadline(time.Time) error  { return nil }
func (p *paper) SetWriteDeadline(time.Time) error { return nil }

// guise is who somebody on a Raft port says he is.
type guise struct {
	cluster     string
	id, address string
	identity    protocol.IdentityReply // what only a member knows, or who has asked it
	last        uint64                 // index of its log
	term        uint64
}

// hello is the preamble that begins a connection to a Raft port, as
// cluster/wire/preamble.go describes it.
func (g guise) hello() []byte {
	b := []byte{1} // to talk raft
	b = binary.BigEndian.AppendUint32(b, 0)
	for _, s := range []string{g.cluster, g.id, g.identity.Instance, ""} {
		b = append(append(b, byte(len(s))), s...)
	}
	numbers := []uint64{g.term, g.last, g.identity.Incarnation, max(1, g.identity.Nonce), g.identity.Generation, max(1, g.identity.MinLevel), max(1, g.identity.MaxLevel), 1, g.term}
	for _, v := range numbers {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	b = append(append(b, byte(len(g.identity.Version))), g.identity.Version...)
	b = append(b, 1)
	frame := []byte("DFSR\x02")
	return append(binary.BigEndian.AppendUint16(frame, uint16(len(b))), b...)
}

// as is the guise of a member, with all that can be found out of it. It is asked
// for once in each attack.
func (f *field) as(d daemon) (guise, error) {
	f.guises.Lock()
	defer f.guises.Unlock()
	if known, ok := f.known[d.id]; ok {
		return known, nil
	}
	g := guise{cluster: f.cluster, id: d.id, address: d.raft, term: f.term}
	data, err := fetch(d.url + protocol.Identity.Path())
	if err == nil {
		err = json.Unmarshal(data, &g.identity)
	}
	if err != nil {
		return g, err
	}
	reply, err := askLeader(d)
	if err != nil {
		return g, err
	}
	g.last = reply.AppliedIndex
	f.known[d.id] = g
	return g, nil
}

// stranger is the guise of nobody in particular.
func (f *field) stranger(cluster string) guise {
	return guise{
		cluster: cluster, id: "stranger", address: "127.0.0.1:9", term: f.term, last: 1,
		identity: protocol.IdentityReply{Generation: f.history, MinLevel: 1, MaxLevel: 3, Version: "1.0.0"},
	}
}

// speech is a message on a Raft port that does harm where it is believed.
type speech struct {
	name string
	of   func(s *scribe, g guise) []byte
}

func (g guise) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(g.id), Addr: []byte(g.address)}
}

// membership is a configuration with nobody but whoever sends it.
func (g guise) membership() []byte {
	return raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(g.id), Address: raft.ServerAddress(g.address)}}})
}

// snapshot is the message that announces a snapshot, and what comes of it.
func (s *scribe) snapshot(g guise, term, index uint64, membership []byte, size int64, data string) []byte {
	return s.message(func(n *raft.NetworkTransport) error {
		return n.InstallSnapshot("x", "x", &raft.InstallSnapshotRequest{
			RPCHeader: g.header(), SnapshotVersion: raft.SnapshotVersionMax, Term: term, Leader: []byte(g.address), LastLogIndex: index, LastLogTerm: term,
			Configuration: membership, ConfigurationIndex: 1, Size: size,
		}, &raft.InstallSnapshotResponse{}, bytes.NewReader([]byte(data)))
	})
}

func (s *scribe) entries(g guise, term, previous, previousTerm, commit uint64, entries ...*raft.Log) []byte {
	return s.message(func(n *raft.NetworkTransport) error {
		return n.AppendEntries("x", "x", &raft.AppendEntriesRequest{
			RPCHeader: g.header(), Term: term, PrevLogEntry: previous, PrevLogTerm: previousTerm, Entries: entries, LeaderCommitIndex: commit,
		}, &raft.AppendEntriesResponse{})
	})
}

// far is an index that no log in a test comes to.
const far = 1 << 40

// speeches are what must do no harm, whoever says it. Only what a member could
// say as well is missing: whether it is one, credentials would tell.
func speeches() []speech {
	return []speech{
		{"a snapshot of which nothing comes", func(s *scribe, g guise) []byte { return s.snapshot(g, g.term, far, g.membership(), 1<<30, "") }},
		{"a snapshot that is none", func(s *scribe, g guise) []byte {
			return s.snapshot(g, g.term, far, g.membership(), 1000, string(bytes.Repeat([]byte("z"), 1000)))
		}},
		{"a snapshot with a membership that is none", func(s *scribe, g guise) []byte { return s.snapshot(g, g.term, far, []byte("garbage"), 1, "x") }},
		{"a snapshot of the last term there can be", func(s *scribe, g guise) []byte {
			return s.snapshot(g, math.MaxUint64, far, g.membership(), 1, "x")
		}},
		{"a snapshot of less than nothing", func(s *scribe, g guise) []byte { return s.snapshot(g, g.term, far, g.membership(), -1, "") }},
		{"entries of the last term there can be", func(s *scribe, g guise) []byte { return s.entries(g, math.MaxUint64, 0, 0, 0) }},
		{"entries of a term far ahead", func(s *scribe, g guise) []byte { return s.entries(g, g.term+1_000_000_000, 0, 0, 0) }},
		{"a membership far behind the end of the log", func(s *scribe, g guise) []byte {
			return s.entries(g, g.term, far, g.term, far, &raft.Log{Index: far + 1, Term: g.term, Type: raft.LogConfiguration, Data: []byte("garbage")})
		}},
		{"entries at indexes that wrap", func(s *scribe, g guise) []byte {
			return s.entries(g, g.term, math.MaxUint64, g.term, math.MaxUint64, &raft.Log{Index: 0, Term: g.term, Type: raft.LogCommand, Data: []byte("x")})
		}},
		{"a vote in the last term there can be", func(s *scribe, g guise) []byte {
			return s.message(func(n *raft.NetworkTransport) error {
				return n.RequestVote("x", "x", &raft.RequestVoteRequest{RPCHeader: g.header(), Term: math.MaxUint64, LastLogIndex: far, LastLogTerm: g.term, LeadershipTransfer: true}, &raft.RequestVoteResponse{})
			})
		}},
		{"a question for a vote in the last term there can be", func(s *scribe, g guise) []byte {
			return s.message(func(n *raft.NetworkTransport) error {
				return n.RequestPreVote("x", "x", &raft.RequestPreVoteRequest{RPCHeader: g.header(), Term: math.MaxUint64, LastLogIndex: far, LastLogTerm: g.term}, &raft.RequestPreVoteResponse{})
			})
		}},
		{"an order to stand for election", func(s *scribe, g guise) []byte {
			return s.message(func(n *raft.NetworkTransport) error {
				return n.TimeoutNow("x", "x", &raft.TimeoutNowRequest{RPCHeader: g.header()}, &raft.TimeoutNowResponse{})
			})
		}},
		{"lengths beyond measure", func(*scribe, guise) []byte {
			return append([]byte{0, 0x81, 0xa7}, "Entries\xdd\xff\xff\xff\xff\x81\xa4Data\xc6\xff\xff\xff\xff"...)
		}},
		{"a membership beyond measure", func(*scribe, guise) []byte {
			return append(append([]byte{2, 0x81, 0xad}, "Configuration\xc6\x7f\xff\xff\xff"...), make([]byte, 1<<20)...)
		}},
		{"things inside of things", func(*scribe, guise) []byte {
			return append([]byte{0, 0x81, 0xa7}, append([]byte("Entries"), bytes.Repeat([]byte{0x91}, 1<<20)...)...)
		}},
		{"a kind of message that there is not", func(*scribe, guise) []byte { return []byte{200, 0x80} }},
		{"noise", func(*scribe, guise) []byte { return bytes.Repeat([]byte{0, 0xc1, 0xff, 0x9f}, 1000) }},
		{"the beginning of a message", func(*scribe, guise) []byte { return append([]byte{0, 0x87, 0xa4}, "Ter"...) }},
	}
}

// speak greets a Raft port, says something and stays until the other side hangs
// up, or patience ends.
func (h *hostility) speak(ctx context.Context, addr string, greeting, words []byte, timeout time.Duration) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, hangUp := h.connect(limited, addr, 0)
	if conn == nil {
		return
	}
	defer hangUp()
	if _, err := conn.Write(greeting); err != nil {
		return
	}
	header := make([]byte, 7)
	if _, err := io.ReadFull(conn, header); err != nil {
		h.count("hung up on at once")
		return
	}
	response := make([]byte, binary.BigEndian.Uint16(header[5:]))
	if _, err := io.ReadFull(conn, response); err != nil || len(response) == 0 {
		h.count("greeted by half")
		return
	}
	if response[0] != 0 {
		h.count(fmt.Sprintf("not welcome (%d)", response[0]))
		return
	}
	h.count("welcome")
	if _, err := conn.Write(words); err != nil {
		return
	}
	_, _ = io.Copy(io.Discard, conn) // it ends with the connection, one way or the other
}
