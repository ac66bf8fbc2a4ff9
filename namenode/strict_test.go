package namenode_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// A commit that does not say which chunks is no commit of an empty file.
func TestCommitOfNothingSaid(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		register(t, n, "dn1", "dn2", "dn3")
		for i, body := range []string{`null`, `{}`, `{"chunk":[]}`, `{"chunks":null}`, `{"chunks":{}}`, `[]`, `""`, ``, `{"chunks":[null]}`, `{"chunks":[{}]}`} {
			path := fmt.Sprintf("/f%d", i)
			var allocation protocol.Allocation
			n.must(http.MethodPost, "/files", protocol.CreateRequest{Path: path, NumChunks: 1}, &allocation)
			commit := protocol.CommitUpload.Path(allocation.UploadID.String())
			if status, failure := n.call(http.MethodPost, commit, body, nil); status != 400 || failure.Code != dfs.Invalid {
				t.Errorf("%s: %d %+v", body, status, failure)
			}
			if status, _ := n.call(http.MethodGet, "/files?path="+path, nil, nil); status != 404 {
				t.Errorf("%s: the file appeared: %d", body, status)
			}
			n.must(http.MethodPost, commit, `{"chunks":[]}`, nil) // that is how it is said
			n.must(http.MethodGet, "/files?path="+path, nil, nil)
		}
	})
}

// What daemons of a later version say of themselves may be more than this one
// knows; what they say twice, in whatever case, is refused all the same.
func TestReportsMayGrow(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		heartbeat := `{"id":"dn9","chunks":[],"capacity":1%s}`
		for more, want := range map[string]dfs.Code{
			``: "", `,"of_a_later_version":{"capacity":[1,null]}`: "", `,"url":null`: "",
			`,"capacity":2`: dfs.Invalid, `,"Capacity":2`: dfs.Invalid, `,"rack":"a","rack":"b"`: dfs.Invalid, `,"rack":"\udc00"`: dfs.Invalid,
		} {
			if _, failure := n.call(http.MethodPost, "/heartbeat", fmt.Sprintf(heartbeat, more), nil); failure.Code != want {
				t.Errorf("%s: %+v; want %q", more, failure, want)
			}
		}
		if _, failure := n.call(http.MethodPost, "/heartbeat", `{"chunks":[],"capacity":1}`, nil); failure.Code != dfs.Invalid {
			t.Errorf("without an ID: %+v", failure)
		}
	})
}

// A header that is there twice, or is no number where one is needed, is refused
// before anything is done.
func TestStrictHeaders(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		headers := []http.Header{{protocol.HeaderRequestID: {"a", "b"}}, {protocol.HeaderClusterID: {"", "a"}}}
		for _, age := range []string{"1e9", "-1", "+1", "0x1", "1.5", "99999999999", "١"} {
			headers = append(headers, http.Header{protocol.HeaderRequestAge: {age}})
		}
		for _, header := range headers {
			request, err := http.NewRequest(http.MethodPost, n.URL()+"/mkdir", strings.NewReader(`{"path":"/made"}`))
			if err != nil {
				t.Fatal(err)
			}
			request.Header = header
			response, err := n.http.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			if err := protocol.ReadError(response); response.StatusCode != 400 || dfs.CodeOf(err) != dfs.Invalid {
				t.Errorf("%q: %s, %v", header, response.Status, err)
			}
			response.Body.Close()
		}
		if status, _ := n.call(http.MethodGet, "/stat?path=/made", nil, nil); status != 404 {
			t.Errorf("the directory was made all the same: %d", status)
		}
		n.must(http.MethodPost, "/mkdir", `{"path":"/made"}`, nil, "X-DFS-Of-A-Later-Version", "x", protocol.HeaderRequestAge, "7")
	})
}

// Release 0.1.0 accepted these requests, and each has one meaning.
func TestRequestsOfTheFirstRelease(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		register(t, n, "dn1", "dn2", "dn3")
		n.must(http.MethodPost, "/mkdir", `{"Path":"/d/sub/deep","PARENTS":true}`, nil)
		n.must(http.MethodPost, "/mkdir", `{"path":"/d/other","parents":null}`, nil, protocol.HeaderRequestID, "", protocol.HeaderClusterID, "", protocol.HeaderRequestAge, "")
		for _, query := range []string{"cursor=&limit=", "consistency=", "cursor&limit", "&", "path=/d", "limit=%2B5", "recursive="} {
			var listing protocol.Listing
			if n.must(http.MethodGet, "/list?path=/d&"+query, nil, &listing); len(listing.Entries) != 2 {
				t.Errorf("%s: %+v", query, listing)
			}
		}
		if status, failure := n.call(http.MethodDelete, "/files?path=/d&recursive=", nil, nil); failure.Code != dfs.NotEmpty {
			t.Errorf("an empty value is not false: %d %+v", status, failure)
		}
		n.must(http.MethodDelete, "/files?path=/d&recursive=1", nil, nil)

		for i, commit := range []string{`{}`, `{"chunks":null}`} {
			var allocation protocol.Allocation
			n.must(http.MethodPost, "/files", fmt.Sprintf(`{"path":"/f%d","replication":null,"exclude":null}`, i), &allocation)
			if len(allocation.Chunks) != 0 || allocation.Replication != dfs.DefaultReplication {
				t.Fatalf("%+v", allocation)
			}
			n.must(http.MethodPost, protocol.AddChunks.Path(allocation.UploadID.String()), `{}`, nil)
			n.must(http.MethodPost, protocol.CommitUpload.Path(allocation.UploadID.String()), commit, nil)
			n.must(http.MethodGet, fmt.Sprintf("/files?path=/f%d", i), nil, nil)
		}
		n.must(http.MethodPut, "/files", `{"path":"/empty","chunk":null,"pool":null,"base":null,"overwrite":null,"chunk_size":null}`, nil)
		n.must(http.MethodPost, "/cluster/snapshot", `null`, nil)

		_, want := n.call(http.MethodPost, "/cluster/transfer", `{}`, nil)
		if _, got := n.call(http.MethodPost, "/cluster/transfer", `{"id":""}`, nil); got != want {
			t.Errorf("with an empty ID: %+v; without one: %+v", got, want)
		}
	})
}
