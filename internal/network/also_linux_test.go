package network

import (
	"errors"
	"net"
	"testing"
)

func TestListenAlso(t *testing.T) {
	var warnings []error
	// The machine lacks the second address, and the third is in use by then.
	l, err := ListenAlso(t.Context(), nil, "127.0.0.1:0", []string{"127.0.0.2", "192.0.2.100", "127.0.0.2"}, func(err error) { warnings = append(warnings, err) })
	if err != nil || len(warnings) != 1 {
		t.Fatal(err, warnings)
	}
	_, port, _ := net.SplitHostPort(l.Addr().String())
	for _, host := range []string{"127.0.0.1", "127.0.0.2"} {
		address := net.JoinHostPort(host, port)
		caller, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		accepted, err := l.Accept()
		if err != nil || accepted.LocalAddr().String() != address {
			t.Fatalf("for %s: %v, %v", address, accepted, err)
		}
		if err := errors.Join(caller.Close(), accepted.Close()); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}
