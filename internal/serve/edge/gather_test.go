package edge

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/port"
)

// securedPair returns both ends of a connection in TLS that Listen has accepted.
func securedPair(t *testing.T) (server, caller *tls.Conn) {
	t.Helper()
	issuer := credential.Issuer{Secrets: []credential.Secret{credential.NewSecret()}, Now: time.Now()}
	own, err := issuer.Issue(credential.Identity{Role: dfs.RoleDataNode, ID: "dn1"})
	if err != nil {
		t.Fatal(err)
	}
	l := Listen(port.Listen(t), credential.ServerConfig(func() *credential.TLSIdentity { return &credential.TLSIdentity{Certificate: own} }))
	defer l.Close()
	dialled := port.Dial(t, l.Addr().String())
	connected := make(chan error, 1)
	go func() {
		var err error
		caller, err = new(credential.TLSIdentity).Connect(t.Context(), dialled, credential.Identity{})
		connected <- err
	}()
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { accepted.Close() })
	server = accepted.(*tls.Conn)
	if err := errors.Join(server.Handshake(), <-connected, dialled.SetDeadline(time.Now().Add(time.Minute))); err != nil {
		t.Fatal(err)
	}
	return server, caller
}

// TestGatheredAnswersArriveWhole: nothing of a piece stays behind, however it is written, and
// the connection carries the next response.
func TestGatheredAnswersArriveWhole(t *testing.T) {
	server, caller := securedPair(t)
	for _, test := range []struct{ size, write int }{
		{1, 1}, {5000, 1}, {16 << 10, 16 << 10}, {16<<10 + 1, 32 << 10}, {gatherBytes, 4096},
		{gatherBytes + 1, 32 << 10}, {4 << 20, 32 << 10}, {4<<20 + 1, 1 << 20}, {7, 7},
	} {
		sent, got := make([]byte, test.size), make([]byte, test.size)
		rand.Read(sent)
		for rest := sent; len(rest) > 0; {
			n := Gather(server, int64(len(rest)))
			read := make(chan error, 1)
			go func() {
				_, err := io.ReadFull(caller, got[len(sent)-len(rest):][:n])
				read <- err
			}()
			for write := range slices.Chunk(rest[:n], test.write) {
				if n, err := server.Write(write); n != len(write) || err != nil {
					t.Fatalf("%+v: %d bytes were taken, %v", test, n, err)
				}
			}
			if err := <-read; err != nil {
				t.Fatalf("%+v: bytes are left to the deadline of the next piece: %v", test, err)
			}
			rest = rest[n:]
		}
		if !bytes.Equal(got, sent) {
			t.Fatalf("%+v: other bytes came", test)
		}
	}
}

// TestGatheringIsBounded: with a deadline that is over, only what is kept back succeeds.
func TestGatheringIsBounded(t *testing.T) {
	server, _ := securedPair(t)
	Gather(server, 4<<20)
	if err := server.SetWriteDeadline(time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	n, err := server.Write(make([]byte, 1<<20))
	if n < gatherBytes/2 || n > gatherBytes || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("%d bytes were kept back, of at most %d; then %v", n, gatherBytes, err)
	}
}

// TestGatheringIsGivenUp: the caller gets what there was of a response that ends early.
func TestGatheringIsGivenUp(t *testing.T) {
	server, caller := securedPair(t)
	Gather(server, 4<<20)
	_, err := io.WriteString(server, "the beginning")
	Gather(server, 0)
	if err := errors.Join(err, server.Close()); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(caller); string(got) != "the beginning" || err != nil {
		t.Fatalf("%q, %v", got, err)
	}
}

// gatheredWrites is a response that notes how many bytes are due at each Write.
type gatheredWrites struct {
	http.ResponseWriter
	g   *gatherer
	due []int64
}

func (w *gatheredWrites) Write(p []byte) (int, error) {
	w.due = append(w.due, max(0, w.g.Due.Load()))
	return len(p), nil
}

func TestResponsesThatGatherAreBounded(t *testing.T) {
	conn, _ := securedPair(t)
	server := new(http.Server)
	admission.NewConnections(10).Watch(server)
	r := httptest.NewRequestWithContext(server.ConnContext(t.Context(), conn), "GET", "/", nil)
	g := gathererOf(conn)
	expect := func(size int, due ...int64) {
		t.Helper()
		w := &gatheredWrites{g: g}
		if n, err := Gathering(w, r).Write(make([]byte, size)); n != size || err != nil || !slices.Equal(w.due, due) || g.Due.Load() > 0 {
			t.Errorf("%d of %d bytes were written, %v; gathered were %d, and not %d", n, size, err, w.due, due)
		}
	}
	expect(recordBytes, 0)
	for range MaxGathering + 1 { // each gives its place back
		expect(256<<10, gatherBytes, gatherBytes, 32<<10)
	}
	for i := range MaxGathering {
		if err := g.slots.Take(strconv.Itoa(i)); err != nil {
			t.Fatal(err)
		}
	}
	expect(256<<10, 0)
}

// The listener of a gateway corks its connections.
func TestCorkedConnectionsGather(t *testing.T) {
	if gathererOf(new(listener).secure(&CorkedConn{TCPConn: new(net.TCPConn)})) == nil {
		t.Error("TLS on a corked connection gathers no records")
	}
}
