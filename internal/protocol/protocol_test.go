package protocol_test

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// allCodes must name every code of package dfs.
var allCodes = map[dfs.Code]int{
	dfs.Invalid:          400,
	dfs.Unauthenticated:  401,
	dfs.Forbidden:        403,
	dfs.NotFound:         404,
	dfs.MethodNotAllowed: 405,
	dfs.Exists:           409,
	dfs.NotEmpty:         409,
	dfs.IsDirectory:      409,
	dfs.NotDirectory:     409,
	dfs.IsSymlink:        409,
	dfs.CrossDevice:      409,
	dfs.Retained:         403,
	dfs.NoSuchBucket:     404,
	dfs.NoSuchKey:        404,
	dfs.NoSuchVersion:    404,
	dfs.ACLsDisabled:     400,
	dfs.TooLate:          410,
	dfs.Fenced:           412,
	dfs.Locked:           423,
	dfs.OverQuota:        507,
	dfs.Conflict:         412,
	dfs.TooLarge:         413,
	dfs.WrongCluster:     421,
	dfs.OverLimit:        429,
	dfs.Internal:         500,
	dfs.Corrupt:          500,
	dfs.NotLeader:        503,
	dfs.Unavailable:      503,
	dfs.UnknownOutcome:   503,
	dfs.Unreachable:      503,
	dfs.Timeout:          504,
	dfs.NoSpace:          507,
}

func TestEveryCodeHasAStatus(t *testing.T) {
	source, err := os.ReadFile("../dfs/error.go")
	if err != nil {
		t.Fatal(err)
	}
	codes := regexp.MustCompile(`Code += "([a-z_]+)"`).FindAllSubmatch(source, -1)
	if len(codes) < 20 {
		t.Fatalf("only %d codes were found", len(codes))
	}
	for _, code := range codes {
		if _, ok := allCodes[dfs.Code(code[1])]; !ok {
			t.Errorf("add %s to the table of codes and statuses, and to this test", code[1])
		}
	}
}

// A failure keeps its code and its sentence on the way.
func TestErrorsCrossTheWire(t *testing.T) {
	for code, status := range allCodes {
		if got := protocol.StatusOf(code); got != status {
			t.Errorf("%s has status %d; want %d", code, got, status)
		}
		recorder := httptest.NewRecorder()
		protocol.WriteError(recorder, dfs.Errorf(code, "what \"happened\" to <ü>"))
		response := recorder.Result()
		if response.StatusCode != status || response.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%s was answered %s, %v", code, response.Status, response.Header)
		}
		if response.ContentLength != int64(recorder.Body.Len()) {
			t.Errorf("%s: a length of %d was announced, %d were sent", code, response.ContentLength, recorder.Body.Len())
		}
		err := protocol.ReadError(response)
		if dfs.CodeOf(err) != code || dfs.MessageOf(err) != `what "happened" to <ü>` {
			t.Errorf("%s arrived as %s: %v", code, dfs.CodeOf(err), err)
		}
	}
	if got := protocol.StatusOf("from a newer version"); got != 500 {
		t.Errorf("an unknown code has status %d", got)
	}
}

// What callers get to read does not play with their terminals.
func TestMessagesCanBeShown(t *testing.T) {
	recorder := httptest.NewRecorder()
	protocol.WriteError(recorder, dfs.Errorf(dfs.NotFound, "there is no %s", "/a\u202eb\u2028\x1b[31m\u009b\xff"))
	if err := protocol.ReadError(recorder.Result()); err.Error() != `there is no /a\u202eb\u2028\x1b[31m\u009b\xff` {
		t.Errorf("it is told as %q", err)
	}
}

func TestInternalErrorsAreNotTold(t *testing.T) {
	recorder := httptest.NewRecorder()
	protocol.WriteError(recorder, errors.New("the password is 1234"))
	if recorder.Code != 500 || strings.Contains(recorder.Body.String(), "1234") {
		t.Errorf("%d %s", recorder.Code, recorder.Body)
	}
}

func TestNotLeaderRedirectsWhenTheLeaderIsKnown(t *testing.T) {
	recorder := httptest.NewRecorder()
	recorder.Header().Set("Location", "http://nn2:8000/files")
	protocol.WriteError(recorder, dfs.Errorf(dfs.NotLeader, "ask nn2"))
	if recorder.Code != http.StatusTemporaryRedirect {
		t.Errorf("status %d", recorder.Code)
	}
	if err := protocol.ReadError(recorder.Result()); dfs.CodeOf(err) != dfs.NotLeader {
		t.Errorf("%v", err)
	}
}

// Something between that speaks another language: the status has to do.
func TestReadErrorOfStrangers(t *testing.T) {
	tests := []struct {
		status int
		body   string
		want   dfs.Code
	}{
		{404, "404 page not found\n", dfs.NotFound},
		{502, "<html>bad gateway", dfs.Internal},
		{503, "", dfs.Unavailable},
		{504, "null", dfs.Timeout},
		{500, `{"error":{}}`, dfs.Internal},
		{400, `{"error":"no object"}`, dfs.Invalid},
		{418, "teapot", dfs.Invalid},
		{409, `{"error":{"code":"exists"}}`, dfs.Exists},
		{409, `{"error":{"code":"of_a_newer_version","message":"x"}}`, "of_a_newer_version"},
		{413, strings.Repeat("x", 1<<20), dfs.TooLarge},
	}
	for _, test := range tests {
		response := &http.Response{
			StatusCode: test.status, Status: http.StatusText(test.status), Body: io.NopCloser(strings.NewReader(test.body)),
			Request: &http.Request{URL: &url.URL{Host: "nn1:8000"}},
		}
		if err := protocol.ReadError(response); dfs.CodeOf(err) != test.want {
			t.Errorf("%d %.30q: %s, %v", test.status, test.body, dfs.CodeOf(err), err)
		}
		response.Request = nil
		response.Body = io.NopCloser(strings.NewReader("x"))
		if err := protocol.ReadError(response); !strings.Contains(err.Error(), "the server") {
			t.Errorf("%v", err)
		}
	}
}

// What is answered can be looked at with curl, and means the name all the same.
func TestAnswersCanBeShown(t *testing.T) {
	const name = "/a\u202ecod.exe"
	recorder := httptest.NewRecorder()
	protocol.WriteJSON(recorder, 200, protocol.PathReply{Path: name})
	if body := recorder.Body.String(); body != `{"path":"/a\u202ecod.exe"}`+"\n" || recorder.Header().Get("Content-Length") != strconv.Itoa(len(body)) {
		t.Errorf("%+q, %v", body, recorder.Header())
	}
	var reply protocol.PathReply
	if err := protocol.Decode(recorder.Body.Bytes(), false, &reply); err != nil || reply.Path != name {
		t.Errorf("%+q, %v", reply.Path, err)
	}
}

func TestWriteJSONThatCannotBeEncoded(t *testing.T) {
	recorder := httptest.NewRecorder()
	protocol.WriteJSON(recorder, 200, func() {})
	if err := protocol.ReadError(recorder.Result()); recorder.Code != 500 || dfs.CodeOf(err) != dfs.Internal {
		t.Errorf("%d %v", recorder.Code, err)
	}
}

// The short heartbeat and the other shapes that outsiders send and read.
func TestShapes(t *testing.T) {
	tests := []struct {
		value any
		want  string
	}{
		{protocol.MkdirRequest{Path: "/a/b", Parents: true}, `{"path":"/a/b","parents":true}`},
		{protocol.PathReply{Path: "/a/b"}, `{"path":"/a/b"}`},
		{protocol.RenameRequest{From: "/a", To: "/b"}, `{"from":"/a","to":"/b"}`},
		{protocol.ReplicationRequest{Path: "/a", Replication: 2}, `{"path":"/a","replication":2}`},
		{protocol.CreateRequest{Path: "/a", NumChunks: 2}, `{"path":"/a","num_chunks":2}`},
		{protocol.AllocatedChunk{ID: 1, Targets: []protocol.Target{{ID: "dn1", URL: "http://dn1:9000"}}}, `{"id":"0000000000000001","targets":[{"id":"dn1","url":"http://dn1:9000"}]}`},
		{protocol.CommitRequest{Chunks: []protocol.CommittedChunk{{ID: 1, Size: 9, CRC32C: 0xe3069283, Nodes: []dfs.NodeID{"dn1"}}}}, `{"chunks":[{"id":"0000000000000001","size":9,"crc32c":"e3069283","nodes":["dn1"]}]}`},
		{protocol.LocatedChunk{ID: 1, Size: 9, CRC32C: 0xe3069283, Locations: []protocol.Target{}}, `{"id":"0000000000000001","size":9,"crc32c":"e3069283","locations":[]}`},
		{protocol.ErrorReply{Error: protocol.ErrorBody{Code: dfs.NotFound, Message: "x"}}, `{"error":{"code":"not_found","message":"x"}}`},
		{protocol.Target{ID: "nn1", URL: "http://nn1:8000"}, `{"id":"nn1","url":"http://nn1:8000"}`},
		{protocol.Member{ID: "nn1", URL: "u", RaftAddr: "a", Role: protocol.RoleVoter}, `{"id":"nn1","url":"u","raft_addr":"a","role":"voter"}`},
	}
	for _, test := range tests {
		got, err := json.Marshal(test.value)
		if err != nil || string(got) != test.want {
			t.Errorf("%T is\n%s, %v; want\n%s", test.value, got, err, test.want)
		}
	}
	var short protocol.HeartbeatRequest
	text := `{"id":"dn1","chunks":["0000000000000001"],"capacity":7}`
	want := protocol.HeartbeatRequest{ID: "dn1", Chunks: []dfs.ChunkID{1}, Capacity: 7}
	if err := protocol.DecodeJSON(strings.NewReader(text), 1000, true, &short); err != nil || !reflect.DeepEqual(short, want) {
		t.Errorf("%+v, %v", short, err)
	}
}

// TestRoutes holds the table: the routes of a daemon share one mux, so patterns must
// be valid and must not collide.
func TestRoutes(t *testing.T) {
	for _, role := range []dfs.Role{dfs.RoleNameNode, dfs.RoleDataNode} {
		mux := http.NewServeMux()
		for _, route := range protocol.Routes() {
			if !route.ServedBy(role) {
				continue
			}
			mux.HandleFunc(route.Method+" "+route.Pattern, func(http.ResponseWriter, *http.Request) {}) // panics on a collision
			if route.Permission == "" {
				t.Errorf("%s %s asks for no permission; %s would be the explicit choice", route.Method, route.Pattern, protocol.Public)
			}
			// The bodies of these two have bounds of their own, or are not read.
			if route.Method == http.MethodPost && route.MaxBody == 0 && route != protocol.VerifyChunk {
				t.Errorf("%s %s reads a body without limit", route.Method, route.Pattern)
			}
			if route.MaxBody > 0 && route.Method == http.MethodGet {
				t.Errorf("%s %s has a body, which GET has not", route.Method, route.Pattern)
			}
			if route.Is(protocol.Harmless) && !route.Mutates() {
				t.Errorf("%s %s changes nothing that could do harm", route.Method, route.Pattern)
			}
			if (route.Rule == protocol.Linearizable) != slices.Contains(route.Query[:], protocol.QueryConsistency) {
				t.Errorf("%s %s: who may answer depends on the consistency that is asked for", route.Method, route.Pattern)
			}
			if route.Mutates() == (route.Method == http.MethodGet || route.Is(protocol.Framed)) {
				t.Errorf("%s %s mutates: %t", route.Method, route.Pattern, route.Mutates())
			}
			filled := route.Path(strings.Split(strings.Repeat("a/b ", strings.Count(route.Pattern, "{")), " ")[:strings.Count(route.Pattern, "{")]...)
			if strings.ContainsAny(filled, "{} ") || strings.Count(filled, "/") != strings.Count(route.Pattern, "/") {
				t.Errorf("%s filled is %s", route.Pattern, filled)
			}
		}
	}
	if got := protocol.CommitUpload.Path("0000000000000001"); got != "/uploads/0000000000000001/commit" {
		t.Errorf("%s", got)
	}
}

// TestRoutesAreAll: each row of the table is one of Routes, once.
func TestRoutesAreAll(t *testing.T) {
	source, err := os.ReadFile("routes.go")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile(`(?m)^\s+([A-Z]\w+) += (add\(|Route\{|relayed\()`).FindAllSubmatch(source, -1)
	known := make(map[protocol.Route]bool)
	for _, route := range protocol.Routes() {
		known[route] = true
	}
	if len(rows) == 0 || len(known) != len(rows) || len(protocol.Routes()) != len(rows) {
		t.Errorf("the table has %d rows, Routes %d routes, of which %d differ", len(rows), len(protocol.Routes()), len(known))
	}
}

func TestRoutesAreDocumented(t *testing.T) {
	var pages string
	for _, name := range []string{"http-api.md", "dev/http-api.md", "dev/internal-api.md"} {
		page, err := os.ReadFile("../../docs/" + name)
		if err != nil {
			t.Fatal(err)
		}
		pages += string(page)
	}
	for _, route := range protocol.Routes() {
		if !strings.Contains(pages, strings.TrimPrefix(route.Pattern, "/nodes/{id}")) {
			t.Errorf("docs/http-api.md, docs/dev/http-api.md and docs/dev/internal-api.md lack %s %s", route.Method, route.Pattern)
		}
	}
}
