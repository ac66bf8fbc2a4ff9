package upkeep

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// peersOver calls others over a transport of the test.
func peersOver(transport http.RoundTripper) *peer.Client {
	return peer.New(peer.Config{Wrap: func(http.RoundTripper) http.RoundTripper { return transport }})
}

func verifyOrders(ids ...dfs.ChunkID) (list []protocol.Order) {
	for _, id := range ids {
		list = append(list, protocol.Order{Kind: protocol.OrderVerify, Chunk: id})
	}
	return list
}

// openAt opens a store that outlives nothing, so that a test may restart it.
func openAt(t testing.TB, dir string, hook disk.Hook) *chunkstore.Store {
	t.Helper()
	s, err := chunkstore.Open(chunkstore.Config{Dirs: []string{dir}, NodeID: "dn1", Reserve: 1, Hook: hook, Unpacked: true})
	if err != nil {
		t.Fatal(err)
	}
	awaitLoaded(t, s)
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// awaitLoaded waits until a store can be used.
func awaitLoaded(t testing.TB, store *chunkstore.Store) {
	t.Helper()
	if err := store.WaitLoaded(t.Context()); err != nil {
		t.Fatal(err)
	}
	<-store.Urgent() // that it is loaded is news
}

func store(t testing.TB, s *chunkstore.Store, ids ...dfs.ChunkID) {
	t.Helper()
	for _, id := range ids {
		w, err := s.Create(id, 4)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write([]byte("data")); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Commit(dfs.ChecksumOf([]byte("data"))); err != nil {
			t.Fatal(err)
		}
	}
}

func chunks(ids ...dfs.ChunkID) []dfs.ChunkID { return ids }

// checkMetric looks for one line of /metrics.
func checkMetric(t *testing.T, m *metrics, line string) {
	t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(m.collectors()...)
	recorder := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(recorder, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if !strings.Contains(recorder.Body.String(), line+"\n") {
		t.Errorf("/metrics has no %s", line)
	}
}
