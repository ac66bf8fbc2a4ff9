package transport_test

import (
	"errors"
	"net/http"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/internal/rpc/transport"
	"github.com/dfs-go/dfs-go/test/testbed/port"
)

func TestControlRefusesAnAddress(t *testing.T) {
	server := port.Serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the server was called") }))
	rejection := errors.New("not this address")
	var asked string
	rt := transport.New(transport.Config{Control: func(_, address string, _ syscall.RawConn) error {
		asked = address
		return rejection
	}})
	defer rt.CloseIdleConnections()
	got := call(rt, request(t, t.Context(), http.MethodGet, server.URL, nil))
	if !errors.Is(got.err, rejection) || asked != server.Listener.Addr().String() {
		t.Errorf("asked about %q, and got %v", asked, got.err)
	}
}
