package datanode_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const (
	clusterA = dfs.ClusterID("0123456789abcdef0123456789abcdef")
	clusterB = dfs.ClusterID("fedcba9876543210fedcba9876543210")
	delivery = 10 * time.Millisecond // of virtual time, in which a node gets a response and acts on it
)

// nameNode is as much of a NameNode as a DataNode sees. Unlike a real one, it gives any command
// that a test wants, also in an old term.
type nameNode struct {
	*httptest.Server
	mu          sync.Mutex
	cluster     dfs.ClusterID
	nodes       map[dfs.NodeID]string             // addresses as heartbeats announced them
	last        map[dfs.NodeID]heartbeat          // newest heartbeat of each node
	beats       map[dfs.NodeID]int                // how many it has sent; their Seq stays 0 until one is accepted
	override    map[dfs.NodeID]string             // addresses that the test wants told instead
	refuse      map[dfs.NodeID]error              // what heartbeats are answered with
	want        map[dfs.NodeID]bool               // whose inventory is asked for, once
	held        map[dfs.NodeID]map[uint64]bool    // what inventories and changes told
	pages       map[dfs.NodeID][]inventoryResult  // inventories as they came in
	commands    map[dfs.NodeID][]protocol.Command // for the next response
	corrupt     map[dfs.NodeID][]dfs.ChunkID      // what was reported so, ever
	inventories map[dfs.NodeID]int                // how many have come to their last page
	term        uint64
	interval    int64 // ms, that nodes are told; 0 leaves them their default
}

type (
	heartbeat       = protocol.HeartbeatRequest
	inventoryResult struct{ chunks, after uint64 }
)

func succeeds(t testing.TB, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

func newNameNode(t testing.TB) *nameNode {
	n := &nameNode{
		cluster: clusterA, nodes: map[dfs.NodeID]string{}, last: map[dfs.NodeID]heartbeat{}, beats: map[dfs.NodeID]int{},
		override: map[dfs.NodeID]string{}, refuse: map[dfs.NodeID]error{}, want: map[dfs.NodeID]bool{},
		held: map[dfs.NodeID]map[uint64]bool{}, pages: map[dfs.NodeID][]inventoryResult{},
		commands: map[dfs.NodeID][]protocol.Command{}, corrupt: map[dfs.NodeID][]dfs.ChunkID{},
		inventories: map[dfs.NodeID]int{}, term: 1,
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /heartbeat", n.heartbeat)
	mux.HandleFunc("GET /nodes", n.list)
	n.Server = port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// By these a caller knows a NameNode.
		w.Header().Set(protocol.HeaderNodeID, "nn1")
		w.Header().Set(protocol.HeaderAppliedIndex, "1")
		mux.ServeHTTP(w, r)
	}))
	return n
}

func (n *nameNode) heartbeat(w http.ResponseWriter, r *http.Request) {
	var h heartbeat
	if err := protocol.DecodeJSON(r.Body, protocol.Heartbeat.MaxBody, true, &h); err != nil {
		protocol.WriteError(w, err)
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.refuse[h.ID]; err != nil {
		protocol.WriteError(w, err)
		return
	}
	n.nodes[h.ID], n.last[h.ID] = h.URL, h
	n.beats[h.ID]++
	n.take(h)
	reply := protocol.HeartbeatReply{
		ClusterID: n.cluster, Term: n.term, Interval: n.interval, WantInventory: n.want[h.ID], Nodes: n.targets(), Commands: n.commands[h.ID],
	}
	delete(n.want, h.ID)
	delete(n.commands, h.ID)
	w.Header().Set(protocol.HeaderClusterID, string(n.cluster))
	protocol.WriteJSON(w, http.StatusOK, reply)
}

func (n *nameNode) take(h heartbeat) {
	held := n.held[h.ID]
	if held == nil {
		held = map[uint64]bool{}
		n.held[h.ID] = held
	}
	for _, id := range h.Added {
		held[uint64(id)] = true
	}
	n.corrupt[h.ID] = append(n.corrupt[h.ID], h.Corrupt...)
	for _, id := range append(h.Removed, h.Corrupt...) {
		delete(held, uint64(id))
	}
	if p := h.Inventory; p != nil {
		n.pages[h.ID] = append(n.pages[h.ID], inventoryResult{uint64(len(p.Chunks)), p.After})
		if p.Last {
			n.inventories[h.ID]++
		}
		for id := range held {
			if id > p.After && id <= p.Through {
				delete(held, id)
			}
		}
		for _, id := range p.Chunks {
			held[uint64(id)] = true
		}
	}
}

func (n *nameNode) targets() (list []protocol.Target) {
	for id, url := range n.nodes {
		if n.override[id] != "" {
			url = n.override[id]
		}
		list = append(list, protocol.Target{ID: id, URL: url})
	}
	return list
}

func (n *nameNode) list(w http.ResponseWriter, _ *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var reply protocol.NodesReply
	for _, target := range n.targets() {
		reply.Nodes = append(reply.Nodes, protocol.NodeInfo{ID: target.ID, URL: target.URL})
	}
	protocol.WriteJSON(w, http.StatusOK, reply)
}

// set changes something under the lock.
func (n *nameNode) set(change func(*nameNode)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(n)
}

// heard waits for a heartbeat of a node that is as wanted.
func (n *nameNode) heard(t testing.TB, id dfs.NodeID, what string, wanted func(heartbeat) bool) heartbeat {
	t.Helper()
	var last heartbeat
	virtual.Eventually(t, what, func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		last = n.last[id]
		return last.ID == id && wanted(last)
	})
	return last
}

// command puts orders into the next response to a node, and waits until it has read them.
func (n *nameNode) command(t testing.TB, id dfs.NodeID, commands ...protocol.Command) {
	t.Helper()
	var before int
	n.set(func(n *nameNode) {
		n.commands[id] = commands
		before = n.beats[id]
	})
	n.heard(t, id, "a heartbeat fetches the orders", func(heartbeat) bool { return n.beats[id] > before })
	time.Sleep(delivery)
}

// commandAndSlowDown puts orders into the next response to a node, which also makes its heartbeats
// rare. The check fails if the next regular one may have come by then.
func (n *nameNode) commandAndSlowDown(t *testing.T, id dfs.NodeID, commands ...protocol.Command) (checkPrompt func()) {
	const interval = time.Minute
	began := time.Now()
	n.set(func(n *nameNode) { n.interval, n.commands[id] = interval.Milliseconds(), commands })
	return func() {
		t.Helper()
		if took := time.Since(began); took > interval/2 {
			t.Errorf("the news took %s", took)
		}
	}
}

// reported waits until a node has told that it holds a chunk, or that it does
// not.
func (n *nameNode) reported(t testing.TB, id dfs.NodeID, chunk dfs.ChunkID, held bool) {
	t.Helper()
	virtual.Eventually(t, "the report of a chunk", func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.held[id][uint64(chunk)] == held
	})
}

// checkCorrupt checks which chunks a node has ever reported as damaged.
func (n *nameNode) checkCorrupt(t *testing.T, id dfs.NodeID, want ...dfs.ChunkID) {
	t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if got := slices.Sorted(slices.Values(n.corrupt[id])); !slices.Equal(got, want) {
		t.Errorf("reported as damaged: %v, want %v", got, want)
	}
}

// told says a node's address from now on, and waits until all others know it.
func (n *nameNode) told(t *testing.T, id dfs.NodeID, url string) {
	t.Helper()
	seen := map[dfs.NodeID]uint64{}
	n.set(func(n *nameNode) {
		n.override[id] = url
		if n.nodes[id] == "" {
			n.nodes[id] = url
		}
		for other, h := range n.last {
			seen[other] = h.Seq
		}
	})
	for other, seq := range seen {
		n.heard(t, other, "a heartbeat", func(h heartbeat) bool { return h.Seq > seq || other == id })
	}
	time.Sleep(delivery)
}

// config gives every chunk a file of its own, which tests can harm.
func config(t testing.TB, n *nameNode, id dfs.NodeID) datanode.Config {
	return datanode.Config{
		ID: id, Addr: "127.0.0.1:0", NameNodes: []string{n.URL}, DataDirs: []string{t.TempDir()}, Reserve: 1,
		Network: port.Network(t), Unpacked: true,
	}
}

func start(t testing.TB, c datanode.Config) *datanode.DataNode {
	t.Helper()
	d, err := datanode.New(c)
	succeeds(t, err)
	succeeds(t, d.Open(t.Context()))
	t.Cleanup(func() { stop(t, d) })
	return d
}

func stop(t testing.TB, d *datanode.DataNode) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), virtual.Timeout)
	defer cancel()
	if err := d.Close(ctx); err != nil {
		t.Error(err)
	}
	if err := d.Wait(); err != nil {
		t.Error(err)
	}
}

// ready waits until a node is a part of the cluster and knows the others.
func ready(t testing.TB, n *nameNode, nodes ...*datanode.DataNode) {
	t.Helper()
	for _, d := range nodes {
		virtual.Eventually(t, "a ready node", func() bool {
			return get(t, d.URL()+"/ready", nil).status == http.StatusOK
		})
	}
	if len(nodes) == 1 {
		return
	}
	for _, d := range nodes {
		seq := n.heard(t, d.ID(), "a heartbeat", func(heartbeat) bool { return true }).Seq
		n.heard(t, d.ID(), "another heartbeat", func(h heartbeat) bool { return h.Seq > seq })
	}
	time.Sleep(delivery)
}

// one starts dn1, and waits until it is ready.
func one(t *testing.T, changes ...func(*datanode.Config)) (*nameNode, *datanode.DataNode, datanode.Config) {
	t.Helper()
	n := newNameNode(t)
	c := config(t, n, "dn1")
	for _, change := range changes {
		change(&c)
	}
	d := start(t, c)
	ready(t, n, d)
	return n, d, c
}

// packing has a node pack small chunks into segments.
func packing(c *datanode.Config) { c.Unpacked = false }

// three starts a pipeline's worth of nodes, which pack small chunks as all nodes
// do that are not tested.
func three(t *testing.T, change func(*datanode.Config)) (*nameNode, []*datanode.DataNode) {
	t.Helper()
	n := newNameNode(t)
	var nodes []*datanode.DataNode
	for _, id := range []dfs.NodeID{"dn1", "dn2", "dn3"} {
		c := config(t, n, id)
		c.Unpacked = false
		if change != nil {
			change(&c) // it may keep c
		}
		nodes = append(nodes, start(t, c))
	}
	ready(t, n, nodes...)
	return n, nodes
}

type reply struct {
	status int
	header http.Header
	body   []byte
}

func (a reply) code(t *testing.T) dfs.Code {
	t.Helper()
	if a.status < 400 {
		return ""
	}
	var reply protocol.ErrorReply
	if err := json.Unmarshal(a.body, &reply); err != nil || reply.Error.Message == "" || !strings.Contains(reply.Error.Message, " ") {
		t.Errorf("status %d without a sentence: %q", a.status, a.body)
	}
	return reply.Error.Code
}

func do(t testing.TB, r *http.Request) reply {
	t.Helper()
	a, err := try(t, r)
	succeeds(t, err)
	return a
}

func try(t testing.TB, r *http.Request) (reply, error) {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: network.DialFunc(port.Network(t), new(net.Dialer))}
	response, err := transport.RoundTrip(r)
	if err != nil {
		return reply{}, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return reply{response.StatusCode, response.Header, body}, err
}

func request(t testing.TB, method, url string, header http.Header, body []byte) *http.Request {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, bytes.NewReader(body))
	succeeds(t, err)
	maps.Copy(r.Header, header)
	return r
}

func get(t testing.TB, url string, header http.Header) reply {
	t.Helper()
	return do(t, request(t, http.MethodGet, url, header, nil))
}

func chunkURL(d *datanode.DataNode, id dfs.ChunkID) string { return d.URL() + "/chunks/" + id.String() }

func putRequest(t testing.TB, d *datanode.DataNode, id dfs.ChunkID, data []byte, pipeline string) *http.Request {
	t.Helper()
	r := request(t, http.MethodPut, chunkURL(d, id), nil, data)
	r.Header.Set(protocol.HeaderChecksum, dfs.ChecksumOf(data).String())
	if pipeline != "" {
		r.Header.Set(protocol.HeaderPipeline, pipeline)
	}
	return r
}

func put(t testing.TB, d *datanode.DataNode, id dfs.ChunkID, data []byte, pipeline string) protocol.ChunkReply {
	t.Helper()
	a := do(t, putRequest(t, d, id, data, pipeline))
	var reply protocol.ChunkReply
	if a.status != http.StatusCreated {
		t.Fatalf("PUT answered %d %s", a.status, a.body)
	}
	succeeds(t, json.Unmarshal(a.body, &reply))
	if reply.ID != id || reply.Size != int64(len(data)) || reply.CRC32C != dfs.ChecksumOf(data) {
		t.Fatalf("PUT answered %+v", reply)
	}
	return reply
}

// putChunks stores the chunks from 1 to count, all with the same data.
func putChunks(t *testing.T, d *datanode.DataNode, count dfs.ChunkID, data []byte) {
	t.Helper()
	for id := range count {
		put(t, d, id+1, data, "")
	}
}

func content(seed byte, size int) []byte { return inproc.Content(size, uint64(seed)) }

func checkHolds(t *testing.T, d *datanode.DataNode, id dfs.ChunkID, data []byte) {
	t.Helper()
	a := get(t, chunkURL(d, id), nil)
	if a.status != http.StatusOK || !bytes.Equal(a.body, data) || a.header.Get(protocol.HeaderChecksum) != dfs.ChecksumOf(data).String() {
		t.Errorf("%s: status %d, %d bytes, header %v", d.ID(), a.status, len(a.body), a.header)
	}
}

func checkHoldsNot(t *testing.T, d *datanode.DataNode, id dfs.ChunkID) {
	t.Helper()
	if a := get(t, chunkURL(d, id), nil); a.code(t) != dfs.NotFound {
		t.Errorf("%s: status %d", d.ID(), a.status)
	}
}

func chunkFile(c datanode.Config, id dfs.ChunkID) string {
	return filepath.Join(c.DataDirs[0], "chunks", id.String()[14:], id.String())
}

func checkQuarantine(t *testing.T, c datanode.Config, want int) {
	t.Helper()
	if kept, err := os.ReadDir(filepath.Join(c.DataDirs[0], "quarantine")); err != nil || len(kept) != want {
		t.Errorf("in quarantine: %v, %v", kept, err)
	}
}
