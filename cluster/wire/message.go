package wire

import (
	"bufio"
	"bytes"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxEntrySize is how long an entry may be, in bytes: a longer one would hold
// up the heartbeats behind it.
const MaxEntrySize = 256 << 10

// What a connection carries after the handshake is raft's own protocol, as in
// raft v1.7.3: a byte that says which message it is, and the message; for a
// snapshot its bytes follow. The response is an error text, empty on success,
// and the response proper. Old and new versions must understand each other, so the format
// is unchanged; only the validation is stricter.
const (
	messageAppend   byte = 0
	messageVote     byte = 1
	messageSnapshot byte = 2
	messageTimeout  byte = 3
	messagePreVote  byte = 4
)

const (
	MaxAppendEntries = 256 // that are sent in one message

	// MaxSent is how many bytes of entry data a sender puts into one message, though it always sends at least one
	// entry. This keeps each message below MaxMessage, the receiver's limit.
	MaxSent         = 4 << 20
	MaxMessage      = 8 << 20  // bytes
	maxSmallMessage = 64 << 10 // bytes, of any message other than an AppendEntriesRequest

	maxPeerAddress   = 512      // bytes
	maxMembers       = 64       // of a configuration
	maxConfiguration = 32 << 10 // bytes
	maxExtensions    = 1 << 10  // bytes
	MaxTerm          = 1 << 60  // far from overflow
	MaxIndex         = 1 << 60  // likewise
	maxSnapshotSize  = 1 << 40  // bytes
	maxErrorText     = 512      // bytes of the error text in a response
	MaxResponse      = 64 << 10 // bytes that a peer may respond with
	maxPeerHeader    = 255      // bytes of an ID
	maxTimestamp     = 16       // bytes of a time
)

// Message is a decoded request of raft.
type Message struct {
	kind     byte
	Header   *raft.RPCHeader              // within Command
	Term     uint64                       // of the sender; 0 in a TimeoutNowRequest, which has none
	Command  any                          // the request, such as a *raft.AppendEntriesRequest
	Snapshot *raft.InstallSnapshotRequest // Command, if it is of this type; else nil
}

// ReadMessage reads one request of raft. kind is its first byte, which the caller has read already. limit is the
// largest size of an AppendEntriesRequest, in bytes. Malformed content is reported as a Fault.
//
// It skips the fields that only older versions of raft's protocol need, since the header repeats the sender's
// address, and the configuration repeats the peers.
func ReadMessage(r *bufio.Reader, kind byte, limit int) (Message, error) {
	m := Message{kind: kind}
	u := &unpacker{r: r, left: maxSmallMessage}
	switch kind {
	case messageAppend:
		u.left = limit
		q := u.appendEntries()
		m.Command, m.Header, m.Term = q, &q.RPCHeader, q.Term
	case messageVote:
		q := u.vote()
		m.Command, m.Header, m.Term = q, &q.RPCHeader, q.Term
	case messagePreVote:
		q := u.preVote()
		m.Command, m.Header, m.Term = q, &q.RPCHeader, q.Term
	case messageSnapshot:
		m.Snapshot = u.installSnapshot()
		m.Command, m.Header, m.Term = m.Snapshot, &m.Snapshot.RPCHeader, m.Snapshot.Term
	case messageTimeout:
		q := new(raft.TimeoutNowRequest)
		u.fields(func(name []byte) bool { return u.header(&q.RPCHeader, name) })
		m.Command, m.Header = q, &q.RPCHeader
	default:
		u.fail("it is of no known kind")
	}
	return m, u.err
}

// header reads the value of the field name into h, and returns false if a header has no such field. The callbacks
// of u.fields below work alike: they get a field's name, and return false to have its value skipped.
func (u *unpacker) header(h *raft.RPCHeader, name []byte) bool {
	switch string(name) {
	case "ProtocolVersion":
		v := u.uint()
		if v > uint64(raft.ProtocolVersionMax) {
			u.fail("a version of the protocol that is not known")
		}
		h.ProtocolVersion = raft.ProtocolVersion(v)
	case "ID":
		h.ID = u.bytes(maxPeerHeader)
	case "Addr":
		h.Addr = u.bytes(maxPeerAddress)
	default:
		return false
	}
	return true
}

func (u *unpacker) appendEntries() *raft.AppendEntriesRequest {
	q := new(raft.AppendEntriesRequest)
	u.fields(func(name []byte) bool {
		switch string(name) {
		case "Term":
			q.Term = u.uint()
		case "PrevLogEntry":
			q.PrevLogEntry = u.uint()
		case "PrevLogTerm":
			q.PrevLogTerm = u.uint()
		case "Leader":
			//lint:ignore SA1019 see PrevChecksum
			q.Leader = u.bytes(maxPeerAddress)
		case "LeaderCommitIndex":
			q.LeaderCommitIndex = u.uint()
		case "Entries":
			n := u.listHeader(MaxAppendEntries)
			q.Entries = make([]*raft.Log, 0, n)
			for range n {
				q.Entries = append(q.Entries, u.entry())
				if u.err != nil {
					return true
				}
			}
		default:
			return u.header(&q.RPCHeader, name)
		}
		return true
	})
	return q
}

func (u *unpacker) entry() *raft.Log {
	e := new(raft.Log)
	u.fields(func(name []byte) bool {
		switch string(name) {
		case "Index":
			e.Index = u.uint()
		case "Term":
			e.Term = u.uint()
		case "Type":
			e.Type = raft.LogType(min(u.uint(), 0xff)) // too large a value must not wrap around to a valid one
		case "Data":
			e.Data = u.bytes(MaxEntrySize)
		case "Extensions":
			e.Extensions = u.bytes(maxExtensions)
		case "AppendedAt":
			e.AppendedAt = u.timestamp()
		default:
			return false
		}
		return true
	})
	return e
}

// timestamp reads a time.Time that is encoded as a short string. Raft does not depend on an entry's time, so a time
// in another form is skipped, and yields the zero time.
func (u *unpacker) timestamp() (at time.Time) {
	if u.err != nil {
		return at
	}
	first, err := u.r.Peek(1)
	if err != nil {
		u.broken(err)
		return at
	}
	if first[0] < mpShortString || first[0] > mpShortString+maxTimestamp {
		u.skip(0) // allows no list or map
		return at
	}
	b := u.bytes(maxTimestamp)
	if u.err != nil {
		return at
	}
	if err := at.UnmarshalBinary(b); err != nil {
		return time.Time{}
	}
	return at
}

func (u *unpacker) vote() *raft.RequestVoteRequest {
	q := new(raft.RequestVoteRequest)
	u.fields(func(name []byte) bool {
		if string(name) == "LeadershipTransfer" {
			q.LeadershipTransfer = u.bool()
			return true
		}
		return u.voteField(name, &q.RPCHeader, &q.Term, &q.LastLogIndex, &q.LastLogTerm)
	})
	return q
}

func (u *unpacker) preVote() *raft.RequestPreVoteRequest {
	q := new(raft.RequestPreVoteRequest)
	u.fields(func(name []byte) bool {
		return u.voteField(name, &q.RPCHeader, &q.Term, &q.LastLogIndex, &q.LastLogTerm)
	})
	return q
}

// voteField reads a field that vote and pre-vote requests have in common, and returns false if name is no such field.
func (u *unpacker) voteField(name []byte, h *raft.RPCHeader, term, index, lastTerm *uint64) bool {
	switch string(name) {
	case "Term":
		*term = u.uint()
	case "LastLogIndex":
		*index = u.uint()
	case "LastLogTerm":
		*lastTerm = u.uint()
	default:
		return u.header(h, name)
	}
	return true
}

func (u *unpacker) installSnapshot() *raft.InstallSnapshotRequest {
	q := new(raft.InstallSnapshotRequest)
	u.fields(func(name []byte) bool {
		switch string(name) {
		case "SnapshotVersion":
			v := u.uint()
			if v > uint64(raft.SnapshotVersionMax) {
				u.fail("a version of snapshots that is not known")
			}
			q.SnapshotVersion = raft.SnapshotVersion(v)
		case "Term":
			q.Term = u.uint()
		case "LastLogIndex":
			q.LastLogIndex = u.uint()
		case "LastLogTerm":
			q.LastLogTerm = u.uint()
		case "Configuration":
			q.Configuration = u.bytes(maxConfiguration)
		case "ConfigurationIndex":
			q.ConfigurationIndex = u.uint()
		case "Size":
			size := u.uint()
			if size > maxSnapshotSize {
				u.fail("the snapshot is too large")
				size = 0
			}
			q.Size = int64(size)
		default:
			return u.header(&q.RPCHeader, name)
		}
		return true
	})
	return q
}

// ParseConfiguration decodes and validates a Raft configuration. Unlike raft.DecodeConfiguration, which ends the
// process on bad input, it returns an error.
func ParseConfiguration(b []byte) (raft.Configuration, error) {
	var c raft.Configuration
	u := &unpacker{r: bufio.NewReaderSize(bytes.NewReader(b), 64), left: len(b)}
	u.fields(func(name []byte) bool {
		if string(name) != "Servers" {
			return false
		}
		for range u.listHeader(maxMembers) {
			c.Servers = append(c.Servers, u.server())
			if u.err != nil {
				break
			}
		}
		return true
	})
	if u.err == nil && u.left > 0 {
		u.fail("it has trailing bytes")
	}
	if u.err != nil {
		return c, dfs.Errorf(dfs.Invalid, "a list of members that cannot be read: %w", u.err)
	}
	return c, member.CheckConfiguration(c)
}

func (u *unpacker) server() (s raft.Server) {
	u.fields(func(name []byte) bool {
		switch string(name) {
		case "Suffrage":
			s.Suffrage = raft.ServerSuffrage(min(u.uint(), 0xff)) // too large a value must not wrap around
		case "ID":
			s.ID = raft.ServerID(u.bytes(maxPeerHeader))
		case "Address":
			s.Address = raft.ServerAddress(u.bytes(maxPeerAddress))
		default:
			return false
		}
		return true
	})
	return s
}

// PackResponse appends a response to b, in MessagePack.
func PackResponse(b []byte, response raft.RPCResponse) []byte {
	b = packText(b, errorText(response.Error))
	number := func(name string, v uint64) { b = packUint(packText(b, name), v) }
	boolean := func(name string, v bool) { b = packBool(packText(b, name), v) }
	// begin starts a map and writes the header's fields. The caller must write moreFields further fields.
	begin := func(moreFields byte, h raft.RPCHeader) {
		const headerFields = 3
		b = append(b, (mpShortMap|moreFields)+headerFields)
		b = packText(packText(b, "ID"), string(h.ID))
		b = packText(packText(b, "Addr"), string(h.Addr))
		number("ProtocolVersion", uint64(h.ProtocolVersion))
	}
	switch a := response.Response.(type) {
	case *raft.AppendEntriesResponse:
		begin(4, a.RPCHeader)
		number("Term", a.Term)
		number("LastLog", a.LastLog)
		boolean("Success", a.Success)
		boolean("NoRetryBackoff", a.NoRetryBackoff)
	case *raft.RequestVoteResponse:
		begin(2, a.RPCHeader)
		number("Term", a.Term)
		boolean("Granted", a.Granted)
	case *raft.RequestPreVoteResponse:
		begin(2, a.RPCHeader)
		number("Term", a.Term)
		boolean("Granted", a.Granted)
	case *raft.InstallSnapshotResponse:
		begin(2, a.RPCHeader)
		number("Term", a.Term)
		boolean("Success", a.Success)
	case *raft.TimeoutNowResponse:
		begin(0, a.RPCHeader)
	default:
		b = append(b, mpNil) // there is only the error text
	}
	return b
}

// errorText returns the text that stands for err in a response. It is empty only for nil, since that means success.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	text := err.Error()
	if text == "" {
		return "refused"
	}
	return text[:min(len(text), maxErrorText)]
}
