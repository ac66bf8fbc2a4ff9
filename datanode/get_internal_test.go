package datanode

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/internal/serve/edge"
	"github.com/dfs-go/dfs-go/test/testbed/port"
)

// idleCaller is a caller who tells how long the first piece of its response is, and takes nothing
// until goOn is closed.
type idleCaller struct {
	direct
	first chan<- int64
	goOn  <-chan struct{}
}

func (s *idleCaller) ReadFrom(src io.Reader) (int64, error) {
	if s.Body.Len() == 0 {
		s.first <- src.(*io.LimitedReader).N
		<-s.goOn
	}
	return s.direct.ReadFrom(src)
}

// acceptedInTLS returns a connection as a secured DataNode gets it, before the handshake.
func acceptedInTLS(t *testing.T) net.Conn {
	l := edge.Listen(port.Listen(t), nil)
	defer l.Close()
	caller, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer caller.Close()
	if _, err := caller.Write([]byte{0x16}); err != nil { // the first byte of TLS
		t.Fatal(err)
	}
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// Only so many downloads gather their records, which shows in their shorter pieces, and one address
// cannot take all places. The others are served all the same, and the second round finds all free again.
func TestDownloadsThatGatherAreBounded(t *testing.T) {
	s, st := newTestServer(t)
	data := bytes.Repeat([]byte("data"), transferBuffer/4)
	storeData(t, st, 1, data)
	handler, ctx := s.handler(), withCork(t.Context(), acceptedInTLS(t))
	for round := range 2 {
		goOn, ofOne, ofOthers := make(chan struct{}), 0, 0
		var downloads sync.WaitGroup
		gathers := func(host int) bool {
			first := make(chan int64)
			downloads.Go(func() {
				defer close(first) // for one that fails before its first piece
				caller := &idleCaller{direct{ResponseRecorder: httptest.NewRecorder()}, first, goOn}
				request := httptest.NewRequestWithContext(ctx, http.MethodGet, "/chunks/0000000000000001", nil)
				request.RemoteAddr = fmt.Sprintf("192.0.2.%d:1234", host)
				if handler.ServeHTTP(caller, request); !bytes.Equal(caller.Body.Bytes(), data) {
					t.Errorf("status %d, and %d bytes that are not the chunk", caller.Code, caller.Body.Len())
				}
			})
			return <-first < transferBuffer
		}
		for range gatheringAtATime {
			if gathers(0) {
				ofOne++
			}
		}
		for host := range gatheringAtATime {
			if gathers(1 + host) {
				ofOthers++
			}
		}
		close(goOn)
		downloads.Wait()
		if ofOne != gatheringAtATime*3/4 || ofOne+ofOthers != gatheringAtATime {
			t.Fatalf("round %d: %d and %d downloads gather, of one address and of others; want %d in all, three quarters of the first", round, ofOne, ofOthers, gatheringAtATime)
		}
	}
}
