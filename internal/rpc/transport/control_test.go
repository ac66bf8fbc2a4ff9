package transport_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/internal/rpc/transport"
)

func TestControlRefusesAnAddress(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the server was called") }))
	defer server.Close()
	refusal := errors.New("not this address")
	var asked string
	rt := transport.New(transport.Config{Control: func(_, address string, _ syscall.RawConn) error {
		asked = address
		return refusal
	}})
	defer rt.CloseIdleConnections()
	got := call(rt, request(t, t.Context(), http.MethodGet, server.URL, nil))
	if !errors.Is(got.err, refusal) || asked != server.Listener.Addr().String() {
		t.Errorf("asked about %q, and got %v", asked, got.err)
	}
}
