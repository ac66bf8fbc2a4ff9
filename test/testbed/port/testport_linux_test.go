package port_test

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/port"
)

func listen(t *testing.T, addr string) (at string) {
	t.Helper()
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	return listener.Addr().String()
}

func TestPortsStayWithTheTest(t *testing.T) {
	ours := make(map[string]bool)
	for range 100 {
		addr := port.Addr(t)
		ours[addr] = true
		listen(t, addr)
		listen(t, addr)
		if _, err := net.Dial("tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("a call to %s, where nobody listens: %v", addr, err)
		}
	}
	for range 2000 { // of which some dozens would get one of ours
		if addr := listen(t, "127.0.0.1:0"); ours[addr] {
			t.Fatalf("%s was given to another", addr)
		}
	}
}
