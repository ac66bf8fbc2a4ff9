package protocol_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestParseQuery(t *testing.T) {
	tests := []struct {
		name  string
		route protocol.Route
		raw   string
		want  map[string]string // nil: refused
	}{
		{"nothing", protocol.List, "", map[string]string{"path": "", "cursor": ""}},
		{"all", protocol.List, "path=/d&limit=1&cursor=b&consistency=stale", map[string]string{"path": "/d", "limit": "1", "cursor": "b", "consistency": "stale"}},
		{"escaped", protocol.List, "path=%2Fa%20b%26%3D+%3B&cursor=a%3B1", map[string]string{"path": "/a b&= ;", "cursor": "a;1"}},
		{"an escaped name", protocol.Stat, "p%61th=/a", map[string]string{"path": "/a"}},
		{"an equals sign in a value", protocol.Stat, "path=/a=b", map[string]string{"path": "/a=b"}},
		{"not ASCII", protocol.Stat, "path=/ü", map[string]string{"path": "/ü"}},
		{"the first page", protocol.List, "path=/d&cursor=", map[string]string{"path": "/d", "cursor": ""}},
		{"a semicolon", protocol.List, "path=/d&cursor=a;1", nil},
		{"a semicolon for a separator", protocol.List, "path=/d;cursor=a", nil},
		{"no value", protocol.DeleteFile, "path=/d&recursive", nil},
		{"an empty value", protocol.DeleteFile, "path=/d&recursive=", map[string]string{"path": "/d", "recursive": "", "consistency": "", "limit": ""}},
		{"an empty consistency", protocol.Stat, "path=/d&consistency=", map[string]string{"path": "/d", "recursive": "", "consistency": "", "limit": ""}},
		{"an empty pair", protocol.Stat, "path=/d&", map[string]string{"path": "/d", "recursive": "", "consistency": "", "limit": ""}},
		{"only separators", protocol.Stat, "&&", map[string]string{"path": ""}},
		{"all empty", protocol.List, "path=/d&cursor&limit=&recursive=", map[string]string{"path": "/d", "recursive": "", "consistency": "", "limit": ""}},
		{"empty, and then not", protocol.List, "path=/d&limit=&limit=1", nil},
		{"an empty path", protocol.Events, "path=", nil},
		{"an empty inode", protocol.Stat, "path=/d&inode=", nil},
		{"no name", protocol.Stat, "=/d", nil},
		{"twice", protocol.Stat, "path=/a&path=/b", nil},
		{"twice the same", protocol.Stat, "path=/a&path=/a", map[string]string{"path": "/a"}},
		{"twice, once escaped", protocol.Stat, "path=/a&p%61th=/b", nil},
		{"another case", protocol.Stat, "Path=/a", nil},
		{"unknown", protocol.Stat, "path=/a&recursive=true", nil},
		{"unknown where nothing is known", protocol.Mkdir, "path=/a", nil},
		{"a bad escape", protocol.Stat, "path=/a%zz", nil},
		{"half an escape", protocol.Stat, "path=/a%2", nil},
		{"a bad escape in a name", protocol.Stat, "p%th=/a", nil},
		{"no UTF-8", protocol.Stat, "path=/caf%e9", nil},
		{"too long", protocol.Stat, "path=/" + strings.Repeat("a", 16<<10), nil},
		{"the longest path, escaped", protocol.List, "consistency=stale&path=" + strings.Repeat("%41", dfs.MaxPathLength) + "&cursor=" + strings.Repeat("%41", dfs.MaxNameLength), map[string]string{"path": strings.Repeat("A", dfs.MaxPathLength)}},
		{"a probe", protocol.Health, "x;y&%zz", map[string]string{"x": ""}},
	}
	for _, test := range tests {
		query, err := test.route.ParseQuery(test.raw)
		if code := dfs.CodeOf(err); (err != nil) != (test.want == nil) || err != nil && code != dfs.Invalid && code != dfs.TooLarge {
			t.Errorf("%s: %v, %v", test.name, query, err)
		}
		for name, want := range test.want {
			if got := query.Get(name); got != want {
				t.Errorf("%s: %s is %q, want %q", test.name, name, got, want)
			}
		}
	}
}

// FuzzQuery: a query that is accepted means the same to net/url, which is read
// by another server.
func FuzzQuery(f *testing.F) {
	for _, raw := range []string{"path=/d&cursor=a;1", "path=%2F&limit=10", "path=/a&path=/b", "a&b=&=c&&", "cursor=%3b+%2b", "consistency=stale&path=/\xff"} {
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		query, err := protocol.List.ParseQuery(raw)
		theirs, theirErr := url.ParseQuery(raw)
		if err != nil {
			if code := dfs.CodeOf(err); code != dfs.Invalid && code != dfs.TooLarge {
				t.Fatalf("%q: %s, %v", raw, code, err)
			}
			return
		}
		if theirErr != nil || len(query) != len(theirs) {
			t.Fatalf("%q is read as %v, and by net/url as %v, %v", raw, query, theirs, theirErr)
		}
		for name, values := range theirs {
			if slices.ContainsFunc(values, func(value string) bool { return value != query.Get(name) }) {
				t.Fatalf("%q: %s is %q, and to net/url %q", raw, name, query.Get(name), values)
			}
		}
	})
}

func TestCheckHeader(t *testing.T) {
	of := func(lines ...string) http.Header {
		header := make(http.Header)
		for _, line := range lines {
			name, value, _ := strings.Cut(line, ": ")
			header.Add(name, value)
		}
		return header
	}
	for _, fine := range []http.Header{
		nil, of("X-DFS-Request-ID: a", "X-DFS-Request-Age: 7", "X-DFS-Cluster-ID: c"),
		of("X-DFS-Request-ID: a", "x-dfs-request-id: a"), of("X-DFS-Request-Age: "), of("X-DFS-Node-ID: "), of("X-DFS-Pipeline: "),
		of("Accept: a", "Accept: b"), of("Range: "), of("X-DFS-Of-A-Later-Version: a", "X-DFS-Of-A-Later-Version: "),
	} {
		if err := protocol.CheckHeader(fine); err != nil {
			t.Errorf("%v: %v", fine, err)
		}
	}
	for _, bad := range []http.Header{
		of("X-DFS-Request-ID: a", "X-DFS-Request-ID: b"), of("Authorization: a", "Authorization: a"), of("Authorization: "), of("X-DFS-Grant: "),
		of("X-DFS-Request-Age: 7", "X-DFS-Request-Age: "), of("X-DFS-Pipeline: dn1", "X-DFS-Pipeline: dn2"),
		of("X-DFS-CRC32C: 00000000", "X-DFS-CRC32C: 00000001"), of("X-DFS-Want-Blocks: 1", "X-DFS-Want-Blocks: 0"), of("Range: bytes=0-1", "Range: bytes=5-6"),
	} {
		if err := protocol.CheckHeader(bad); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%v: %v", bad, err)
		}
	}
}
