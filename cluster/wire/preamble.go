package wire

import (
	"encoding/binary"
	"io"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/eligibility"
)

// Every connection to a Raft port begins with one frame each way, before any
// byte of raft's own protocol:
//
//	magic "DFSR" | version, 1 byte | length of the body, 2 bytes | body
//
// Numbers are big-endian; a string is one length byte and its bytes. The body
// from the dialler is a hello, the body of the response a welcome.
//
// A reader ignores any bytes after the fields that it knows, so that fields can be appended without a new version.
const (
	preambleMagic   = "DFSR"
	preambleVersion = 2
	frameHeader     = len(preambleMagic) + 1 + 2
	maxFrameBody    = 4096    // bytes; the longest welcome fits
	MaxInstance     = 64      // bytes
	MaxVersion      = 64      // bytes
	maxAddress      = 255     // bytes
	maxReason       = 255     // bytes
	maxReaches      = 48      // members in eligibility.Facts.Reaches
	maxFactSize     = 1 << 60 // bytes; larger sizes in eligibility.Facts are capped, so that sums cannot overflow
)

// Kind says what the dialler wants.
type Kind byte

// What a connection is for.
const (
	KindRaft  Kind = 1 // talk raft
	KindProbe Kind = 2 // read the welcome and hang up
)

// Status says whether the dialler is welcome.
type Status byte

// What a dialler is told.
const (
	StatusOK           Status = 0
	StatusWrongCluster Status = 1
	StatusWrongNode    Status = 2 // another node was meant, or both claim one ID
	StatusNotReady     Status = 3 // not admitted to a group yet
	StatusInvalid      Status = 4
	StatusSuperseded   Status = 5 // another process has replaced the dialler as that member
	StatusForgetful    Status = 6 // the dialler lacks what it has acknowledged
	StatusGeneration   Status = 7 // a restore or a recovery lies between the histories of the two
	StatusLevel        Status = 8 // one of the two cannot read what the other writes
	StatusStranger     Status = 9 // the dialler is no member of the group

	lastStatus = StatusStranger
)

// Flags in the byte that follows AppliedIndex in a welcome. Unknown ones are refused.
const (
	flagHasState byte = 1 << iota
	flagFull
)

// Flags at the end of the encoded member.Standing, in a hello and a welcome; unknown ones are
// ignored. The last three are for a welcome.
const (
	flagReady   byte = 1 << iota
	flagAnswers      // Welcome.Answers
	flagMember       // Welcome.IsMember
	flagFacts        // Welcome.Info.Facts follow
)

// Code returns the error code with which the dialler reports a rejection.
func (s Status) Code() dfs.Code {
	switch s {
	case StatusWrongCluster:
		return dfs.WrongCluster
	case StatusWrongNode, StatusSuperseded, StatusForgetful, StatusGeneration, StatusStranger:
		return dfs.Conflict
	case StatusNotReady:
		return dfs.Unavailable
	}
	return dfs.Invalid
}

// Hello is what the dialler says of itself and of whom it expects.
type Hello struct {
	Kind        Kind
	Cluster     dfs.ClusterID // "" while unknown
	ID          dfs.NodeID
	Instance    string       // the random ID of the dialler's meta-dir
	Expected    dfs.NodeID   // "" when the dialler does not know who is there
	PeersDigest dfs.Checksum // see member.Digest

	Term            uint64
	LastIndex       uint64     // of its log
	member.Standing            // which process it is, and what it can read
	About           dfs.NodeID // a node whose membership the other side is asked to confirm; "" for none
	Address         string     // where the dialler can be dialled; "" when it does not say
}

// Welcome is the response to a Hello.
type Welcome struct {
	Status Status
	Reason string      // a sentence, when refused
	Info   member.Info // of the node that responds

	Answers  bool // the sender can tell whether Hello.About is a member
	IsMember bool // Hello.About is a member
}

// Info is what the dialler has said of itself.
func (h Hello) Info() member.Info {
	return member.Info{
		ID: h.ID, Instance: h.Instance, ClusterID: h.Cluster, Term: h.Term, LastIndex: h.LastIndex,
		PeersDigest: h.PeersDigest, Standing: h.Standing,
	}
}

// Marshal returns the frame that a dialler sends.
func (h Hello) Marshal() []byte {
	b := []byte{byte(h.Kind)}
	b = binary.BigEndian.AppendUint32(b, uint32(h.PeersDigest))
	b = appendString(b, string(h.Cluster))
	b = appendString(b, string(h.ID))
	b = appendString(b, h.Instance)
	b = appendString(b, string(h.Expected))
	b = binary.BigEndian.AppendUint64(b, h.Term)
	b = binary.BigEndian.AppendUint64(b, h.LastIndex)
	b = appendStanding(b, h.Standing, 0) // without the flags of a welcome
	b = appendString(b, string(h.About))
	b = appendString(b, h.Address[:min(len(h.Address), maxAddress)])
	return Frame(b)
}

// ParseHello decodes the body of a frame from a dialler.
func ParseHello(body []byte) (Hello, error) {
	d := decoder{rest: body}
	h := Hello{Kind: Kind(d.byte()), PeersDigest: dfs.Checksum(d.uint32())}
	h.Cluster = d.clusterID()
	h.ID = d.nodeID()
	h.Instance = d.string(MaxInstance)
	h.Expected = d.optionalNodeID()
	if h.Kind != KindRaft && h.Kind != KindProbe {
		d.fail("unknown kind of connection")
	}
	h.Term = d.uint64()
	h.LastIndex = d.uint64()
	h.Standing, _ = d.standing()
	if len(d.rest) > 0 { // a hello may end without these two
		h.About = d.optionalNodeID()
		h.Address = d.string(maxAddress)
	}
	return h, d.err
}

// Marshal returns the frame that answers a dialler.
func (w Welcome) Marshal() []byte {
	b := []byte{byte(w.Status)}
	b = appendString(b, w.Reason[:min(len(w.Reason), maxReason)])
	b = binary.BigEndian.AppendUint32(b, uint32(w.Info.PeersDigest))
	b = appendString(b, string(w.Info.ClusterID))
	b = appendString(b, string(w.Info.ID))
	b = appendString(b, w.Info.Instance)
	b = binary.BigEndian.AppendUint64(b, w.Info.Term)
	b = binary.BigEndian.AppendUint64(b, w.Info.LastIndex)
	b = binary.BigEndian.AppendUint64(b, w.Info.AppliedIndex)
	var stateFlags byte
	if w.Info.HasState {
		stateFlags |= flagHasState
	}
	if w.Info.Full {
		stateFlags |= flagFull
	}
	b = append(b, stateFlags)
	var standingFlags byte
	if w.Answers {
		standingFlags |= flagAnswers
	}
	if w.IsMember {
		standingFlags |= flagMember
	}
	if w.Info.Facts != nil {
		standingFlags |= flagFacts
	}
	b = appendStanding(b, w.Info.Standing, standingFlags)
	b = appendFacts(b, w.Info.Facts)
	return Frame(b)
}

// ParseWelcome decodes the body of the frame that answers a dialler.
func ParseWelcome(body []byte) (Welcome, error) {
	d := decoder{rest: body}
	w := Welcome{Status: Status(d.byte()), Reason: d.string(maxReason)}
	w.Info.PeersDigest = dfs.Checksum(d.uint32())
	w.Info.ClusterID = d.clusterID()
	w.Info.ID = d.nodeID()
	w.Info.Instance = d.string(MaxInstance)
	w.Info.Term = d.uint64()
	w.Info.LastIndex = d.uint64()
	w.Info.AppliedIndex = d.uint64()
	stateFlags := d.byte()
	w.Info.HasState = stateFlags&flagHasState != 0
	w.Info.Full = stateFlags&flagFull != 0
	unknownFlags := stateFlags &^ (flagHasState | flagFull)
	if w.Status > lastStatus || unknownFlags != 0 {
		d.fail("unknown status")
	}
	var standingFlags byte
	w.Info.Standing, standingFlags = d.standing()
	w.Answers = standingFlags&flagAnswers != 0
	w.IsMember = standingFlags&flagMember != 0
	if standingFlags&flagFacts != 0 {
		w.Info.Facts = d.facts()
	}
	return w, d.err
}

func appendFacts(b []byte, f *eligibility.Facts) []byte {
	if f == nil {
		return b
	}
	for _, v := range []uint64{f.Applied, f.Settled, uint64(f.StateBytes), uint64(f.StateLimit), uint64(f.SnapshotBytes), uint64(f.Free)} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	reaches := f.Reaches[:min(len(f.Reaches), maxReaches)]
	b = append(b, byte(len(reaches)))
	for _, id := range reaches {
		b = appendString(b, id)
	}
	return b
}

func (d *decoder) facts() *eligibility.Facts {
	f := new(eligibility.Facts)
	f.Applied = d.uint64()
	f.Settled = d.uint64()
	for _, size := range []*int64{&f.StateBytes, &f.StateLimit, &f.SnapshotBytes, &f.Free} {
		*size = int64(min(d.uint64(), maxFactSize))
	}
	for range min(d.byte(), maxReaches) {
		f.Reaches = append(f.Reaches, string(d.nodeID()))
	}
	return f
}

// appendStanding appends s, and a final byte with the given flags and flagReady if s is ready.
func appendStanding(b []byte, s member.Standing, flags byte) []byte {
	for _, v := range []uint64{s.Incarnation.Count, s.Incarnation.Nonce, s.Generation, s.Levels.Min, s.Levels.Max, s.Level, s.LastTerm} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	b = appendString(b, s.Version)
	if s.Ready {
		flags |= flagReady
	}
	return append(b, flags)
}

func (d *decoder) standing() (s member.Standing, flags byte) {
	for _, field := range []*uint64{&s.Incarnation.Count, &s.Incarnation.Nonce, &s.Generation, &s.Levels.Min, &s.Levels.Max, &s.Level, &s.LastTerm} {
		*field = d.uint64()
	}
	s.Version = d.string(MaxVersion)
	flags = d.byte()
	s.Ready = flags&flagReady != 0
	validLevels := 0 < s.Levels.Min && s.Levels.Min <= s.Levels.Max
	if s.Incarnation.Nonce == 0 || !validLevels {
		d.fail("it does not say which process it is, or what it can read")
	}
	return s, flags
}

// Frame puts the header before a body.
func Frame(body []byte) []byte {
	b := append([]byte(preambleMagic), preambleVersion)
	b = binary.BigEndian.AppendUint16(b, uint16(len(body)))
	return append(b, body...)
}

// ReadFrame takes exactly one frame from r, so that what follows is left to
// raft, and returns its body.
func ReadFrame(r io.Reader) (body []byte, err error) {
	var header [frameHeader]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, dfs.Errorf(dfs.Unavailable, "no preamble on a Raft connection: %w", err)
	}
	version := header[len(preambleMagic)]
	size := int(binary.BigEndian.Uint16(header[frameHeader-2:]))
	switch {
	case string(header[:len(preambleMagic)]) != preambleMagic:
		return nil, dfs.Errorf(dfs.Invalid, "the other side is not the Raft port of a NameNode")
	case version != preambleVersion:
		return nil, dfs.Errorf(dfs.Invalid, "the other side speaks version %d of the Raft preamble, this node version %d: run the same release on both", version, preambleVersion)
	case size > maxFrameBody:
		return nil, dfs.Errorf(dfs.Invalid, "a Raft preamble of %d bytes is too long", size)
	}
	body = make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return nil, dfs.Errorf(dfs.Unavailable, "incomplete preamble on a Raft connection: %w", err)
	}
	return body, nil
}

// appendString needs len(s) <= 255, which the limits above ensure.
func appendString(b []byte, s string) []byte {
	return append(append(b, byte(len(s))), s...)
}

// decoder takes fields off a body and remembers the first fault.
type decoder struct {
	rest []byte
	err  error
}

func (d *decoder) fail(why string) {
	if d.err == nil {
		d.err = dfs.Errorf(dfs.Invalid, "malformed Raft preamble: %s", why)
	}
}

// take consumes n bytes. After a fault it returns zeros, so that callers need check d.err only at the end.
func (d *decoder) take(n int) []byte {
	if d.err != nil || len(d.rest) < n {
		d.fail("it ends early")
		return make([]byte, n)
	}
	field := d.rest[:n]
	d.rest = d.rest[n:]
	return field
}

func (d *decoder) byte() byte { return d.take(1)[0] }

func (d *decoder) uint32() uint32 { return binary.BigEndian.Uint32(d.take(4)) }

func (d *decoder) uint64() uint64 { return binary.BigEndian.Uint64(d.take(8)) }

// string reads a string of at most limit bytes. Only printable ASCII is allowed, because strings end up in logs.
func (d *decoder) string(limit int) string {
	n := int(d.byte())
	if n > limit {
		d.fail("a field is too long")
		return ""
	}
	s := d.take(n)
	for _, c := range s {
		if c < ' ' || c > '~' {
			d.fail("a field is not printable")
			return ""
		}
	}
	return string(s)
}

func (d *decoder) nodeID() dfs.NodeID {
	id, err := dfs.ParseNodeID(d.string(dfs.MaxNodeIDLength))
	if err != nil {
		d.fail("not a node ID")
	}
	return id
}

func (d *decoder) optionalNodeID() dfs.NodeID {
	if len(d.rest) > 0 && d.rest[0] == 0 { // the length byte of an empty string
		d.take(1)
		return ""
	}
	return d.nodeID()
}

func (d *decoder) clusterID() dfs.ClusterID {
	s := d.string(32) // the length of a cluster ID
	if s == "" {
		return ""
	}
	id, err := dfs.ParseClusterID(s)
	if err != nil {
		d.fail("not a cluster ID")
	}
	return id
}
