package wire

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/eligibility"
)

var clusterA = dfs.ClusterID(strings.Repeat("a", 32))

var (
	someHello = Hello{
		Kind: KindRaft, Cluster: clusterA, ID: "nn1", Instance: "i1", Expected: "nn2", PeersDigest: 7, Term: 8, LastIndex: 9, Standing: someStanding,
	}
	someWelcome = Welcome{Status: StatusWrongNode, Reason: "this is nn3", Info: member.Info{
		ID: "nn3", Instance: "i3", ClusterID: clusterA, Term: 1, LastIndex: 2, AppliedIndex: 3, HasState: true, Full: true, PeersDigest: 7, Standing: someStanding,
	}}
	someStanding = member.Standing{
		Incarnation: member.Incarnation{Count: 3, Nonce: 0xabcd}, Generation: 4, Levels: member.Levels{Min: 1, Max: 2}, Level: 2, LastTerm: 5, Version: "v1.2", Ready: true,
	}
	leastStanding = member.Standing{Incarnation: member.Incarnation{Nonce: 1}, Levels: member.Levels{Min: 1, Max: 1}}
)

// TestPreambleBytes: these are the bytes that the last release sends and understands.
func TestPreambleBytes(t *testing.T) {
	const cluster = "\x20aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	numbers := func(all ...uint64) string {
		var b []byte
		for _, n := range all {
			b = binary.BigEndian.AppendUint64(b, n)
		}
		return string(b)
	}
	standing := numbers(3, 0xabcd, 4, 1, 2, 2, 5) + "\x04v1.2\x01"
	for _, c := range []struct {
		name string
		got  []byte
		want string
	}{
		{"hello", someHello.Marshal(), "DFSR\x02\x00\x81\x01\x00\x00\x00\x07" + cluster + "\x03nn1\x02i1\x03nn2" + numbers(8, 9) + standing + "\x00\x00"},
		{"welcome", someWelcome.Marshal(), "DFSR\x02\x00\x90\x02\x0bthis is nn3\x00\x00\x00\x07" + cluster + "\x03nn3\x02i3" + numbers(1, 2, 3) + "\x03" + standing},
	} {
		if string(c.got) != c.want {
			t.Errorf("%s: %q instead of %q", c.name, c.got, c.want)
		}
	}
}

func TestPreambleRoundTrip(t *testing.T) {
	for _, h := range []Hello{someHello, {Kind: KindProbe, ID: "nn1", Standing: leastStanding}} {
		stream := bytes.NewBuffer(append(h.Marshal(), "raft"...))
		body, err := ReadFrame(stream)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := ParseHello(body); err != nil || got != h {
			t.Errorf("%+v became %+v, error %v", h, got, err)
		}
		if stream.String() != "raft" {
			t.Errorf("what follows the preamble is %q", stream)
		}
		if got, err := ParseHello(append(body, "more"...)); err != nil || got != h {
			t.Errorf("with fields of a later release %+v became %+v, error %v", h, got, err)
		}
	}
	for _, w := range []Welcome{someWelcome, {Info: member.Info{ID: "nn1", Standing: leastStanding}}} {
		body, err := ReadFrame(bytes.NewReader(w.Marshal()))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := ParseWelcome(body); err != nil || got != w {
			t.Errorf("%+v became %+v, error %v", w, got, err)
		}
		if got, err := ParseWelcome(append(body, "more"...)); err != nil || got != w {
			t.Errorf("with fields of a later release %+v became %+v, error %v", w, got, err)
		}
	}
}

func TestFrameFaults(t *testing.T) {
	good := string(someHello.Marshal())
	faults := map[string]struct {
		frame string
		want  dfs.Code
	}{
		"nothing":       {"", dfs.Unavailable},
		"half a header": {good[:4], dfs.Unavailable},
		"half a body":   {good[:len(good)-1], dfs.Unavailable},
		"HTTP":          {"GET / HTTP/1.1\r\nHost: a\r\n\r\n", dfs.Invalid},
		"other version": {good[:4] + "\x03" + good[5:], dfs.Invalid},
		"version 1":     {good[:4] + "\x01" + good[5:], dfs.Invalid},
		"too long":      {good[:5] + "\xff\xff" + good[7:], dfs.Invalid},
	}
	for name, f := range faults {
		if _, err := ReadFrame(strings.NewReader(f.frame)); dfs.CodeOf(err) != f.want {
			t.Errorf("%s: error %v", name, err)
		}
	}
}

func TestHelloFaults(t *testing.T) {
	good := string(someHello.Marshal()[frameHeader:])
	faults := map[string]string{
		"empty":            "",
		"no kind":          "\x00" + good[1:],
		"unknown kind":     "\x03" + good[1:],
		"ends early":       good[:len(good)-1],
		"upper case":       strings.Replace(good, "aaa", "AAA", 1),
		"short cluster ID": "\x01\x00\x00\x00\x00\x03aaa\x03nn1\x00\x00",
		"no ID":            "\x01\x00\x00\x00\x00\x00\x00\x00\x00",
		"bad ID":           strings.Replace(good, "nn1", "n/1", 1),
		"bad expected ID":  strings.Replace(good, "nn2", "n 2", 1),
		"control in text":  strings.Replace(good, "i1", "i\n", 1),
		"long text":        "\x01\x00\x00\x00\x00\x00\x03nn1\x41" + strings.Repeat("i", 65) + "\x00",
	}
	for name, body := range faults {
		if h, err := ParseHello([]byte(body)); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%s: got %+v, error %v", name, h, err)
		}
	}
}

func TestWelcomeFaults(t *testing.T) {
	good := string(someWelcome.Marshal()[frameHeader:])
	faults := map[string]string{
		"empty":          "",
		"unknown status": "\x0a" + good[1:],
		"ends early":     good[:len(good)-1],
		"unknown state":  strings.Replace(good, "\x03\x03\x00", "\x03\x04\x00", 1),
	}
	for name, body := range faults {
		if w, err := ParseWelcome([]byte(body)); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%s: got %+v, error %v", name, w, err)
		}
	}
}

// TestStandingFaults: a hello says which process it is and what it can read.
func TestStandingFaults(t *testing.T) {
	good := string(someHello.Marshal()[frameHeader:])
	tail := string(appendStanding(nil, someStanding, 0)) + "\x00\x00" // asks about nobody, says no address
	before := strings.TrimSuffix(good, tail)
	faults := map[string]string{
		"nothing more":        before,
		"ends early":          good[:len(good)-1],
		"no process":          before + string(appendStanding(nil, member.Standing{Levels: member.Levels{Min: 1, Max: 1}}, 0)),
		"no level":            before + string(appendStanding(nil, member.Standing{Incarnation: member.Incarnation{Count: 1, Nonce: 1}}, 0)),
		"levels upside down":  before + string(appendStanding(nil, member.Standing{Incarnation: member.Incarnation{Count: 1, Nonce: 1}, Levels: member.Levels{Min: 2, Max: 1}}, 0)),
		"long version":        before + string(appendStanding(nil, member.Standing{Incarnation: member.Incarnation{Count: 1, Nonce: 1}, Levels: member.Levels{Min: 1, Max: 1}, Version: strings.Repeat("v", 65)}, 0)),
		"unprintable version": strings.Replace(good, "v1.2", "v1.\n", 1),
	}
	for name, body := range faults {
		if h, err := ParseHello([]byte(body)); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%s: got %+v, error %v", name, h, err)
		}
	}
}

func TestLongReasonIsCut(t *testing.T) {
	w := Welcome{Status: StatusInvalid, Reason: strings.Repeat("r", 1000), Info: member.Info{ID: "nn1", Standing: someStanding}}
	if got, err := ParseWelcome(w.Marshal()[frameHeader:]); err != nil || len(got.Reason) != maxReason {
		t.Errorf("got %d bytes, error %v", len(got.Reason), err)
	}
}

func FuzzPreamble(f *testing.F) {
	f.Add(someHello.Marshal())
	f.Add(someWelcome.Marshal())
	f.Add([]byte("DFSR\x01\x00\x00"))
	f.Add([]byte("DFSR\x02\x00\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		body, err := ReadFrame(bytes.NewReader(data))
		if err != nil {
			return
		}
		// Unknown flags and whatever follows are ignored, so only what was understood comes back.
		if h, err := ParseHello(body); err == nil {
			again := h.Marshal()[frameHeader:]
			if got, err := ParseHello(again); err != nil || got != h {
				t.Errorf("%x: %+v became %+v, error %v", body, h, got, err)
			}
		}
		if w, err := ParseWelcome(body); err == nil {
			again := w.Marshal()[frameHeader:]
			if got, err := ParseWelcome(again); err != nil || got != w {
				t.Errorf("%x: %+v became %+v, error %v", body, w, got, err)
			}
		}
	})
}

func TestFactsFollowAWelcome(t *testing.T) {
	w := someWelcome
	plain := w.Marshal()[frameHeader:]
	w.Info.Facts = &eligibility.Facts{Applied: 1, Settled: 2, StateBytes: 3, StateLimit: 4, SnapshotBytes: 5, Free: 6, Reaches: []string{"nn1", "nn2"}}
	body := w.Marshal()[frameHeader:]
	if got, err := ParseWelcome(body); err != nil || !reflect.DeepEqual(got, w) {
		t.Errorf("%+v, %v", got, err)
	}
	if last := len(plain) - 1; !bytes.Equal(body[:last], plain[:last]) || body[last] != plain[last]|flagFacts {
		t.Error("the facts change what comes before them")
	}
	for end := len(plain); end < len(body); end++ {
		if _, err := ParseWelcome(body[:end]); err == nil {
			t.Errorf("facts that end after %d bytes are accepted", end)
		}
	}
	w.Reason = strings.Repeat("r", maxReason)
	w.Info.Facts.Reaches = slices.Repeat([]string{strings.Repeat("n", dfs.MaxNodeIDLength)}, 2*maxReaches)
	if size := len(w.Marshal()) + dfs.MaxNodeIDLength + MaxInstance + MaxVersion; size > maxFrameBody {
		t.Errorf("the longest welcome has up to %d bytes", size)
	}
}
