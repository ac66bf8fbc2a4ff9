package edge

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/port"
)

// leaver is a caller that gives up as soon as it has sent its ClientHello.
type leaver struct{ *net.TCPConn }

func (l leaver) Read([]byte) (int, error) { return 0, errors.Join(io.EOF, l.CloseWrite()) }

func TestACallerWhoHasLeftGetsNoHandshake(t *testing.T) {
	greeted := false
	l := Listen(port.Listen(t), &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		greeted = true
		return nil, nil
	}})
	defer l.Close()
	caller := tls.Client(leaver{port.Dial(t, l.Addr().String()).(*net.TCPConn)}, &tls.Config{InsecureSkipVerify: true})
	if err := caller.Handshake(); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	if err := accepted.(*tls.Conn).Handshake(); err == nil || greeted {
		t.Errorf("its ClientHello was read: %t; the handshake ended with %v", greeted, err)
	}
}
