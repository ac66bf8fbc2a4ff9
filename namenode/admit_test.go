package namenode_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// dial opens a connection to the HTTP port and sends something.
func (n *nameNode) dial(send string) net.Conn {
	n.t.Helper()
	conn := port.Dial(n.t, strings.TrimPrefix(n.URL(), "http://"))
	if err := conn.SetDeadline(time.Now().Add(virtual.Timeout)); err != nil {
		n.t.Fatal(err)
	}
	if _, err := io.WriteString(conn, send); err != nil {
		n.t.Fatal(err)
	}
	return conn
}

// value returns the value of a metric as a number.
func (n *nameNode) value(name string) float64 {
	n.t.Helper()
	value, err := strconv.ParseFloat(n.metric(name), 64)
	if err != nil {
		n.t.Fatalf("%s: %v", name, err)
	}
	return value
}

// TestBodiesWhereNoneIsTaken are refused at once and end the connection, on every route
// that takes none: their bytes may never come.
func TestBodiesWhereNoneIsTaken(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		type attempt struct {
			what string
			conn net.Conn
		}
		var attempts []attempt
		for _, target := range []string{"GET /list?path=/", "GET /stat?path=/", "DELETE /files?path=/x", "GET /nothing", "GET /metrics", "GET /health", "PATCH /mkdir"} {
			for _, header := range []string{"Content-Length: 1", "Content-Length: 100000000", "Transfer-Encoding: chunked"} {
				conn := n.dial(fmt.Sprintf("%s HTTP/1.1\r\nHost: x\r\n%s\r\n\r\n", target, header))
				attempts = append(attempts, attempt{target + ", " + header, conn})
			}
		}
		for _, a := range attempts {
			reader := bufio.NewReader(a.conn)
			response, err := http.ReadResponse(reader, nil)
			if err != nil {
				t.Errorf("%s: %v", a.what, err)
				continue
			}
			body, err := io.ReadAll(response.Body)
			response.Body.Close()
			if err != nil || response.StatusCode < 400 || response.StatusCode >= 500 || !response.Close || !bytes.HasPrefix(body, []byte(`{"error":{"code":`)) {
				t.Errorf("%s: %s, %q, %v; it is to close: %t", a.what, response.Status, body, err, response.Close)
			}
			if _, err := reader.ReadByte(); err != io.EOF {
				t.Errorf("%s: the connection stays: %v", a.what, err)
			}
		}
	})
}

// TestSlowBodiesHoldNoPlace: more calls than there are places send half a body, and
// nobody notices.
func TestSlowBodiesHoldNoPlace(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		for range 300 { // more than probes and operators have
			n.dial("POST /nodes/drain HTTP/1.1\r\nHost: x\r\nContent-Length: 60000\r\n\r\n{")
		}
		var slow []net.Conn
		for _, target := range []string{"/heartbeat", "/uploads/0000000000000001/commit", "/mkdir"} {
			for range 30 {
				slow = append(slow, n.dial("POST "+target+" HTTP/1.1\r\nHost: x\r\nContent-Length: 60000\r\n\r\n{"))
			}
		}
		if status, failure := n.call(http.MethodPost, "/mkdir", protocol.MkdirRequest{Path: "/a"}, nil); status != http.StatusCreated {
			t.Errorf("a client: %d %+v", status, failure)
		}
		if status, failure := n.call(http.MethodPost, "/nodes/drain", protocol.DrainRequest{ID: "dn1"}, nil); status != http.StatusNotFound {
			t.Errorf("an operator: %d %+v", status, failure)
		}
		if status, failure := n.call(http.MethodGet, "/health", nil, nil); status != http.StatusOK {
			t.Errorf("a probe: %d %+v", status, failure)
		}
		for _, class := range []string{"client", "node", "waiting"} {
			if taken := n.value(`dfs_namenode_places_taken{class="` + class + `"}`); taken != 0 {
				t.Errorf("%g places of class %s are taken", taken, class)
			}
		}
		for _, conn := range slow {
			response, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			if response.StatusCode != http.StatusGatewayTimeout || !response.Close {
				t.Fatalf("a slow body: %s", response.Status)
			}
		}
	})
}

// TestLongListings are cut into pages by their bytes, and cost what one page costs.
func TestLongListings(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		dir := strings.Repeat("/"+strings.Repeat("d", 250), 12)
		const count = 400
		for i := range count {
			path := fmt.Sprintf("%s/%03d%s", dir, i, strings.Repeat("<", 200)) // six bytes each in JSON, twice
			if status, failure := n.call(http.MethodPost, "/mkdir", protocol.MkdirRequest{Path: path, Parents: true}, nil); status != http.StatusCreated {
				t.Fatalf("%d %+v", status, failure)
			}
		}
		var seen []string
		for cursor, pages := "", 0; ; pages++ {
			_, content := n.raw(http.MethodGet, "/list?limit=10000&path="+url.QueryEscape(dir)+"&cursor="+url.QueryEscape(cursor), nil)
			var listing protocol.Listing
			if err := json.Unmarshal(content, &listing); err != nil {
				t.Fatal(err)
			}
			if len(content) > 900<<10 {
				t.Errorf("a page has %d bytes", len(content))
			}
			for _, entry := range listing.Entries {
				seen = append(seen, entry.Name[:3])
			}
			if cursor = listing.Cursor; cursor == "" {
				if pages < 2 {
					t.Errorf("%d pages", pages+1)
				}
				break
			}
		}
		for i := range count {
			if len(seen) != count || seen[i] != fmt.Sprintf("%03d", i) {
				t.Fatalf("%d entries: %v", len(seen), seen)
			}
		}
		virtual.Eventually(t, "nothing is charged", func() bool { return n.value("dfs_namenode_budget_taken_bytes") == 0 })
	})
}

// TestMemoryIsRefusedWithASentence: more than a call may ever have.
func TestMemoryIsRefusedWithASentence(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		config := testConfig(t, "nn1")
		config.Memory = admission.MinMemory
		n := lead(t, config)
		body := bytes.Repeat([]byte(" "), 20<<20)
		response, content := n.raw(http.MethodPost, "/uploads/0000000000000001/commit", body)
		var reply protocol.ErrorReply
		if err := json.Unmarshal(content, &reply); err != nil || response.StatusCode != http.StatusTooManyRequests || response.Header.Get("Retry-After") == "" ||
			reply.Error.Code != dfs.OverLimit || !strings.Contains(reply.Error.Message, "setting memory") {
			t.Errorf("%s: %s, %v", response.Status, content, err)
		}
		if refused := n.value(`dfs_namenode_refused_total{reason="memory"}`); refused != 1 {
			t.Errorf("%g refusals are counted", refused)
		}
		virtual.Eventually(t, "nothing is charged", func() bool { return n.value("dfs_namenode_budget_taken_bytes") == 0 })
		config.MetaDir, config.Memory = t.TempDir(), admission.MinMemory-1
		if _, err := namenode.New(config); err == nil || !strings.Contains(err.Error(), "128MiB") {
			t.Errorf("too little memory: %v", err)
		}
	})
}

// TestQuietConnectionsMakeRoomForCalls: a process with few connections goes on serving
// when somebody opens many.
func TestQuietConnectionsMakeRoomForCalls(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		config := testConfig(t, "nn1")
		config.Memory = admission.MinMemory
		n := lead(t, config)
		const most = 1024 // what follows from the memory
		if most != admission.MinMemory.Connections() {
			t.Fatal("another number of connections")
		}
		for range most + 100 {
			n.dial("GET /sta")
		}
		if status, failure := n.call(http.MethodGet, "/stat?path=/", nil, nil); status != http.StatusOK {
			t.Errorf("%d %+v", status, failure)
		}
		if evicted := n.value("dfs_namenode_connections_evicted_total"); evicted < 100 {
			t.Errorf("%g connections were closed", evicted)
		}
	})
}
