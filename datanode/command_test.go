package datanode_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// source is a DataNode that serves what the test wants, and remembers for what
// it was asked.
type source struct {
	*httptest.Server
	mu    sync.Mutex
	asked []dfs.ChunkID
}

func newSource(t *testing.T, serve http.HandlerFunc) *source {
	t.Helper()
	s := &source{}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /chunks/{id}", func(w http.ResponseWriter, r *http.Request) {
		id, err := dfs.ParseChunkID(r.PathValue("id"))
		if err != nil || r.Header.Get(protocol.HeaderNodeID) != "dn9" || r.Header.Get(protocol.HeaderClusterID) != string(clusterA) {
			t.Errorf("asked for %s with %v", r.URL, r.Header)
		}
		s.mu.Lock()
		s.asked = append(s.asked, id)
		s.mu.Unlock()
		serve(w, r)
	})
	s.Server = port.Serve(t, mux)
	return s
}

func (s *source) target() protocol.Target { return protocol.Target{ID: "dn9", URL: s.URL} }

func (s *source) queries() []dfs.ChunkID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.asked)
}

// sends answers with data under the headers of claimed.
func sends(claimed, data []byte) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(protocol.HeaderChecksum, dfs.ChecksumOf(claimed).String())
		w.Header().Set("Content-Length", strconv.Itoa(len(claimed)))
		_, _ = w.Write(data) // the test sees what has come of it
	}
}

func copyCommand(id dfs.ChunkID, data []byte, sources ...protocol.Target) protocol.Command {
	return protocol.Command{Kind: protocol.CommandCopy, Chunk: id, Size: int64(len(data)), CRC32C: dfs.ChecksumOf(data), Sources: sources}
}

func target(d *datanode.DataNode) protocol.Target { return protocol.Target{ID: d.ID(), URL: d.URL()} }

func metric(t *testing.T, d *datanode.DataNode, line string) bool {
	t.Helper()
	return strings.Contains(string(get(t, d.URL()+"/metrics", nil).body), line+"\n")
}

func TestCopyOrder(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, nodes := three(t, nil)
		done := 0
		for id, size := range map[dfs.ChunkID]int{1: 1, 2: 65536, 3: 300_000, 4: dfs.DefaultChunkSize} {
			data := content(byte(id), size)
			put(t, nodes[0], id, data, "")
			command := copyCommand(id, data, target(nodes[0]))
			n.command(t, "dn2", command, command)
			n.reported(t, "dn2", id, true)
			checkHolds(t, nodes[1], id, data)
			done++
			came(t, nodes[1], "copy", "done", done) // as long as it is not, the next one is the same
			n.command(t, "dn2", command)            // held already
			done++
		}
		came(t, nodes[1], "copy", "done", done)
		if !metric(t, nodes[1], fmt.Sprintf("dfs_datanode_copied_bytes_total %v", float64(1+65536+300_000+dfs.DefaultChunkSize))) {
			t.Error("copied more than once, or not counted")
		}
		checkHoldsNot(t, nodes[2], 1)
	})
}

// A copy that was made or a damage that was found is told long before the next
// heartbeat is due.
func TestNewsAreReportedAtOnce(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, d, c := one(t)
		data := content(1, 100_000)
		put(t, d, 2, data, "")
		n.reported(t, "dn1", 2, true)
		origin := newSource(t, sends(data, data))
		checkPrompt := n.commandAndSlowDown(t, "dn1", copyCommand(1, data, origin.target()))
		n.reported(t, "dn1", 1, true)
		checkHolds(t, d, 1, data)

		inproc.Flip(t, chunkFile(c, 2), 100_000+8+8) // the footer: a reader notices
		if a := get(t, chunkURL(d, 2), nil); a.code(t) != dfs.Corrupt {
			t.Errorf("status %d", a.status)
		}
		n.reported(t, "dn1", 2, false)
		checkPrompt()
	})
}

func TestCopyTriesTheNextSource(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, d, c := one(t)
		data := content(7, 200_000)
		other := content(8, 200_000)
		release := make(chan struct{})
		hang := func(w http.ResponseWriter, r *http.Request) {
			select {
			case <-release:
			case <-r.Context().Done():
			}
		}
		stopped := nobodyListens(t)
		bad := map[string]protocol.Target{
			"not listening":     {ID: "dn9", URL: stopped},
			"no URL":            {ID: "dn9", URL: "file:///etc/passwd"},
			"with a path":       {ID: "dn9", URL: stopped + "/x"},
			"itself":            {ID: "dn1", URL: d.URL()},
			"a lie in the data": newSource(t, sends(data, other)).target(),
			"another chunk":     newSource(t, sends(other, other)).target(),
			"shorter":           newSource(t, sends(data[:100], data[:100])).target(),
			"longer":            newSource(t, sends(append(data, 1), append(data, 1))).target(),
			"broken off":        newSource(t, sends(data, data[:100_000])).target(),
			"not found": newSource(t, func(w http.ResponseWriter, _ *http.Request) {
				protocol.WriteError(w, dfs.Errorf(dfs.NotFound, "it is not here"))
			}).target(),
			"a redirect": newSource(t, func(w http.ResponseWriter, r *http.Request) {
				http.Redirect(w, r, "http://192.0.2.1/", http.StatusTemporaryRedirect)
			}).target(),
			"no length": newSource(t, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set(protocol.HeaderChecksum, dfs.ChecksumOf(data).String())
				_ = http.NewResponseController(w).Flush()
				_, _ = w.Write(data)
			}).target(),
			"silent": newSource(t, hang).target(),
			"silent in the middle": newSource(t, func(w http.ResponseWriter, r *http.Request) {
				sends(data, data[:150_000])(w, r)
				_ = http.NewResponseController(w).Flush()
				hang(w, r)
			}).target(),
		}
		defer close(release)
		good := newSource(t, sends(data, data))
		id := dfs.ChunkID(0)
		for name, first := range bad {
			t.Log(name)
			id++
			before := resultsOf(t, d, "copy", "failed")
			n.command(t, "dn1", copyCommand(id, data, first))
			virtual.Eventually(t, "the failure", func() bool { return resultsOf(t, d, "copy", "failed") > before })
			checkHoldsNot(t, d, id)
			if tempFiles(t, c.DataDirs[0]) != 0 {
				t.Error("something is left of the copy")
			}
			n.command(t, "dn1", copyCommand(id, data, first, good.target())) // nothing stands in the way of another try
			n.reported(t, "dn1", id, true)
			checkHolds(t, d, id, data)
		}
	})
}

func TestCopyIsRefusedWhereItWouldHarm(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, d, _ := one(t)
		data, other := content(1, 1000), content(2, 1000)
		put(t, d, 1, data, "")
		origin := newSource(t, sends(other, other))
		good := copyCommand(2, other, origin.target())
		with := func(change func(*protocol.Command)) protocol.Command {
			o := good
			change(&o)
			return o
		}
		n.command(t, "dn1",
			copyCommand(1, other, origin.target()), // other content than what is held
			with(func(o *protocol.Command) { o.Kind = "shred" }),
			with(func(o *protocol.Command) { o.Kind = "" }),
			with(func(o *protocol.Command) { o.Size = 0 }),
			with(func(o *protocol.Command) { o.Size = -1 }),
			with(func(o *protocol.Command) { o.Size = dfs.MaxChunkSize + 1 }),
			with(func(o *protocol.Command) { o.Sources = nil }),
			with(func(o *protocol.Command) { o.Sources = make([]protocol.Target, dfs.MaxReplication+1) }),
		)
		virtual.Eventually(t, "the verdicts", func() bool {
			return metric(t, d, `dfs_datanode_orders_total{kind="copy",result="failed"} 1`) &&
				metric(t, d, `dfs_datanode_orders_total{kind="copy",result="refused"} 5`) &&
				metric(t, d, `dfs_datanode_orders_total{kind="unknown",result="refused"} 2`)
		})
		checkHolds(t, d, 1, data)
		checkHoldsNot(t, d, 2)
		if asked := origin.queries(); len(asked) > 0 {
			t.Errorf("the source was asked for %v", asked)
		}
	})
}

// A chunk that was found damaged is kept apart, and a good copy takes its place.
func TestVerifyOrder(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, d, c := one(t)
		data := content(1, 300_000)
		putChunks(t, d, 2, data)
		n.reported(t, "dn1", 2, true)
		inproc.Flip(t, chunkFile(c, 1), 200_000)
		verify := func(id dfs.ChunkID) protocol.Command {
			return protocol.Command{Kind: protocol.CommandVerify, Chunk: id}
		}
		n.command(t, "dn1", verify(1), verify(2), verify(99))
		n.reported(t, "dn1", 1, false)
		virtual.Eventually(t, "all verdicts", func() bool {
			return metric(t, d, `dfs_datanode_orders_total{kind="verify",result="done"} 2`) &&
				metric(t, d, `dfs_datanode_orders_total{kind="verify",result="failed"} 1`) // there is no chunk 99
		})
		checkHoldsNot(t, d, 1)
		checkHolds(t, d, 2, data)
		n.checkCorrupt(t, "dn1", 1)
		n.command(t, "dn1", copyCommand(1, data, newSource(t, sends(data, data)).target()))
		n.reported(t, "dn1", 1, true)
		checkHolds(t, d, 1, data)
		checkQuarantine(t, c, 1)
	})
}

// An old leader that comes back gives no commands, not even to a node that has
// been restarted meanwhile.
func TestOrdersOfAnEarlierTerm(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := newNameNode(t)
		n.set(func(n *nameNode) { n.term = 5 })
		c := config(t, n, "dn1")
		retainedNode := start(t, config(t, n, "dn2"))
		d := start(t, c)
		ready(t, n, d, retainedNode)
		data := content(1, 1000)
		for id := range dfs.ChunkID(4) {
			put(t, d, id+1, data, "dn2")
		}
		origin := newSource(t, sends(data, data))
		next := dfs.ChunkID(4)
		replay := func(when string, deleted dfs.ChunkID) {
			t.Helper()
			next += 2
			n.set(func(n *nameNode) { n.term = 4 })
			n.command(t, "dn1", copyCommand(next-1, data, origin.target()), deleteCommand(1), trimCommand(2, data, 1, target(retainedNode)))
			n.set(func(n *nameNode) { n.term = 5 })
			n.command(t, "dn1", copyCommand(next, data, origin.target()), deleteCommand(deleted)) // would be carried out later
			n.reported(t, "dn1", next, true)
			n.reported(t, "dn1", deleted, false)
			checkHolds(t, d, 1, data)
			checkHolds(t, d, 2, data)
			checkHoldsNot(t, d, next-1)
			if asked := origin.queries(); slices.Contains(asked, next-1) || !slices.Contains(asked, next) {
				t.Errorf("%s: the source was asked for %v", when, asked)
			}
		}
		replay("in the same run", 3)
		stop(t, d)
		n.set(func(n *nameNode) { n.term = 4 }) // the old leader is the first to answer
		d = start(t, c)
		n.heard(t, "dn1", "the restarted node", func(h heartbeat) bool { return h.Incarnation == 2 })
		n.command(t, "dn1") // so it has read a response of the old leader
		replay("after a restart", 4)
		if metric(t, retainedNode, `dfs_datanode_confirmations_total{result="confirmed"} 1`) {
			t.Error("the keeper was asked")
		}
	})
}

// Close does not wait for a copy that hangs.
func TestCloseDuringCopy(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, d, c := one(t, func(c *datanode.Config) { c.Limits.Copies = 1 })
		data := content(1, dfs.DefaultChunkSize) // a batch each
		hangs := newSource(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		n.command(t, "dn1", copyCommand(1, data, hangs.target()), copyCommand(2, data, hangs.target()), copyCommand(3, data, hangs.target()))
		virtual.Eventually(t, "the copy to begin", func() bool { return len(hangs.queries()) > 0 })
		stop(t, d)
		if asked := hangs.queries(); !slices.Equal(asked, []dfs.ChunkID{1}) || tempFiles(t, c.DataDirs[0]) != 0 {
			t.Errorf("asked for %v, %d temporary files", asked, tempFiles(t, c.DataDirs[0]))
		}
	})
}

func TestCopiesAtATime(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, d, _ := one(t)
		data := content(1, dfs.DefaultChunkSize) // a batch each
		var mu sync.Mutex
		running, most := 0, 0
		first := make(chan struct{}, 2)
		release := make(chan struct{})
		origin := newSource(t, func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			running++
			most = max(most, running)
			mu.Unlock()
			select {
			case first <- struct{}{}:
				<-release
			default:
			}
			mu.Lock()
			running--
			mu.Unlock()
			sends(data, data)(w, r)
		})
		var commands []protocol.Command
		for id := range dfs.ChunkID(8) {
			commands = append(commands, copyCommand(id+1, data, origin.target()))
		}
		n.command(t, "dn1", commands...)
		virtual.Eventually(t, "two copies at a time", func() bool { return len(origin.queries()) == 2 })
		n.command(t, "dn1", commands...) // all are in work or waiting
		close(release)
		came(t, d, "copy", "done", 8)
		mu.Lock()
		defer mu.Unlock()
		if asked := origin.queries(); most != 2 || len(asked) != 8 {
			t.Errorf("%d at a time, asked for %v", most, asked)
		}
	})
}
