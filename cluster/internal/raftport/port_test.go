package raftport

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/impostor"
	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/cluster/internal/seat"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestOldConnectionsAreClosed: raft talks to the old process no more once there
// is a new one.
func TestOldConnectionsAreClosed(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		at, _ := newTestPort(t, ready("nn1", clusterA))
		at.Seats.Address = func(id dfs.NodeID) string { return map[dfs.NodeID]string{"nn2": "127.0.0.1:1"}[id] }
		start := func(count uint64) *Port {
			me := ready("nn2", clusterA)
			me.Incarnation.Count = count
			s, _ := newTestPort(t, me)
			return s
		}
		dial := func(s *Port) net.Conn {
			conn, err := s.Dial(raft.ServerAddress(at.Addr().String()), virtual.Timeout)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			accepted, err := at.Accept()
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { accepted.Close() })
			return conn
		}
		before := dial(start(1))
		after := dial(start(2))
		if err := before.SetReadDeadline(time.Now().Add(virtual.Timeout)); err != nil {
			t.Fatal(err)
		}
		if _, err := before.Read(make([]byte, 1)); err == nil || strings.Contains(err.Error(), "timeout") {
			t.Errorf("the old connection: %v", err)
		}
		if err := after.SetReadDeadline(time.Now().Add(50 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		if _, err := after.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "timeout") {
			t.Errorf("the new connection: %v", err)
		}
	})
}

func TestJudge(t *testing.T) {
	me := member.Info{ID: "nn2", ClusterID: clusterA, Ready: true}
	empty := member.Info{ID: "nn2"}
	second := me
	second.LastIndex, second.Standing = 9, member.Standing{Generation: 4, Levels: member.Levels{Min: 1, Max: 2}, Level: 2, Version: "v2", Ready: true}
	from := func(level uint64, levels member.Levels, generation, last uint64) wire.Hello {
		return wire.Hello{Kind: wire.KindRaft, Cluster: clusterA, ID: "nn1", LastIndex: last, Level: level, Levels: levels, Generation: generation}
	}
	cases := []struct {
		name string
		h    wire.Hello
		me   member.Info
		want wire.Status
	}{
		{"member", wire.Hello{Kind: wire.KindRaft, Cluster: clusterA, ID: "nn1", Expected: "nn2"}, me, wire.StatusOK},
		{"does not know its cluster", wire.Hello{Kind: wire.KindRaft, ID: "nn1", Expected: "nn2"}, me, wire.StatusWrongCluster},
		{"does not know its cluster, and asks", wire.Hello{Kind: wire.KindProbe, ID: "nn1", Expected: "nn2"}, me, wire.StatusOK},
		{"neither knows its cluster yet", wire.Hello{Kind: wire.KindRaft, ID: "nn1"}, member.Info{ID: "nn2", Ready: true}, wire.StatusOK},
		{"other cluster", wire.Hello{Kind: wire.KindRaft, Cluster: clusterB, ID: "nn1", Expected: "nn2"}, me, wire.StatusWrongCluster},
		{"probe from another cluster", wire.Hello{Kind: wire.KindProbe, Cluster: clusterB, ID: "nn1"}, me, wire.StatusWrongCluster},
		{"meant another", wire.Hello{Kind: wire.KindRaft, Cluster: clusterA, ID: "nn1", Expected: "nn3"}, me, wire.StatusWrongNode},
		{"same ID", wire.Hello{Kind: wire.KindRaft, Cluster: clusterA, ID: "nn2"}, me, wire.StatusWrongNode},
		{"probing itself", wire.Hello{Kind: wire.KindProbe, Cluster: clusterA, ID: "nn2"}, me, wire.StatusOK},
		{"not ready", wire.Hello{Kind: wire.KindRaft, Cluster: clusterA, ID: "nn1"}, empty, wire.StatusNotReady},
		{"same level and generation", from(2, member.Levels{Min: 1, Max: 2}, 4, 9), second, wire.StatusOK},
		{"new member", from(1, member.Levels{Min: 1, Max: 2}, 0, 0), second, wire.StatusOK},
		{"new member that is too old", from(1, member.Levels{Min: 1, Max: 1}, 0, 0), second, wire.StatusLevel},
		{"knows later levels", from(3, member.Levels{Min: 2, Max: 3}, 4, 9), second, wire.StatusLevel},
		{"knows later levels and does not use them", from(2, member.Levels{Min: 2, Max: 3}, 4, 9), second, wire.StatusOK},
		{"earlier generation", from(2, member.Levels{Min: 1, Max: 2}, 3, 9), second, wire.StatusGeneration},
		{"later generation", from(2, member.Levels{Min: 1, Max: 2}, 5, 9), second, wire.StatusGeneration},
		{"not ready for raft, but for questions", wire.Hello{Kind: wire.KindProbe, Cluster: clusterA, ID: "nn1"}, empty, wire.StatusOK},
	}
	for _, c := range cases {
		if got, reason := validateHello(c.h, c.me); got != c.want || (reason == "") != (got == wire.StatusOK) {
			t.Errorf("%s: status %d, %q", c.name, got, reason)
		}
	}
}

// scriptedConn is a connection whose other side says in and nothing more.
type scriptedConn struct {
	net.Conn
	in  *bytes.Reader
	out bytes.Buffer
}

func (c *scriptedConn) Read(p []byte) (int, error) { return c.in.Read(p) }

func (c *scriptedConn) Write(p []byte) (int, error) { return c.out.Write(p) }

func (c *scriptedConn) SetDeadline(time.Time) error { return nil }

func (c *scriptedConn) RemoteAddr() net.Addr { return advertisedAddr("there:1") }

// FuzzGreet lets anybody connect to the Raft port. Only who says to be another
// member of the same cluster, and means this node, gets through to raft, and not
// a byte of what follows is taken away; whoever sends a frame gets a response that
// can be read.
func FuzzGreet(f *testing.F) {
	say := func(h wire.Hello) []byte {
		h.Standing = member.Standing{
			Incarnation: member.Incarnation{Count: 3, Nonce: 0xabcd}, Generation: 4, Levels: member.Levels{Min: 1, Max: 2}, Level: 2, LastTerm: 5, Version: "v1.2", Ready: true,
		}
		return h.Marshal()
	}
	f.Add(append(say(wire.Hello{Kind: wire.KindRaft, Cluster: clusterA, ID: "nn1", Instance: "i1", Expected: "nn2"}), "raft"...), true)
	f.Add(say(wire.Hello{Kind: wire.KindProbe, ID: "nn1"}), true)
	f.Add(say(wire.Hello{Kind: wire.KindRaft, Cluster: clusterB, ID: "nn1"}), true)
	f.Add(say(wire.Hello{Kind: wire.KindRaft, Cluster: clusterA, ID: "nn2"}), true)
	f.Add(say(wire.Hello{Kind: wire.KindRaft, Cluster: clusterA, ID: "nn1"}), false)
	f.Add([]byte("DFSR\x01\x00\x01x"), true)
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"), true)
	f.Fuzz(func(t *testing.T, data []byte, ready bool) {
		contacted := false
		me := asProcess(member.Info{ID: "nn2", Instance: "i2", ClusterID: clusterA, LastIndex: 1, Ready: ready})
		v := noView()
		v.ID, v.Self = me.ID, func() member.Info { return me }
		s := &Port{logger: hclog.NewNullLogger(), view: v, contact: func(dfs.ClusterID) { contacted = true }, outcast: func(error) {}, Seats: seat.New(seat.Config{Address: v.AddressOf}), ctx: t.Context(), connections: newConnections()}
		s.tlsIdentity = func() *credential.TLSIdentity { return &credential.TLSIdentity{Mode: dfs.ModeOpen} }
		conn := &scriptedConn{in: bytes.NewReader(data)}
		_, through := s.greet(&trackedConn{Conn: conn, socket: conn, owner: s.connections})
		body, err := wire.ReadFrame(bytes.NewReader(data))
		if err != nil {
			if through || conn.out.Len() > 0 {
				t.Fatalf("%x was answered with %x, and let through: %t", data, conn.out.Bytes(), through)
			}
			return
		}
		response, err := wire.ReadFrame(&conn.out)
		if err != nil {
			t.Fatal(err)
		}
		w, err := wire.ParseWelcome(response)
		if err != nil || w.Info.ID != "nn2" || conn.out.Len() > 0 {
			t.Fatalf("%x was answered with %+v, %v", data, w, err)
		}
		h, err := wire.ParseHello(body)
		fits, _ := validateStanding(h.Info(), me)
		meant := err == nil && fits == wire.StatusOK && h.Kind == wire.KindRaft && h.ID != "nn2" && h.Cluster == clusterA && (h.Expected == "" || h.Expected == "nn2")
		if through != (meant && ready) || through != (w.Status == wire.StatusOK && h.Kind == wire.KindRaft) {
			t.Fatalf("%+v was let through: %t, %+v", h, through, w)
		}
		if contacted && (ready || h.Cluster != clusterA) {
			t.Fatalf("%+v counts as a contact", h)
		}
		if conn.in.Len() != len(data)-len(wire.Frame(body)) {
			t.Fatalf("of %d bytes, %d are left for raft", len(data), conn.in.Len())
		}
	})
}

// TestClusterIsLearnt: a member that does not know its cluster yet is told by the
// member that it dials, and gets in; anybody else's word counts for nothing.
func TestClusterIsLearnt(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		at, _ := newTestPort(t, ready("nn2", clusterA))
		for expected, want := range map[dfs.NodeID]bool{"nn2": true, "": false} {
			me := asProcess(ready("nn1", ""))
			s, _ := newTestPort(t, me)
			expects(s, at, expected)
			s.view.Self = func() member.Info { return me }
			s.learn = func(id dfs.ClusterID) { me.ClusterID = id }
			conn, err := s.Dial(raft.ServerAddress(at.Addr().String()), virtual.Timeout)
			if (err == nil) != want {
				t.Errorf("one that expects %q there: %v", expected, err)
			}
			if err == nil {
				conn.Close()
			}
		}
	})
}

// TestVouching decides on a dialler that the configuration lacks.
func TestVouching(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		other, _ := newTestPort(t, ready("nn2", clusterA)) // its list of members has nobody else
		expects(other, other, "nn2")
		me := ready("nn9", clusterA)
		me.Incarnation.Nonce = 99
		dialler, _ := newTestPort(t, me)
		h := impostor.Greeting("nn9", clusterA, dialler.Addr().String())
		h.Incarnation.Nonce = 99
		ahead := h
		h.LastIndex = 0
		h.LastTerm = 0
		elsewhere, silent := h, h
		elsewhere.Incarnation.Nonce, silent.Address = 98, "127.0.0.1:1"
		for name, c := range map[string]struct {
			member string // another one, where it is
			h      wire.Hello
			want   bool
		}{
			"another member says no":              {other.Addr().String(), h, false},
			"one with an older log says no":       {other.Addr().String(), ahead, true},
			"nobody can be asked, and it answers": {"127.0.0.1:1", h, true},
			"another process answers":             {"127.0.0.1:1", elsewhere, false},
			"nobody answers":                      {"127.0.0.1:1", silent, false},
		} {
			s, _ := newTestPort(t, ready("nn1", clusterA))
			members := []raft.Server{{ID: "nn2", Address: raft.ServerAddress(c.member)}}
			if got := s.isVouchedFor(t.Context(), c.h, members); got != c.want {
				t.Errorf("%s: %t", name, got)
			}
		}
	})
}

// newTestPort serves with a fixed identity.
func newTestPort(t testing.TB, me member.Info) (*Port, *lockedBuffer) {
	t.Helper()
	listener, err := host(t).Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	out := &lockedBuffer{}
	me = asProcess(me)
	v := noView()
	v.ID, v.Self = me.ID, func() member.Info { return me }
	s := New(Config{Network: host(t), Listener: listener, Address: listener.Addr().String(), View: v, Logger: hclog.New(&hclog.LoggerOptions{Output: out})})
	s.Serve()
	t.Cleanup(func() {
		s.Close()
		s.Wait()
	})
	return s, out
}

// newTestTransport is the transport of a member of clusterA, with its port.
func newTestTransport(t testing.TB, id dfs.NodeID) (*Transport, *Port) {
	t.Helper()
	s, _ := newTestPort(t, ready(id, clusterA))
	transport := NewTransport(s, raftdir.NewIncoming(t.TempDir()), hclog.NewNullLogger())
	t.Cleanup(func() { transport.Close() })
	return transport, s
}

// respondAll stands in for raft behind a transport until the test ends.
func respondAll(t testing.TB, transport *Transport, respond func(command any) any) {
	go func() {
		for {
			select {
			case rpc := <-transport.Consumer():
				rpc.Respond(respond(rpc.Command), nil)
			case <-t.Context().Done():
				return
			}
		}
	}()
}

// asProcess fills in what every process says of itself.
func asProcess(me member.Info) member.Info {
	if me.Incarnation.Nonce == 0 {
		me.Incarnation.Nonce = member.NewNonce()
	}
	if me.Levels.Min == 0 {
		me.Levels, me.Level = member.Levels{Min: 1, Max: 2}, 1
	}
	return me
}

func ready(id dfs.NodeID, cluster dfs.ClusterID) member.Info {
	return member.Info{ID: id, ClusterID: cluster, Ready: true}
}

// expects has a node believe that a member is where another node listens; "" for
// nobody.
func expects(s, at *Port, id dfs.NodeID) {
	if id != "" {
		s.view.Members = func() []raft.Server {
			return []raft.Server{{ID: raft.ServerID(id), Address: raft.ServerAddress(at.Addr().String())}}
		}
	}
}

func TestPortCarriesRaft(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		a, _ := newTestPort(t, ready("nn1", clusterA))
		b, _ := newTestPort(t, ready("nn2", clusterA))
		out, err := a.Dial(raft.ServerAddress(b.Addr().String()), virtual.Timeout)
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		in, err := b.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer in.Close()
		if _, err := out.Write([]byte("raft")); err != nil {
			t.Fatal(err)
		}
		got := make([]byte, 4)
		if _, err := io.ReadFull(in, got); err != nil || string(got) != "raft" {
			t.Errorf("got %q, error %v", got, err)
		}
		b.Close()
		if _, err := io.ReadAll(out); err != nil && !strings.Contains(err.Error(), "reset") {
			t.Errorf("after the other side closed: %v", err)
		}
		if _, err := b.Accept(); err == nil {
			t.Error("a closed port accepts")
		}
		if _, err := a.Dial(raft.ServerAddress(b.Addr().String()), virtual.Timeout); dfs.CodeOf(err) != dfs.Unavailable {
			t.Errorf("dialling a closed port: %v", err)
		}
	})
}

func TestPortRefuses(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		there, _ := newTestPort(t, ready("nn2", clusterA))
		waiting, _ := newTestPort(t, member.Info{ID: "nn3"})
		contacts := make(chan dfs.ClusterID, 1)
		waiting.contact = func(id dfs.ClusterID) { contacts <- id }
		cases := []struct {
			name   string
			me     member.Info
			at     *Port
			expect dfs.NodeID
			want   dfs.Code
		}{
			{"other cluster", ready("nn1", clusterB), there, "", dfs.WrongCluster},
			{"other node", ready("nn1", clusterA), there, "nn4", dfs.Conflict},
			{"same ID", ready("nn2", clusterA), there, "", dfs.Conflict},
			{"not ready", ready("nn1", clusterA), waiting, "nn3", dfs.Unavailable},
		}
		for _, c := range cases {
			dialler, _ := newTestPort(t, c.me)
			expects(dialler, c.at, c.expect)
			if _, err := dialler.Dial(raft.ServerAddress(c.at.Addr().String()), virtual.Timeout); dfs.CodeOf(err) != c.want {
				t.Errorf("%s: error %v", c.name, err)
			}
		}
		if got := <-contacts; got != clusterA {
			t.Errorf("the waiting node was told of cluster %q", got)
		}
	})
}

func TestRefusalsAreLoggedOnce(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		there, _ := newTestPort(t, ready("nn2", clusterA))
		dialler, log := newTestPort(t, ready("nn1", clusterB))
		for range 5 {
			if conn, err := dialler.Dial(raft.ServerAddress(there.Addr().String()), virtual.Timeout); err == nil {
				conn.Close()
				t.Fatal("not refused")
			}
		}
		if got := strings.Count(log.String(), "refuses"); got != 1 {
			t.Errorf("logged %d times:\n%s", got, log)
		}
	})
}

// TestSilentConnectionsAreBounded opens many more connections than may wait for
// their handshake, and says nothing on them, or half a word: the oldest have to
// go, and whoever says who it is gets in.
func TestSilentConnectionsAreBounded(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s, _ := newTestPort(t, ready("nn1", clusterA))
		asker, _ := newTestPort(t, ready("nn2", clusterA))
		ctx := t.Context()
		for i := range 3 * maxStrangers {
			conn := port.Dial(t, s.Addr().String())
			if i%2 == 0 {
				if _, err := io.WriteString(conn, "DFSR"); err != nil {
					t.Logf("closed already: %v", err)
				}
			}
			if i%64 != 0 {
				continue
			}
			if _, err := asker.probeAbout(ctx, s.Addr().String(), "nn1", ""); err != nil {
				t.Fatalf("with %d silent connections: %v", i, err)
			}
			out, err := asker.Dial(raft.ServerAddress(s.Addr().String()), virtual.Timeout)
			if err != nil {
				t.Fatalf("with %d silent connections: %v", i, err)
			}
			in, err := s.Accept()
			if err != nil {
				t.Fatal(err)
			}
			in.Close()
			out.Close()
		}
		s.connections.mu.Lock()
		strangers := len(s.connections.strangers)
		s.connections.mu.Unlock()
		if strangers > maxStrangers {
			t.Errorf("%d strangers wait", strangers)
		}
		virtual.Eventually(t, "strangers who say nothing are gone", func() bool {
			s.connections.mu.Lock()
			defer s.connections.mu.Unlock()
			return len(s.connections.strangers) == 0 && len(s.connections.open) == 0
		})
	})
}

func TestStrangersAreTurnedAway(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s, _ := newTestPort(t, ready("nn1", clusterA))
		for _, greeting := range []string{
			"GET / HTTP/1.1\r\nHost: nn1\r\n\r\n",
			"DFSR\x01\x00\x01\x09",
			string(wire.Frame([]byte{9})),
			string(wire.Welcome{Status: wire.StatusWrongNode, Info: member.Info{ID: "nn3"}}.Marshal()),
		} {
			conn := port.Dial(t, s.Addr().String())
			if _, err := io.WriteString(conn, greeting); err != nil {
				t.Fatal(err)
			}
			if err := conn.SetReadDeadline(time.Now().Add(virtual.Timeout)); err != nil {
				t.Fatal(err)
			}
			response, _ := io.ReadAll(conn) // a reset is fine, too
			if len(response) == 0 {
				continue
			}
			body, err := wire.ReadFrame(bytes.NewReader(response))
			if err != nil {
				t.Fatalf("%q was answered with %q: %v", greeting, response, err)
			}
			w, err := wire.ParseWelcome(body)
			if err != nil || w.Status == wire.StatusOK {
				t.Errorf("%q was answered with %+v, error %v", greeting, w, err)
			}
		}
		select {
		case <-s.accepted:
			t.Error("a stranger talks raft")
		default:
		}
	})
}

func TestProbeOfSomethingElse(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		asker, _ := newTestPort(t, ready("nn1", clusterA))
		listener := port.Listen(t)
		defer listener.Close()
		go func() {
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				_, _ = io.WriteString(conn, "220 mail.example.com ESMTP\r\n") // the test sees what comes of it
				conn.Close()
			}
		}()
		ctx := t.Context()
		_, err := asker.probeAbout(ctx, listener.Addr().String(), "", "")
		if code := dfs.CodeOf(err); code != dfs.Invalid && code != dfs.Unavailable {
			t.Errorf("error %v", err)
		}
	})
}
