package network

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"testing"
)

// withoutDNS is a dialer for which no name resolves. It counts its attempts, and sends no packet.
func withoutDNS(attempts *int) *net.Dialer {
	return &net.Dialer{Resolver: &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		counting.Lock()
		defer counting.Unlock()
		*attempts++
		return nil, errors.New("DNS is down")
	}}}
}

var counting sync.Mutex

func TestAServerIsDialledAtItsLastAddressWhileDNSFails(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	works := func(context.Context, string) ([]string, error) { return []string{"127.0.0.1"}, nil }
	before := &Names{Lookup: works}
	before.Refresh(t.Context(), []string{"server.test"})

	names := &Names{Lookup: works} // of the next process
	names.Restore(before.Addresses())
	attempts := 0
	for i := range 2 {
		asked := attempts
		conn, err := names.dial(t.Context(), withoutDNS(&attempts), "server.test:"+port)
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		if waited := attempts > asked; waited != (i == 0) {
			t.Errorf("dial %d has asked DNS: %t", i+1, waited)
		}
	}
	if _, err := names.dial(t.Context(), withoutDNS(&attempts), "stranger.test:"+port); !errors.As(err, new(*net.DNSError)) {
		t.Errorf("another name: %v", err)
	}
	names.Lookup = func(context.Context, string) ([]string, error) { return nil, nil } // an empty answer is a failure too
	names.Refresh(t.Context(), []string{"server.test"})
	if got := names.Unresolved(); !slices.Equal(got, []string{"server.test"}) {
		t.Errorf("unresolved: %v", got)
	}

	names.Lookup = func(context.Context, string) ([]string, error) { return []string{"127.0.0.2"}, nil }
	names.Refresh(t.Context(), []string{"server.test"})
	if got := names.Addresses()["server.test"]; len(names.Unresolved()) > 0 || !slices.Equal(got, []string{"127.0.0.2"}) {
		t.Errorf("after the outage it is at %v, and unresolved are %v", got, names.Unresolved())
	}
	if names.Retain(nil); len(names.Addresses()) > 0 {
		t.Error("a name that has left the cluster is remembered")
	}
}
