package datanode_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func nodeIDs(ids ...dfs.NodeID) []dfs.NodeID { return ids }

func failures(reply protocol.ChunkReply) map[dfs.NodeID]dfs.Code {
	failed := map[dfs.NodeID]dfs.Code{}
	for _, hop := range reply.Failed {
		failed[hop.ID] = hop.Error.Code
	}
	return failed
}

func TestPipeline(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, nodes := three(t, nil)
		for i, size := range []int{1, 1000, dfs.BlockSize, 300_001, dfs.DefaultChunkSize} {
			id, data := dfs.ChunkID(i+1), content(byte(i), size)
			reply := put(t, nodes[0], id, data, "dn2,dn3")
			if !reflect.DeepEqual(reply.Nodes, nodeIDs("dn1", "dn2", "dn3")) || len(reply.Failed) > 0 {
				t.Errorf("%d bytes: %+v", size, reply)
			}
			for _, d := range nodes {
				checkHolds(t, d, id, data)
			}
		}
	})
}

func TestPipelineGoesRoundTheDead(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		refused := nobodyListens(t)
		n, nodes := three(t, nil)
		cases := []struct {
			name, pipeline string
			before         func()
			durable        []dfs.NodeID
			failed         map[dfs.NodeID]dfs.Code
		}{
			{"nobody else", "", func() {}, nodeIDs("dn1"), map[dfs.NodeID]dfs.Code{}},
			{"unknown", "dn9, dn3", func() {}, nodeIDs("dn1", "dn3"), map[dfs.NodeID]dfs.Code{"dn9": dfs.NotFound}},
			{"moved", "dn2,dn3", func() { n.told(t, "dn2", nodes[2].URL()) }, nodeIDs("dn1", "dn3"), map[dfs.NodeID]dfs.Code{"dn2": dfs.Conflict}},
			{"middle dead", "dn2,dn3", func() { n.told(t, "dn2", refused) }, nodeIDs("dn1", "dn3"), map[dfs.NodeID]dfs.Code{"dn2": dfs.Unavailable}},
			{"last dead", "dn3,dn2", func() {}, nodeIDs("dn1", "dn3"), map[dfs.NodeID]dfs.Code{"dn2": dfs.Unavailable}},
			{"all dead", "dn2,dn3", func() { n.told(t, "dn3", refused) }, nodeIDs("dn1"), map[dfs.NodeID]dfs.Code{"dn2": dfs.Unavailable, "dn3": dfs.Unavailable}},
		}
		for i, c := range cases {
			c.before()
			data := content(byte(i), 200_000)
			reply := put(t, nodes[0], dfs.ChunkID(i+1), data, c.pipeline)
			if !reflect.DeepEqual(reply.Nodes, c.durable) || !reflect.DeepEqual(failures(reply), c.failed) {
				t.Errorf("%s: %+v", c.name, reply)
			}
			checkHolds(t, nodes[0], dfs.ChunkID(i+1), data)
		}
	})
}

func nobodyListens(t *testing.T) (url string) { return "http://" + port.Addr(t) }

// blackHole accepts connections and never says or reads anything.
func blackHole(t *testing.T) (url string) {
	t.Helper()
	l := port.Listen(t)
	t.Cleanup(func() { _ = l.Close() }) // nothing was sent
	return "http://" + l.Addr().String()
}

func TestStalledDownstream(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, nodes := three(t, nil)
		n.told(t, "dn2", blackHole(t))
		cases := []struct {
			size     int
			pipeline string
		}{
			{1000, "dn2,dn3"},    // it fits into the buffers of the kernel: the response never comes
			{8 << 20, "dn2,dn3"}, // it does not: the body never goes
			{1000, "dn3,dn2"},    // the last one hangs: the one before it says so, and is not blamed
		}
		for i, c := range cases {
			id, data := dfs.ChunkID(i+1), content(byte(i), c.size)
			reply := put(t, nodes[0], id, data, c.pipeline)
			if !reflect.DeepEqual(reply.Nodes, nodeIDs("dn1", "dn3")) || failures(reply)["dn2"] != dfs.Timeout {
				t.Errorf("%d bytes to %s: %+v", c.size, c.pipeline, reply)
			}
			checkHolds(t, nodes[0], id, data)
			checkHolds(t, nodes[2], id, data)
		}
	})
}

// A downstream node's answer is believed about the nodes behind it only.
func TestLyingDownstream(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, nodes := three(t, nil)
		data := content(1, 1000)
		var next dfs.ChunkID
		for name, c := range map[string]struct {
			response func(id string) string
			durable  []dfs.NodeID
			failed   map[dfs.NodeID]dfs.Code
		}{
			"names strangers": {func(id string) string {
				return fmt.Sprintf(`{"id":%q,"size":1000,"crc32c":%q,"nodes":["dn2","dn1","dn7"]}`, id, dfs.ChecksumOf(data))
			}, nodeIDs("dn1", "dn2"), map[dfs.NodeID]dfs.Code{"dn3": dfs.Unavailable}},
			"another chunk": {func(string) string {
				return `{"id":"00000000000000ff","size":1000,"crc32c":"00000000","nodes":["dn2"]}`
			}, nodeIDs("dn1", "dn3"), map[dfs.NodeID]dfs.Code{"dn2": dfs.Internal}},
			"not itself": {func(id string) string {
				return fmt.Sprintf(`{"id":%q,"size":1000,"crc32c":%q,"nodes":["dn3"]}`, id, dfs.ChecksumOf(data))
			}, nodeIDs("dn1", "dn3"), map[dfs.NodeID]dfs.Code{"dn2": dfs.Internal}},
			"no JSON":  {func(string) string { return "hello" }, nodeIDs("dn1", "dn3"), map[dfs.NodeID]dfs.Code{"dn2": dfs.Unavailable}},
			"too long": {func(string) string { return strings.Repeat(" ", 1<<20) }, nodeIDs("dn1", "dn3"), map[dfs.NodeID]dfs.Code{"dn2": dfs.Unavailable}},
		} {
			liar := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body) // whatever came
				w.WriteHeader(http.StatusCreated)
				_, _ = io.WriteString(w, c.response(filepath.Base(r.URL.Path)))
			})).URL
			n.told(t, "dn2", liar)
			next++
			id := next
			reply := put(t, nodes[0], id, data, "dn2,dn3")
			if !reflect.DeepEqual(reply.Nodes, c.durable) || !reflect.DeepEqual(failures(reply), c.failed) {
				t.Errorf("%s: %+v", name, reply)
			}
		}
	})
}

// TestStrangersAreNotQuoted: who stores a chunk does not learn what answers at the
// address of another DataNode, or where that is.
func TestStrangersAreNotQuoted(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const marker = "marker-7731"
		n, nodes := three(t, nil)
		data := content(1, 1000)
		var next dfs.ChunkID
		respond := func(status int, body string) string {
			return port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body) // whatever came
				w.Header().Set("X-Marker", marker)
				w.WriteHeader(status)
				_, _ = io.WriteString(w, strings.ReplaceAll(body, "ID", filepath.Base(r.URL.Path)))
			})).URL
		}
		for name, url := range map[string]string{
			"an error of ours":         respond(507, `{"error":{"code":"no_space","message":"`+marker+`"}}`),
			"an error of a later kind": respond(409, `{"error":{"code":"`+marker+`","message":"`+marker+`"}}`),
			"another server":           respond(404, "<html>"+marker),
			"no JSON":                  respond(201, marker),
			"another field":            respond(201, `{"`+marker+`":1,"id":"`+marker+`"}`),
			"of those behind it": respond(201, `{"id":"ID","size":1000,"crc32c":"`+dfs.ChecksumOf(data).String()+
				`","nodes":["dn2"],"failed":[{"id":"dn3","error":{"code":"`+marker+`","message":"`+marker+`"}}]}`),
			"nobody":           nobodyListens(t),
			"no such host":     "http://" + marker + ".invalid:9000",
			"a port of others": blackHole(t),
		} {
			n.told(t, "dn2", url)
			next++
			a := do(t, putRequest(t, nodes[0], next, data, "dn2,dn3"))
			var reply protocol.ChunkReply
			if err := json.Unmarshal(a.body, &reply); err != nil || a.status != http.StatusCreated || len(reply.Failed) != 1 {
				t.Errorf("%s: %d %s", name, a.status, a.body)
			}
			host := strings.TrimPrefix(url, "http://")
			for _, secret := range []string{marker, host, "dial", "lookup", "refused"} {
				if strings.Contains(string(a.body), secret) {
					t.Errorf("%s: %q is in %s", name, secret, a.body)
				}
			}
		}
	})
}

// Redirects of a DataNode lead nowhere.
func TestRedirectIsNotFollowed(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, nodes := three(t, nil)
		var called atomic.Bool
		elsewhere := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { called.Store(true) })).URL
		n.told(t, "dn2", port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, elsewhere+r.URL.Path, http.StatusTemporaryRedirect)
		})).URL)
		reply := put(t, nodes[0], 1, content(1, 1000), "dn2")
		if len(reply.Nodes) != 1 || len(reply.Failed) != 1 || called.Load() {
			t.Errorf("%+v, followed: %v", reply, called.Load())
		}
	})
}

func TestBadUploads(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, nodes := three(t, nil)
		data := content(1, 1000)
		sum := dfs.ChecksumOf(data).String()
		good := "Content-Length: 1000\r\nX-DFS-CRC32C: " + sum + "\r\nX-DFS-Pipeline: dn2,dn3\r\n"
		long := make([]string, dfs.MaxReplication)
		for i := range long {
			long[i] = fmt.Sprintf("x%d", i)
		}
		with := func(pipeline string) string {
			return "Content-Length: 1000\r\nX-DFS-CRC32C: " + sum + "\r\nX-DFS-Pipeline: " + pipeline + "\r\n"
		}
		for name, c := range map[string]struct {
			path, header string
			body         []byte
			code         dfs.Code
		}{
			"no length":          {"/chunks/0000000000000001", "Transfer-Encoding: chunked\r\nX-DFS-CRC32C: " + sum + "\r\n", []byte("1\r\nx\r\n0\r\n\r\n"), dfs.Invalid},
			"empty":              {"/chunks/0000000000000001", "Content-Length: 0\r\nX-DFS-CRC32C: 00000000\r\n", nil, dfs.Invalid},
			"too large":          {"/chunks/0000000000000001", "Content-Length: 67108865\r\nX-DFS-CRC32C: " + sum + "\r\n", nil, dfs.TooLarge},
			"no checksum":        {"/chunks/0000000000000001", "Content-Length: 1000\r\n", data, dfs.Invalid},
			"checksum malformed": {"/chunks/0000000000000001", "Content-Length: 1000\r\nX-DFS-CRC32C: 0x12\r\n", data, dfs.Invalid},
			"checksum wrong":     {"/chunks/0000000000000001", strings.Replace(good, sum, "12345678", 1), data, dfs.Invalid},
			"shorter":            {"/chunks/0000000000000001", good, data[:999], dfs.Invalid},
			"only a header":      {"/chunks/0000000000000001", good, nil, dfs.Invalid},
			"longer":             {"/chunks/0000000000000001", strings.Replace(good, "1000", "999", 1), data, dfs.Invalid},
			"ID zero":            {"/chunks/0000000000000000", good, data, dfs.Invalid},
			"ID short":           {"/chunks/1", good, data, dfs.Invalid},
			"ID upper case":      {"/chunks/00000000000000AB", good, data, dfs.Invalid},
			"ID escaped":         {"/chunks/..%2f..%2fetc%2fpasswd", good, data, dfs.Invalid},
			"self in pipeline":   {"/chunks/0000000000000001", with("dn2,dn1"), data, dfs.Invalid},
			"twice in pipeline":  {"/chunks/0000000000000001", with("dn2,dn3,dn2"), data, dfs.Invalid},
			"URL in pipeline":    {"/chunks/0000000000000001", with(nodes[1].URL()), data, dfs.Invalid},
			"gap in pipeline":    {"/chunks/0000000000000001", with("dn2,,dn3"), data, dfs.Invalid},
			"pipeline too long":  {"/chunks/0000000000000001", with(strings.Join(long, ",")), data, dfs.Invalid},
		} {
			a := raw(t, nodes[0], "PUT "+c.path+" HTTP/1.1\r\nHost: x\r\nConnection: close\r\n"+c.header+"\r\n", c.body)
			if got := a.code(t); got != c.code {
				t.Errorf("%s: status %d, code %q: %s", name, a.status, got, a.body)
			}
			for _, d := range nodes {
				checkHoldsNot(t, d, 1)
			}
		}
	})
}

// raw sends bytes as they are, ends the sending side, and reads the response.
func raw(t *testing.T, d *datanode.DataNode, head string, body []byte) reply {
	t.Helper()
	conn := dial(t, d)
	defer conn.Close()
	if _, err := conn.Write(append([]byte(head), body...)); err != nil {
		t.Fatal(err)
	}
	succeeds(t, conn.CloseWrite())
	return readResponse(t, conn)
}

func dial(t *testing.T, d *datanode.DataNode) port.Conn {
	t.Helper()
	return port.Dial(t, strings.TrimPrefix(d.URL(), "http://"))
}

func readResponse(t *testing.T, conn net.Conn) reply {
	t.Helper()
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	succeeds(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	succeeds(t, err)
	return reply{response.StatusCode, response.Header, body}
}

// A sender that goes away in the middle leaves nothing anywhere.
func TestSenderGoesAway(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		_, nodes := three(t, func(c *datanode.Config) { c.DataDirs = []string{filepath.Join(dir, string(c.ID))} })
		conn := dial(t, nodes[0])
		if _, err := fmt.Fprintf(conn, "PUT /chunks/0000000000000001 HTTP/1.1\r\nHost: x\r\nContent-Length: 3000000\r\nX-DFS-CRC32C: 12345678\r\nX-DFS-Pipeline: dn2,dn3\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write(content(1, 2_000_000)); err != nil {
			t.Fatal(err)
		}
		temps := func() (n int) {
			for _, d := range nodes {
				n += tempFiles(t, filepath.Join(dir, string(d.ID())))
			}
			return n
		}
		virtual.Eventually(t, "the chunk to be on its way to all", func() bool { return temps() == 3 })
		succeeds(t, conn.Close())
		virtual.Eventually(t, "the temporary files to go", func() bool { return temps() == 0 })
		for _, d := range nodes {
			checkHoldsNot(t, d, 1)
		}
	})
}

func TestSlowBodyIsCut(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, d, _ := one(t)
		conn := dial(t, d)
		if _, err := fmt.Fprintf(conn, "PUT /chunks/0000000000000001 HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\nX-DFS-CRC32C: 12345678\r\n\r\nsome"); err != nil {
			t.Fatal(err)
		}
		if a := readResponse(t, conn); a.code(t) != dfs.Timeout {
			t.Errorf("status %d: %s", a.status, a.body)
		}
		checkHoldsNot(t, d, 1)
	})
}

// An fsync, here or further down, may take longer than a piece of the body may.
func TestSlowDiskIsNotCut(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		var slept atomic.Int64
		_, nodes := three(t, func(c *datanode.Config) {
			c.Limits.BodyTimeout = time.Second // the default is longer than a pipeline waits for a node
			c.Unpacked = true                  // a file for each chunk, and an fsync
			c.DiskHook = func(op disk.Op, path string) error {
				if op == disk.OpSyncFile && c.ID == "dn2" && strings.Contains(path, "000000000000000") {
					time.Sleep(2 * time.Second) // the subject of the test
					slept.Add(1)
				}
				return nil
			}
		})
		if reply := put(t, nodes[0], 1, content(1, 100), "dn2"); len(reply.Nodes) != 2 {
			t.Errorf("%+v", reply)
		}
		if slept.Load() == 0 {
			t.Error("the disk was not slow: this test shows nothing")
		}
	})
}

func TestSameChunkAgain(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, nodes := three(t, nil)
		data := content(1, 100_000)
		for range 2 {
			if reply := put(t, nodes[0], 1, data, "dn2,dn3"); len(reply.Nodes) != 3 {
				t.Errorf("%+v", reply)
			}
		}
		if a := do(t, putRequest(t, nodes[0], 1, data[:500], "")); a.code(t) != dfs.Conflict {
			t.Errorf("status %d", a.status)
		}
		checkHolds(t, nodes[0], 1, data)
	})
}

// Clients that retry meet their own earlier attempts, also in each other's
// pipelines.
func TestSameChunkAtTheSameTime(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, nodes := three(t, nil)
		data := content(1, 1_000_000)
		pipelines := []string{"dn2,dn3", "dn3,dn1", "dn1,dn2"}
		replies := make([]protocol.ChunkReply, 9)
		var wg sync.WaitGroup
		for i := range replies {
			wg.Go(func() { replies[i] = put(t, nodes[i%3], 1, data, pipelines[i%3]) })
		}
		wg.Wait()
		for _, reply := range replies {
			if len(reply.Nodes) != 3 {
				t.Errorf("%+v", reply)
			}
		}
		for _, d := range nodes {
			checkHolds(t, d, 1, data)
		}
	})
}

func TestTooManyUploads(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := newNameNode(t)
		c := config(t, n, "dn1")
		c.Limits.Writes = 1
		c.Unpacked = true
		working, goOn := make(chan struct{}), make(chan struct{})
		var once sync.Once
		c.DiskHook = func(op disk.Op, path string) error {
			if op == disk.OpSyncFile && strings.Contains(path, "0000000000000001-") {
				once.Do(func() { close(working); <-goOn })
			}
			return nil
		}
		d := start(t, c)
		ready(t, n, d)
		data := content(1, 1000)
		first := make(chan int, 1)
		go func() { // its end is waited for below
			a, err := try(t, putRequest(t, d, 1, data, ""))
			if err != nil {
				t.Error(err)
			}
			first <- a.status
		}()
		<-working
		a := do(t, putRequest(t, d, 2, data, ""))
		if a.code(t) != dfs.OverLimit || a.header.Get("Retry-After") == "" {
			t.Errorf("with the only slot taken: %d %s", a.status, a.body)
		}
		close(goOn)
		if status := <-first; status != http.StatusCreated {
			t.Errorf("status %d", status)
		}
		virtual.Eventually(t, "the slot to be free again", func() bool {
			return do(t, putRequest(t, d, 2, data, "")).status == http.StatusCreated
		})
	})
}

// Uploads that announce a body and do not send it, or not all of it, hold up nobody.
func TestSilentUploads(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := newNameNode(t)
		c := config(t, n, "dn1")
		c.Limits.Writes = 2
		c.Limits.ForwardTimeout = time.Minute // twice what is waited for a slot
		c.Limits.BodyTimeout = time.Hour      // no slot becomes free by itself
		d := start(t, c)
		ready(t, n, d)
		some := strings.Repeat("x", 128<<10) // a piece: what follows it never comes
		for i, body := range []string{"", "x", some} {
			for k := range 8 {
				conn := dial(t, d)
				if _, err := fmt.Fprintf(conn, "PUT /chunks/00000000000000%d%d HTTP/1.1\r\nHost: x\r\nX-DFS-CRC32C: 12345678\r\nContent-Length: 1000000\r\n\r\n%s", i+1, k, body); err != nil {
					t.Fatal(err)
				}
			}
		}
		for id := range dfs.ChunkID(4) {
			for _, size := range []int{1000, 1_000_000} {
				if reply := put(t, d, 0x1000*(id+1)+dfs.ChunkID(size), content(1, size), ""); len(reply.Nodes) != 1 {
					t.Errorf("%+v", reply)
				}
			}
		}
	})
}

// More uploads than a node takes at a time wait for their turn, on every node
// of their pipelines, although the pipelines cross.
func TestUploadsWaitForTheirTurn(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const uploads = 48
		_, nodes := three(t, func(c *datanode.Config) { c.Limits.Writes = 2 })
		pipelines := []string{"dn2,dn3", "dn3,dn1", "dn1,dn2"}
		var wg sync.WaitGroup
		for i := range uploads {
			wg.Go(func() {
				reply := put(t, nodes[i%3], dfs.ChunkID(i+1), content(byte(i), 300_000), pipelines[i%3])
				if len(reply.Nodes) != 3 || len(reply.Failed) > 0 {
					t.Errorf("upload %d: %+v", i, reply)
				}
			})
		}
		wg.Wait()
	})
}

func TestFailingDisk(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		var failing atomic.Bool
		n := newNameNode(t)
		c := config(t, n, "dn1")
		c.DiskHook = func(op disk.Op, _ string) error {
			if op == disk.OpSyncFile && failing.Load() {
				return syscall.EIO
			}
			return nil
		}
		d := start(t, c)
		ready(t, n, d)
		data := content(1, 1000)
		put(t, d, 1, data, "")
		failing.Store(true)
		for range 2 {
			if a := do(t, putRequest(t, d, 2, data, "")); a.code(t) != dfs.Internal {
				t.Errorf("%d %s", a.status, a.body)
			}
			failing.Store(false) // a disk that has failed once is not trusted again
		}
		n.heard(t, "dn1", "word of the failed disk", func(h heartbeat) bool { return h.Unwritable && h.ChunkCount == 1 })
		if a := get(t, d.URL()+"/health", nil); a.status != http.StatusServiceUnavailable || !strings.Contains(string(a.body), "disk") {
			t.Errorf("%d %s", a.status, a.body)
		}
		checkHolds(t, d, 1, data)
	})
}

// A hedged PUT shares the fate of the write that is on the disk, and writes nothing itself.
func TestHedgedPutJoinsTheWrite(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := newNameNode(t)
		c := config(t, n, "dn1")
		var created atomic.Int32
		syncing, goOn := make(chan struct{}), make(chan struct{})
		c.DiskHook = func(op disk.Op, path string) error {
			switch {
			case !strings.HasPrefix(filepath.Base(path), dfs.ChunkID(1).String()):
			case op == disk.OpCreate:
				created.Add(1)
			case op == disk.OpSyncFile && created.Load() == 1:
				close(syncing)
				<-goOn
			}
			return nil
		}
		d := start(t, c)
		ready(t, n, d)
		data := content(1, 200_000)
		hedged := func(id dfs.ChunkID, data []byte) int {
			r := putRequest(t, d, id, data, "")
			r.Header.Set(protocol.HeaderHedged, "1")
			return do(t, r).status
		}
		var puts sync.WaitGroup
		puts.Go(func() { put(t, d, 1, data, "") })
		<-syncing
		var durable atomic.Bool
		puts.Go(func() {
			if status := hedged(1, data); status != http.StatusCreated || !durable.Load() {
				t.Errorf("status %d; after the fsync: %t", status, durable.Load())
			}
		})
		if status := hedged(2, data); status != http.StatusCreated {
			t.Errorf("a chunk that no pipeline has brought: status %d", status)
		}
		durable.Store(true)
		close(goOn)
		puts.Wait()
		if created.Load() != 1 {
			t.Errorf("the chunk was written %d times", created.Load())
		}
		if status := hedged(1, content(2, len(data))); status != protocol.StatusOf(dfs.Conflict) {
			t.Errorf("other content: status %d", status)
		}
		checkHolds(t, d, 1, data)
		checkHolds(t, d, 2, data)
	})
}
