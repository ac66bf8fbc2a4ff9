package maintenance

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestPromisesAndMarks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKeeps()
		mark := func(when string, id dfs.ChunkID, want dfs.Code) {
			t.Helper()
			if err := k.mark(id); dfs.CodeOf(err) != want {
				t.Errorf("%s: %v", when, err)
			}
		}
		promise := func(when string, id dfs.ChunkID, want bool) func(bool) {
			t.Helper()
			settle, ok := k.promise(id)
			if ok != want {
				t.Errorf("%s: promised %t", when, ok)
			}
			return settle
		}
		mark("first", 1, "")
		mark("twice", 1, dfs.Conflict)
		promise("going", 1, false)
		promise("another", 2, true)(false)
		k.unmark(1)
		mark("again", 1, "")
		k.unmark(1)

		settle := promise("not going", 1, true)
		mark("being read", 1, dfs.Conflict)
		time.Sleep(10 * promiseLifetime) // however long it takes
		mark("still being read", 1, dfs.Conflict)
		second := promise("for another asker", 1, true)
		settle(true)
		second(false) // takes nothing back from the first
		time.Sleep(promiseLifetime - time.Nanosecond)
		mark("promised", 1, dfs.Conflict)
		time.Sleep(time.Nanosecond)
		mark("no longer", 1, "")
		k.unmark(1)

		promise("bad", 3, true)(false)
		mark("found bad", 3, "")
		if trimBound >= promiseLifetime/2 {
			t.Error("a promise holds hardly longer than the asker may act")
		}
	})
}

func TestPromisesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKeeps()
		for id := dfs.ChunkID(1); id <= maxPromises; id++ {
			settle, ok := k.promise(id)
			if !ok {
				t.Fatalf("no room for promise %d", id)
			}
			settle(true)
		}
		if _, ok := k.promise(maxPromises + 1); ok {
			t.Error("there is no bound")
		}
		if settle, ok := k.promise(1); !ok {
			t.Error("a promise is not made again")
		} else {
			settle(true)
		}
		time.Sleep(promiseLifetime)
		if _, ok := k.promise(maxPromises + 1); !ok || len(k.promised) != 1 {
			t.Errorf("what is over stays: %d promises", len(k.promised))
		}
	})
}

// asks is the network to retained replicas that answer as the test wants.
type asks func(*http.Request) (*http.Response, error)

func (a asks) RoundTrip(r *http.Request) (*http.Response, error) { return a(r) }

// confirms is the response of a retained replica that has the chunks of store.
func confirms(ids ...dfs.ChunkID) *http.Response {
	var body bytes.Buffer
	body.WriteString(`{"chunks":[`)
	for i, id := range ids {
		if i > 0 {
			body.WriteByte(',')
		}
		body.WriteString(`{"id":"` + id.String() + `","size":4,"crc32c":"` + dfs.ChecksumOf([]byte("data")).String() + `"}`)
	}
	body.WriteString(`]}`)
	return &http.Response{
		StatusCode: http.StatusOK, Body: io.NopCloser(&body),
		Header: http.Header{http.CanonicalHeaderKey(protocol.HeaderNodeID): {"dn2"}},
	}
}

func testCommands(st *chunkstore.Store, network asks) *commands {
	config := Config{Self: "dn1", Copies: 1, Timeout: time.Minute, Allowed: func(int64) time.Duration { return time.Minute }}
	return New(config, st, peersOver(network), hclog.NewNullLogger()).commands
}

func trimOf(id dfs.ChunkID) protocol.Command {
	return protocol.Command{
		Kind: protocol.CommandTrim, Chunk: id, Size: 4, CRC32C: dfs.ChecksumOf([]byte("data")),
		Keep: 1, Retained: []protocol.Target{{ID: "dn2", URL: "http://dn2:9000"}},
	}
}

// A command that waited too long is void, and so is what is left of a long one.
func TestOrdersExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := openAt(t, t.TempDir(), nil)
		store(t, st, 1, 2, 3, 4)
		o := testCommands(st, func(*http.Request) (*http.Response, error) { return confirms(3), nil })
		received := time.Now()
		given := func(p protocol.Command) command { return command{Command: p, received: received} }
		time.Sleep(protocol.CommandLifetime - time.Nanosecond)
		o.carryOut(t.Context(), given(protocol.Command{Kind: protocol.CommandDelete, Chunks: chunks(1)}))
		time.Sleep(time.Nanosecond)
		o.carryOut(t.Context(), given(protocol.Command{Kind: protocol.CommandDelete, Chunks: chunks(2)}))
		o.carryOut(t.Context(), given(trimOf(3)))
		o.carryOut(t.Context(), given(protocol.Command{Kind: protocol.CommandVerify, Chunk: 4})) // takes nothing away
		for _, line := range []string{
			`dfs_datanode_orders_total{kind="delete",result="done"} 1`, `dfs_datanode_orders_total{kind="delete",result="expired"} 1`,
			`dfs_datanode_orders_total{kind="trim",result="expired"} 1`, `dfs_datanode_orders_total{kind="verify",result="done"} 1`,
		} {
			checkMetric(t, o.metrics, line)
		}
		if _, held := st.Stat(1); held || st.Totals().Count != 3 {
			t.Errorf("%d chunks are left", st.Totals().Count)
		}
	})
}

func TestLongDeleteExpiresInTheMiddle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := openAt(t, t.TempDir(), nil)
		store(t, st, 1, 2, 3, 4)
		o := testCommands(st, nil)
		fence := voidAfter(3, &voidError{commandExpired, "over"}) // once before what is removed together, which is nothing here
		err := o.delete(t.Context(), chunks(1, 2, 3, 4), fence)
		var void *voidError
		if !errors.As(err, &void) || st.Totals().Count != 2 {
			t.Errorf("%v, %d chunks are left", err, st.Totals().Count)
		}
		checkMetric(t, o.metrics, "dfs_datanode_deleted_chunks_total 2")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := o.delete(ctx, chunks(3, 4), func() error { return nil }); err == nil || st.Totals().Count != 2 {
			t.Errorf("the node is being closed: %v, %d chunks are left", err, st.Totals().Count)
		}
	})
}

// What retained replicas say counts for a while only, and the command must hold still when
// they have spoken.
func TestAnswersOfKeepersGetOld(t *testing.T) {
	for name, c := range map[string]struct {
		age      time.Duration // of the command, when its turn comes
		response time.Duration // the retained replica takes
		fence    time.Duration // until the term has been looked up
		metric   string
		removed  bool
	}{
		"in time":           {0, trimBound - 1, 0, `result="done"`, true},
		"too late":          {0, trimBound, 0, `result="failed"`, false},
		"never":             {0, time.Hour, 0, `result="failed"`, false},
		"stopped after it":  {0, 0, trimBound, `result="failed"`, false},
		"expired meanwhile": {protocol.CommandLifetime - time.Second, time.Second, 0, `result="expired"`, false},
		"just in time":      {protocol.CommandLifetime - time.Second, time.Second - 1, 0, `result="done"`, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st := openAt(t, t.TempDir(), nil)
				store(t, st, 1)
				o := testCommands(st, func(r *http.Request) (*http.Response, error) {
					select {
					case <-time.After(c.response):
						return confirms(1), nil
					case <-r.Context().Done():
						return nil, r.Context().Err()
					}
				})
				given := command{Command: trimOf(1), received: time.Now()}
				time.Sleep(c.age)
				if c.fence > 0 {
					err := o.trimmer.trim(t.Context(), &trim{Command: given.Command, fence: func() error {
						time.Sleep(c.fence)
						return nil
					}})[0]
					if dfs.CodeOf(err) != dfs.Timeout {
						t.Error(err)
					}
				} else {
					o.carryOut(t.Context(), given)
					checkMetric(t, o.metrics, `dfs_datanode_orders_total{kind="trim",`+c.metric+`} 1`)
				}
				if _, held := st.Stat(1); held == c.removed {
					t.Errorf("held: %t", held)
				}
				if len(o.trimmer.keeps.going) > 0 {
					t.Error("the mark is left")
				}
			})
		})
	}
}

// The replica counts as going until it is gone: in between nobody hears that it
// will stay.
func TestMarkOutlivesTheReplica(t *testing.T) {
	k := newKeeps()
	var mu sync.Mutex
	looked := false
	st := openAt(t, t.TempDir(), func(op disk.Op, path string) error {
		if op == disk.OpRemove || op == disk.OpRename {
			mu.Lock()
			defer mu.Unlock()
			if err := k.mark(7); dfs.CodeOf(err) == dfs.Conflict {
				looked = true
			} else {
				k.unmark(7)
			}
		}
		return nil
	})
	store(t, st, 7)
	o := testCommands(st, func(*http.Request) (*http.Response, error) { return confirms(7), nil })
	o.trimmer.keeps = k
	if err := o.trimmer.trim(t.Context(), &trim{Command: trimOf(7), fence: func() error { return nil }})[0]; err != nil || !looked {
		t.Errorf("%v; going while it was removed: %t", err, looked)
	}
	if _, held := st.Stat(7); held || len(k.going) > 0 {
		t.Error("it is held, or still going")
	}
}

func TestHostileOrders(t *testing.T) {
	for name, o := range map[string]protocol.Command{
		"delete without an ID": {Kind: protocol.CommandDelete, Chunks: chunks(1, 0)},
		"delete nothing":       {Kind: protocol.CommandDelete},
		"verify nothing":       {Kind: protocol.CommandVerify},
		"unknown":              {Kind: "shred", Chunk: 1},
	} {
		if err := checkCommand(o, "dn1"); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := checkCommand(trimOf(1), "dn1"); err != nil {
		t.Error(err)
	}
	if err := checkCommand(trimOf(1), "dn2"); dfs.CodeOf(err) != dfs.Invalid {
		t.Errorf("its own keeper: %v", err)
	}
}

// Deletes are never the same; trims of a chunk are. Each kind has its own room.
func TestLanesAreBounded(t *testing.T) {
	o := testCommands(openAt(t, t.TempDir(), nil), nil)
	for range deleteQueue + 5 {
		o.take(chunkstore.Era{Term: 3}, []protocol.Command{{Kind: protocol.CommandDelete, Chunks: chunks(1)}, trimOf(1)})
	}
	o.take(chunkstore.Era{Term: 3}, verifyCommands(1))
	if d, tr, c := len(o.deletes.queue), len(o.trims.queue), len(o.copies.queue); d != deleteQueue || tr != 1 || c != 1 {
		t.Errorf("%d deletes, %d trims, %d others wait", d, tr, c)
	}
	checkMetric(t, o.metrics, `dfs_datanode_orders_total{kind="delete",result="dropped"} 5`)
}

func TestSuspicionsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := openAt(t, t.TempDir(), nil)
		var ids []dfs.ChunkID
		for id := dfs.ChunkID(1); id <= suspicionQueue+10; id++ {
			ids = append(ids, id)
		}
		store(t, st, ids...)
		s := newSuspicions(st, newMetrics(), hclog.NewNullLogger())
		for _, id := range ids {
			s.raise(id)
			s.raise(id) // waits already
		}
		checkMetric(t, s.metrics, `dfs_datanode_suspicions_total{result="dropped"} 20`)
		run := func() {
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan struct{})
			go func() { defer close(ended); s.run(ctx) }()
			synctest.Wait()
			cancel()
			<-ended
		}
		run()
		checkMetric(t, s.metrics, `dfs_datanode_suspicions_total{result="unfounded"} 64`)
		s.raise(suspicionQueue + 1) // never verified, but enough were
		checkMetric(t, s.metrics, `dfs_datanode_suspicions_total{result="dropped"} 21`)
		time.Sleep(suspicionRest)
		s.raise(suspicionQueue + 1)
		s.raise(1)
		run()
		checkMetric(t, s.metrics, `dfs_datanode_suspicions_total{result="unfounded"} 66`)
		if len(s.verified) != 2 || s.lane.waiting() != 0 {
			t.Errorf("%d are remembered, %d wait", len(s.verified), s.lane.waiting())
		}
	})
}
