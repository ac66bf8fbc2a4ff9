package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
	"github.com/dfs-go/dfs-go/namenode/metadir"
)

// deadlines notes the deadlines that are set.
type deadlines struct {
	*httptest.ResponseRecorder
	read, write []time.Time
}

func (d *deadlines) SetReadDeadline(t time.Time) error {
	d.read = append(d.read, t)
	return nil
}

func (d *deadlines) SetWriteDeadline(t time.Time) error {
	d.write = append(d.write, t)
	return nil
}

// TestBodyDeadlineEndsWithTheBody: net/http reads on while a call is served, and
// cancels it when that fails. A call may take longer than its body.
func TestBodyDeadlineEndsWithTheBody(t *testing.T) {
	w := &deadlines{ResponseRecorder: httptest.NewRecorder()}
	r := httptest.NewRequest(http.MethodPost, protocol.Mkdir.Pattern, strings.NewReader(`{"path":"/a"}`))
	n := newTestServer()
	c := &Request{route: &protocol.Mkdir, Request: r, w: &statusRecorder{ResponseWriter: w}, Account: n.entrance.budget.Open("a")}
	if err := c.read(&protocol.Mkdir); err != nil {
		t.Fatal(err)
	}
	var request protocol.MkdirRequest
	if err := c.Decode(&request); err != nil {
		t.Fatal(err)
	}
	if len(w.read) != 2 || w.read[0].IsZero() || !w.read[1].IsZero() {
		t.Fatalf("deadlines for reading: %v", w.read)
	}
}

func newTestServer() *Server {
	self := member.New("nn1", hclog.NewNullLogger())
	self.Meta = new(metadir.Dir)
	return NewServer(Config{Self: self, Memory: admission.MinMemory})
}
