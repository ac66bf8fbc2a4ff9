package datanode

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/edge"
	"github.com/dfs-go/dfs-go/internal/testport"
)

// idleCaller is a caller who tells how long the first piece of its answer is, and takes nothing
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
	l := edge.Listen(testport.Listen(t), nil)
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

// Only so many downloads gather their records, which shows in their shorter pieces. The others
// are served all the same, and the second round finds all places free again.
func TestDownloadsThatGatherAreBounded(t *testing.T) {
	s, st := newTestServer(t)
	data := bytes.Repeat([]byte("data"), transferBuffer/4)
	w, err := st.Create(1, int64(len(data)))
	if err == nil {
		_, err = w.Write(data)
	}
	if err == nil {
		_, err = w.Commit(dfs.ChecksumOf(data))
	}
	if err != nil {
		t.Fatal(err)
	}
	handler, ctx := s.handler(), withCork(t.Context(), acceptedInTLS(t))
	for round := range 2 {
		first, goOn, gathering := make(chan int64), make(chan struct{}), 0
		var downloads sync.WaitGroup
		for range gatheringAtATime + 10 {
			downloads.Go(func() {
				caller := &idleCaller{direct{ResponseRecorder: httptest.NewRecorder()}, first, goOn}
				handler.ServeHTTP(caller, httptest.NewRequestWithContext(ctx, http.MethodGet, "/chunks/0000000000000001", nil))
				if !bytes.Equal(caller.Body.Bytes(), data) {
					t.Errorf("status %d, and %d bytes that are not the chunk", caller.Code, caller.Body.Len())
				}
			})
			if <-first < transferBuffer {
				gathering++
			}
		}
		close(goOn)
		downloads.Wait()
		if gathering != gatheringAtATime {
			t.Fatalf("round %d: %d downloads gather, want %d", round, gathering, gatheringAtATime)
		}
	}
}
