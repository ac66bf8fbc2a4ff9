package wire

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/fitness"
)

var clusterA = dfs.ClusterID(strings.Repeat("a", 32))

var (
	someHello   = Hello{Version: PreambleFirst, Kind: KindRaft, Cluster: clusterA, ID: "nn1", Instance: "i1", Expected: "nn2", PeersDigest: 7, Standing: StandingOfFirst}
	someWelcome = Welcome{Version: PreambleFirst, Status: StatusWrongNode, Reason: "this is nn3", Info: member.Info{
		ID: "nn3", Instance: "i3", ClusterID: clusterA, Term: 1, LastIndex: 2, AppliedIndex: 3, HasState: true, Full: true, PeersDigest: 7,
		Standing: member.Standing{Levels: member.Levels{Min: 1, Max: 1}, Level: 1, Ready: true},
	}}
	someStanding = member.Standing{
		Incarnation: member.Incarnation{Count: 3, Nonce: 0xabcd}, Generation: 4, Levels: member.Levels{Min: 1, Max: 2}, Level: 2, LastTerm: 5, Version: "v1.2", Ready: true,
	}
)

// saying is a hello or welcome of version 2 that says more.
func (h Hello) saying(more member.Standing) Hello {
	h.Version, h.Standing, h.Term, h.LastIndex = PreambleVersion, more, 8, 9
	return h
}

func (w Welcome) saying(more member.Standing) Welcome {
	w.Version, w.Info.Standing = PreambleVersion, more
	return w
}

// TestFirstVersion: these are the bytes that NameNodes of before send, and all
// that they understand.
func TestFirstVersion(t *testing.T) {
	const cluster = "\x20aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	for _, c := range []struct {
		name string
		got  []byte
		want string
	}{
		{"hello", someHello.Marshal(), "DFSR\x01\x00\x31\x01\x00\x00\x00\x07" + cluster + "\x03nn1\x02i1\x03nn2"},
		{"welcome", someWelcome.Marshal(), "DFSR\x01\x00\x52\x02\x0bthis is nn3\x00\x00\x00\x07" + cluster + "\x03nn3\x02i3" +
			"\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x03\x03"},
	} {
		if string(c.got) != c.want {
			t.Errorf("%s: %q instead of %q", c.name, c.got, c.want)
		}
	}
	for _, s := range []Status{StatusSuperseded, StatusForgetful, StatusGeneration, StatusLevel} {
		body := Welcome{Version: PreambleFirst, Status: s, Reason: strings.Repeat("r", 255), Info: member.Info{ID: "nn1"}}.Marshal()[frameHeader:]
		w, err := ParseWelcome(PreambleFirst, body)
		if err != nil || w.Status.Code() != s.Code() && s != StatusLevel || len(w.Reason) != maxReasonFirst {
			t.Errorf("status %d became %+v, error %v", s, w, err)
		}
	}
}

func TestPreambleRoundTrip(t *testing.T) {
	for _, h := range []Hello{
		someHello, {Version: PreambleFirst, Kind: KindProbe, ID: "nn1", Standing: StandingOfFirst},
		someHello.saying(someStanding), someHello.saying(member.Standing{Incarnation: member.Incarnation{Nonce: 1}, Levels: member.Levels{Min: 1, Max: 1}}),
	} {
		stream := bytes.NewBuffer(append(h.Marshal(), "raft"...))
		version, body, err := ReadFrame(stream)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := ParseHello(version, body); err != nil || got != h {
			t.Errorf("%+v became %+v, error %v", h, got, err)
		}
		if stream.String() != "raft" {
			t.Errorf("what follows the preamble is %q", stream)
		}
		if got, err := ParseHello(version, append(body, "more"...)); version == PreambleVersion && (err != nil || got != h) {
			t.Errorf("with fields of a later release %+v became %+v, error %v", h, got, err)
		}
	}
	for _, w := range []Welcome{
		someWelcome, {Version: PreambleFirst, Info: member.Info{ID: "nn1", Standing: StandingOfFirst}},
		someWelcome.saying(someStanding), someWelcome.saying(member.Standing{Incarnation: member.Incarnation{Nonce: 1}, Levels: member.Levels{Min: 1, Max: 1}}),
	} {
		version, body, err := ReadFrame(bytes.NewReader(w.Marshal()))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := ParseWelcome(version, body); err != nil || got != w {
			t.Errorf("%+v became %+v, error %v", w, got, err)
		}
		if got, err := ParseWelcome(version, append(body, "more"...)); version == PreambleVersion && (err != nil || got != w) {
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
		"no version":    {good[:4] + "\x00" + good[5:], dfs.Invalid},
		"too long":      {good[:5] + "\xff\xff" + good[7:], dfs.Invalid},
	}
	for name, f := range faults {
		if _, _, err := ReadFrame(strings.NewReader(f.frame)); dfs.CodeOf(err) != f.want {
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
		"goes on":          good + "x",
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
		if h, err := ParseHello(PreambleFirst, []byte(body)); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%s: got %+v, error %v", name, h, err)
		}
	}
}

func TestWelcomeFaults(t *testing.T) {
	good := string(someWelcome.Marshal()[frameHeader:])
	faults := map[string]string{
		"empty":          "",
		"unknown status": "\x05" + good[1:],
		"goes on":        good + "x",
		"ends early":     good[:len(good)-1],
		"unknown state":  good[:len(good)-1] + "\x04",
		"long reason":    "\x00\xff" + strings.Repeat("r", 255),
	}
	for name, body := range faults {
		if w, err := ParseWelcome(PreambleFirst, []byte(body)); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%s: got %+v, error %v", name, w, err)
		}
	}
}

// TestStandingFaults: version 2 says which process it is and what it can read.
func TestStandingFaults(t *testing.T) {
	good := string(someHello.saying(someStanding).Marshal()[frameHeader:])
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
		if h, err := ParseHello(PreambleVersion, []byte(body)); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%s: got %+v, error %v", name, h, err)
		}
	}
}

func TestLongReasonIsCut(t *testing.T) {
	for version, limit := range map[byte]int{PreambleFirst: maxReasonFirst, PreambleVersion: maxReason} {
		w := Welcome{Version: version, Status: StatusInvalid, Reason: strings.Repeat("r", 1000), Info: member.Info{ID: "nn1", Standing: someStanding}}
		if got, err := ParseWelcome(version, w.Marshal()[frameHeader:]); err != nil || len(got.Reason) != limit {
			t.Errorf("got %d bytes, error %v", len(got.Reason), err)
		}
	}
}

func FuzzPreamble(f *testing.F) {
	f.Add(someHello.Marshal())
	f.Add(someWelcome.Marshal())
	f.Add(someHello.saying(someStanding).Marshal())
	f.Add(someWelcome.saying(someStanding).Marshal())
	f.Add([]byte("DFSR\x01\x00\x00"))
	f.Add([]byte("DFSR\x02\x00\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		version, body, err := ReadFrame(bytes.NewReader(data))
		if err != nil {
			return
		}
		// Version 1 has one way to say a thing. Version 2 ignores unknown flags and
		// whatever follows, so that only what was understood comes back.
		if h, err := ParseHello(version, body); err == nil {
			again := h.Marshal()[frameHeader:]
			if version == PreambleFirst && !bytes.Equal(again, body) {
				t.Errorf("%x became %x", body, again)
			}
			if got, err := ParseHello(version, again); err != nil || got != h {
				t.Errorf("%x: %+v became %+v, error %v", body, h, got, err)
			}
		}
		if w, err := ParseWelcome(version, body); err == nil {
			again := w.Marshal()[frameHeader:]
			if version == PreambleFirst && !bytes.Equal(again, body) {
				t.Errorf("%x became %x", body, again)
			}
			if got, err := ParseWelcome(version, again); err != nil || got != w {
				t.Errorf("%x: %+v became %+v, error %v", body, w, got, err)
			}
		}
	})
}

func TestFactsFollowAWelcome(t *testing.T) {
	w := someWelcome.saying(someStanding)
	plain := w.Marshal()[frameHeader:]
	w.Info.Facts = &fitness.Facts{Applied: 1, Settled: 2, StateBytes: 3, StateLimit: 4, SnapshotBytes: 5, Free: 6, Reaches: []string{"nn1", "nn2"}}
	body := w.Marshal()[frameHeader:]
	if got, err := ParseWelcome(PreambleVersion, body); err != nil || !reflect.DeepEqual(got, w) {
		t.Errorf("%+v, %v", got, err)
	}
	if last := len(plain) - 1; !bytes.Equal(body[:last], plain[:last]) || body[last] != plain[last]|flagFacts {
		t.Error("an earlier version would read something else")
	}
	for end := len(plain); end < len(body); end++ {
		if _, err := ParseWelcome(PreambleVersion, body[:end]); err == nil {
			t.Errorf("facts that end after %d bytes are accepted", end)
		}
	}
	w.Reason = strings.Repeat("r", maxReason)
	w.Info.Facts.Reaches = slices.Repeat([]string{strings.Repeat("n", dfs.MaxNodeIDLength)}, 2*maxReaches)
	if size := len(w.Marshal()) + dfs.MaxNodeIDLength + MaxInstance + MaxVersion; size > maxFrameBody {
		t.Errorf("the longest welcome has up to %d bytes", size)
	}
}
