package namenode_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// A request ID is for one request: method, route, query and body are what was asked.
func TestRequestIDWithAnotherRequest(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		register(t, n, "dn1", "dn2")
		var begun protocol.Allocation
		n.must(http.MethodPost, "/files", protocol.CreateRequest{Path: "/other", NumChunks: 1}, &begun)
		for _, path := range []string{"/d", "/old", "/old2", "/gone", "/gone2"} {
			n.must(http.MethodPost, "/mkdir", protocol.MkdirRequest{Path: path}, nil)
		}
		n.must(http.MethodPut, "/files", protocol.PutRequest{Path: "/f"}, nil)
		upload := "/uploads/" + begun.UploadID.String()
		for i, test := range []struct {
			method, path, body           string
			otherMethod, other, withBody string
		}{
			{http.MethodPost, "/mkdir", `{"path":"/new"}`, http.MethodPost, "/mkdir", `{"path":"/new2"}`},
			{http.MethodPost, "/mkdir", `{"path":"/new3"}`, http.MethodPost, "/mkdir", `{"path":"/new3","parents":true}`},
			{http.MethodPost, "/mkdir", `{"path":"/d"}`, http.MethodPost, "/mkdir", `{"path":"/new4"}`}, // the first was refused
			{http.MethodPost, "/rename", `{"from":"/old","to":"/moved"}`, http.MethodPost, "/rename", `{"from":"/old2","to":"/moved"}`},
			{http.MethodDelete, "/files?path=/gone", "", http.MethodDelete, "/files?path=/gone2", ""},
			{http.MethodPut, "/files", `{"path":"/put"}`, http.MethodPut, "/files", `{"path":"/put2"}`},
			{http.MethodPost, "/files", `{"path":"/create","num_chunks":1}`, http.MethodPost, "/files", `{"path":"/create","num_chunks":2}`},
			{http.MethodPost, upload + "/chunks", `{"num_chunks":1}`, http.MethodPost, upload + "/chunks", `{"num_chunks":2}`},
			{http.MethodDelete, "/uploads/" + begun.UploadID.String(), "", http.MethodDelete, "/uploads/00000000000000ff", ""},
		} {
			id := fmt.Sprint("request", i)
			status, first := n.raw(test.method, test.path, []byte(test.body), protocol.HeaderRequestID, id)
			statusAgain, again := n.raw(test.method, test.path, []byte(test.body), protocol.HeaderRequestID, id, protocol.HeaderRequestAge, "50")
			if status.StatusCode != statusAgain.StatusCode || stable(t, first) != stable(t, again) {
				t.Errorf("%s %s: %d %s, and again %d %s", test.method, test.path, status.StatusCode, first, statusAgain.StatusCode, again)
			}
			code, failure := n.call(test.otherMethod, test.other, test.withBody, nil, protocol.HeaderRequestID, id)
			if code != http.StatusBadRequest || !strings.Contains(failure.Message, "request ID") {
				t.Errorf("%s %s with %s: %d %+v; want a refusal", test.otherMethod, test.other, test.withBody, code, failure)
			}
		}
		for _, path := range []string{"/new2", "/new4", "/put2"} {
			if status, _ := n.call(http.MethodGet, "/stat?path="+path, nil, nil); status != http.StatusNotFound {
				t.Errorf("stat %s: %d", path, status)
			}
		}
		if status, _ := n.call(http.MethodGet, "/stat?path=/gone2", nil, nil); status != http.StatusOK {
			t.Errorf("what was not asked to be deleted is gone: %d", status)
		}
	})
}

// stable is a response without what is drawn anew for each caller.
func stable(t *testing.T, response []byte) string {
	t.Helper()
	var fields map[string]any
	if err := json.Unmarshal(response, &fields); err != nil {
		t.Fatalf("%q: %v", response, err)
	}
	return fmt.Sprint(fields)
}

// A commit that is repeated gets the first response; with other chunks it is refused,
// also when the first was lost.
func TestCommitWithAnotherBody(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		nodes := register(t, n, "dn1", "dn2")
		allocation, commit := n.store(nodes, "/f", "one", "two")
		target := "/uploads/" + allocation.UploadID.String() + "/commit"
		var first protocol.CommitReply
		n.must(http.MethodPost, target, commit, &first, protocol.HeaderRequestID, "c")
		for _, age := range [][]string{{protocol.HeaderRequestAge, "7"}, nil} {
			var again protocol.CommitReply
			n.must(http.MethodPost, target, commit, &again, append(age, protocol.HeaderRequestID, "c")...)
			if first != again || first.Path != "/f" || first.Size != 6 {
				t.Errorf("%+v, and again with %q %+v", first, age, again)
			}
		}
		if status, failure := n.call(http.MethodPost, target, commit, nil, protocol.HeaderRequestID, "another"); status != http.StatusNotFound || failure.Code != dfs.NotFound {
			t.Errorf("another commit of the same upload: %d %+v", status, failure)
		}
		commit.Chunks = commit.Chunks[:1]
		if status, failure := n.call(http.MethodPost, target, commit, nil, protocol.HeaderRequestID, "c"); status != http.StatusBadRequest {
			t.Errorf("with one chunk only: %d %+v", status, failure)
		}
		n.must(http.MethodPost, "/rename", `{"from":"/f","to":"/g"}`, nil)
	})
}

// The way that a request takes is no part of it: our client's share one with others, a
// retry may come alone, and the next leader knows what was asked of the one before.
func TestDigestIsOfTheRequestAlone(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		body := protocol.MkdirRequest{Path: "/a"}
		request := leader.Request{Body: body, RequestID: "one"}
		if err := callerOf(t, []*nameNode{n}).Do(t.Context(), protocol.Mkdir, request); err != nil {
			t.Fatal(err)
		}
		n.must(http.MethodPost, "/mkdir", body, nil, protocol.HeaderRequestID, "one", protocol.HeaderRequestAge, "9")
		if status, failure := n.call(http.MethodPost, "/mkdir", protocol.MkdirRequest{Path: "/b"}, nil, protocol.HeaderRequestID, "one"); status != http.StatusBadRequest {
			t.Errorf("another body: %d %+v", status, failure)
		}
	})
}

// A namespace that would take more memory than there is for it does not grow, and can
// be made smaller.
func TestMemoryOfTheNamespace(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const limit = 256 << 10
		n := single(t, func(config *namenode.Config) { config.StateBytes = limit })
		made := 0
		var failure protocol.ErrorBody
		for status := 0; status != http.StatusInsufficientStorage && made < 5000; made++ {
			status, failure = n.call(http.MethodPost, "/mkdir", protocol.MkdirRequest{Path: fmt.Sprintf("/%d", made)}, nil, protocol.HeaderRequestID, fmt.Sprint("id", made))
		}
		if failure.Code != dfs.NoSpace || !strings.Contains(failure.Message, "memory") || made < 100 {
			t.Fatalf("after %d directories: %+v", made, failure)
		}
		n.must(http.MethodPost, "/mkdir", protocol.MkdirRequest{Path: "/0"}, nil, protocol.HeaderRequestID, "id0") // the response is remembered
		for _, call := range []struct{ method, path, body string }{
			{http.MethodPut, "/files", `{"path":"/f"}`}, {http.MethodPost, "/files", `{"path":"/f","num_chunks":0}`},
		} {
			if _, failure := n.call(call.method, call.path, call.body, nil); failure.Code != dfs.NoSpace {
				t.Errorf("%s %s: %+v", call.method, call.path, failure)
			}
		}
		var status health.Status
		n.must(http.MethodGet, protocol.GetStatus.Pattern, nil, &status)
		if !status.Has(health.LimitReached) {
			t.Errorf("the status has only %+v", status.Findings)
		}
		n.must(http.MethodPost, "/rename", `{"from":"/0","to":"/zero"}`, nil)
		n.must(http.MethodDelete, "/files?path=/zero", nil, nil)
		n.must(http.MethodGet, "/list?path=/", nil, nil)
	})
}

// What was asked for in vain is refused before a log entry is spent on it.
func TestOverLimitTakesNoEntry(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		register(t, n, "dn1", "dn2")
		var begun protocol.Allocation
		n.must(http.MethodPost, "/files", protocol.CreateRequest{Path: "/f", NumChunks: 4096, ChunkSize: new(int64(dfs.MinChunkSize))}, &begun)
		if begun.ExpiresIn != 60 {
			t.Errorf("an upload of which nothing is stored lives %d seconds", begun.ExpiresIn)
		}
		more := "/uploads/" + begun.UploadID.String() + "/chunks"
		n.must(http.MethodPost, more, protocol.AddChunksRequest{NumChunks: 4096}, nil)
		before := n.applied()
		if status, failure := n.call(http.MethodPost, more, protocol.AddChunksRequest{NumChunks: 1}, nil); status != http.StatusTooManyRequests || failure.Code != dfs.OverLimit {
			t.Errorf("%d %+v", status, failure)
		}
		if after := n.applied(); after > before+2 { // a task may have written
			t.Errorf("the refusal took entries: %d, then %d", before, after)
		}
		n.must(http.MethodPost, more, protocol.AddChunksRequest{}, nil) // a sign of life
	})
}

// Uploads that are begun and send nothing keep nobody else from the room there is.
func TestBegunUploadsKeepNoRoom(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		for _, node := range register(t, n, "dn1", "dn2", "dn3") {
			node.beat(n, func(request *protocol.HeartbeatRequest) { request.Free = 8 << 30 })
		}
		for i := range 100 { // 25 GiB would be kept on each
			n.must(http.MethodPost, "/files", protocol.CreateRequest{Path: fmt.Sprintf("/%d", i), NumChunks: 4, ChunkSize: new(int64(dfs.MaxChunkSize))}, nil)
		}
		var next protocol.Allocation
		n.must(http.MethodPost, "/files", protocol.CreateRequest{Path: "/next", NumChunks: 2}, &next)
		if len(next.Chunks) != 2 || len(next.Chunks[0].Targets) != 3 {
			t.Errorf("%+v", next)
		}
	})
}
