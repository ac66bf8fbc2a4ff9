package gateway

import (
	"net/http"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
)

// The least memory has room for two chunks of 16 MiB, and then serves uploads as if the setting were not there.
func TestUploadsGetTheChunksOfTheClusterWhereMemoryAllows(t *testing.T) {
	nameNode := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(protocol.HeaderNodeID, "nn1")
		w.Header().Set(protocol.HeaderAppliedIndex, "1")
		w.Header().Set(protocol.HeaderChunkSize, "16777216")
		_, _ = w.Write([]byte(`{"node_id": "nn1", "leader": {"id": "nn1"}}`)) // the caller sees a failure
	}))
	user := User{Client: inproc.NewClient(t, client.Config{NameNodes: []string{nameNode.URL}})}
	if _, err := admin.New(user.Client).Leader(t.Context()); err != nil {
		t.Fatal(err)
	}
	all := newTransfers(t, 0)
	var got []int64
	for _, size := range []int64{1 << 20, 1 << 30, -1, 1 << 30} {
		allowance, err := all.AllowanceFor(t.Context(), user, all.address(), size, 0, all.later)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, allowance.ChunkSize>>20)
	}
	if want := []int64{4, 16, 16, 4}; !slices.Equal(got, want) {
		t.Errorf("the uploads get chunks of %v MiB; want %v", got, want)
	}
}
