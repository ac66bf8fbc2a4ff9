package maintenance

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

func verifyCommands(ids ...dfs.ChunkID) (list []protocol.Command) {
	for _, id := range ids {
		list = append(list, protocol.Command{Kind: protocol.CommandVerify, Chunk: id})
	}
	return list
}

// openAt opens a store that outlives nothing, so that a test may restart it.
func openAt(t testing.TB, dir string, hook disk.Hook) *chunkstore.Store {
	t.Helper()
	return openStore(t, chunkstore.Config{Dirs: []string{dir}, Hook: hook, Unpacked: true})
}

// openStore opens a store of dn1, and waits until it can be used.
func openStore(t testing.TB, config chunkstore.Config) *chunkstore.Store {
	t.Helper()
	config.NodeID, config.Reserve = "dn1", 1
	st, err := chunkstore.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := st.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := st.WaitLoaded(t.Context()); err != nil {
		t.Fatal(err)
	}
	<-st.Urgent() // that it is loaded is news
	return st
}

func store(t testing.TB, s *chunkstore.Store, ids ...dfs.ChunkID) {
	t.Helper()
	for _, id := range ids {
		storeData(t, s, id, []byte("data"))
	}
}

func storeData(t testing.TB, s *chunkstore.Store, id dfs.ChunkID, data []byte) {
	t.Helper()
	if _, err := s.Put(id, data, dfs.ChecksumOf(data)); err != nil {
		t.Fatal(err)
	}
}

// voidAfter returns a fence that holds for so many questions, and then fails with void.
func voidAfter(queries int, void *voidError) func() error {
	return func() error {
		queries--
		if queries < 0 {
			return void
		}
		return nil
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
