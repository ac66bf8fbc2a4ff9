package maintenance

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// openPacked opens a store that packs small chunks, and counts its fsyncs.
func openPacked(t *testing.T) (*chunkstore.Store, *atomic.Int64) {
	t.Helper()
	syncs := new(atomic.Int64)
	st := openStore(t, chunkstore.Config{Dirs: []string{t.TempDir()}, Hook: func(op disk.Op, _ string) error {
		if op == disk.OpSyncData || op == disk.OpSyncFile || op == disk.OpSyncDir {
			syncs.Add(1)
		}
		return nil
	}})
	return st, syncs
}

// work carries out orders until none is left. It runs in a bubble.
func work(t *testing.T, o *commands) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); o.run(ctx) }()
	virtual.Eventually(t, "the orders are carried out", func() bool { return o.copies.waiting()+o.trims.waiting() == 0 })
	cancel()
	<-ended
}

func response(status int, body []byte) *http.Response {
	header := http.Header{}
	header.Set(protocol.HeaderChecksum, dfs.ChecksumOf(body).String())
	return &http.Response{StatusCode: status, Header: header, ContentLength: int64(len(body)), Body: io.NopCloser(bytes.NewReader(body))}
}

// serveChunks responds as a DataNode whose chunks have this content.
func serveChunks(r *http.Request, content func(dfs.ChunkID) []byte) (*http.Response, error) {
	if text, single := strings.CutPrefix(r.URL.Path, "/chunks/"); single {
		id, err := dfs.ParseChunkID(text)
		return response(http.StatusOK, content(id)), err
	}
	body, err := io.ReadAll(r.Body)
	wanted, invalid := frame.Read.Decode(body)
	results := make([]frame.Result[[]byte], len(wanted))
	for i := range wanted {
		results[i].Response = content(wanted[i].ID)
	}
	return response(http.StatusOK, frame.Read.EncodeResults(results)), errors.Join(err, invalid)
}

func TestSmallChunksAreCopiedTogether(t *testing.T) {
	const count = 4 * dfs.BatchCost
	good := func(id dfs.ChunkID) []byte { return []byte(id.String()) }
	for name, c := range map[string]struct {
		first           asks // the first source; the second is good
		requests, syncs int64
	}{
		"good": {func(r *http.Request) (*http.Response, error) { return serveChunks(r, good) }, count / frame.MaxItems, 8},
		"one chunk is wrong": {func(r *http.Request) (*http.Response, error) {
			return serveChunks(r, func(id dfs.ChunkID) []byte {
				if id == 7 {
					id++
				}
				return good(id)
			})
		}, count/frame.MaxItems + 2, 9},
		"it hangs": {func(r *http.Request) (*http.Response, error) {
			<-r.Context().Done()
			return nil, r.Context().Err()
		}, count/frame.MaxItems + dfs.BatchCost, 8 + dfs.BatchCost},
		"it knows no batches": {func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodPost {
				return response(http.StatusNotFound, []byte(`{"error":{"code":"not_found","message":"no such route"}}`)), nil
			}
			return serveChunks(r, good)
		}, count/frame.MaxItems + count, 8 + count},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st, syncs := openPacked(t)
				var requests atomic.Int64
				o := testCommands(st, func(r *http.Request) (*http.Response, error) {
					if requests.Add(1); r.Header.Get(protocol.HeaderBackground) == "" {
						t.Error("the source would take the request for a client's")
					}
					if r.URL.Host == "dn2:9000" {
						return c.first(r)
					}
					return serveChunks(r, good)
				})
				var list []protocol.Command
				for id := dfs.ChunkID(1); id <= count; id++ {
					list = append(list, protocol.Command{
						Kind: protocol.CommandCopy, Chunk: id, Size: int64(len(good(id))), CRC32C: dfs.ChecksumOf(good(id)),
						Sources: []protocol.Target{{ID: "dn2", URL: "http://dn2:9000"}, {ID: "dn3", URL: "http://dn3:9000"}},
					})
				}
				syncs.Store(0)
				o.take(chunkstore.Era{}, list)
				work(t, o)
				for _, command := range list {
					if held, _ := st.Stat(command.Chunk); held != infoOf(command) {
						t.Fatalf("chunk %s is held as %+v", command.Chunk, held)
					}
				}
				if requests.Load() > c.requests || syncs.Load() > c.syncs {
					t.Errorf("%d requests and %d fsyncs, want at most %d and %d", requests.Load(), syncs.Load(), c.requests, c.syncs)
				}
				checkMetric(t, o.metrics, fmt.Sprintf(`dfs_datanode_orders_total{kind="copy",result="done"} %d`, count))
			})
		})
	}
}

// Trims share their requests, but each needs its own confirmation and its own fence, and a
// retained replica that hangs holds up only those that need it.
func TestEachTrimOfABatchIsConfirmed(t *testing.T) {
	const unconfirmed, needsHanging, fenced = 5, 20, 40
	synctest.Test(t, func(t *testing.T) {
		st, _ := openPacked(t)
		var requests atomic.Int64
		o := testCommands(st, func(r *http.Request) (*http.Response, error) {
			if r.URL.Host == "dn3:9000" {
				<-r.Context().Done()
				return nil, r.Context().Err()
			}
			requests.Add(1)
			var request protocol.StatChunksRequest
			if err := json.NewDecoder(r.Body).Decode(&request); err != nil || !request.Verify || len(request.IDs) > protocol.MaxVerifiedChunks {
				t.Errorf("asked for %+v, %v", request, err)
			}
			return confirms(slices.DeleteFunc(request.IDs, func(id dfs.ChunkID) bool { return id == unconfirmed })...), nil
		})
		var trims []*trim
		for id := dfs.ChunkID(1); id <= trimsInBatch; id++ {
			store(t, st, id)
			trims = append(trims, &trim{Command: trimOf(id), fence: func() error { return nil }})
		}
		both := trims[needsHanging-1]
		both.Retained, both.Keep = append(both.Retained, protocol.Target{ID: "dn3", URL: "http://dn3:9000"}), 2
		trims[fenced-1].fence = func() error { return &voidError{commandRefused, "another leads"} }
		for i, err := range o.trimmer.trim(t.Context(), trims...) {
			id := trims[i].Chunk
			stays := id == unconfirmed || id == needsHanging || id == fenced
			if _, held := st.Stat(id); held != stays || (err != nil) != stays {
				t.Errorf("chunk %s: held: %t, %v", id, held, err)
			}
		}
		if requests.Load() != trimsInBatch/protocol.MaxVerifiedChunks || len(o.trimmer.keeps.going) > 0 {
			t.Errorf("%d requests, %d marks are left", requests.Load(), len(o.trimmer.keeps.going))
		}
	})
}

func TestCommandsYieldToClients(t *testing.T) {
	for name, c := range map[string]struct {
		load        float64 // requests of clients at a time
		batch       time.Duration
		workers     int
		least, most float64 // of the time that is worked
	}{
		"idle":        {0, 10 * time.Millisecond, 2, 0.99, 1},
		"nearly idle": {0.002, 10 * time.Millisecond, 2, 0.85, 1},
		"busy":        {1, 10 * time.Millisecond, 1, 0.16, 0.18},
		"two workers": {1, 10 * time.Millisecond, 2, 0.16, 0.18},
		"a slow disk": {50, 500 * time.Millisecond, 2, 0.16, 0.18},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const period, step = 20 * time.Second, 10 * time.Millisecond
				p := &pacer{clients: new(clientLoad)}
				p.clients.add(time.Hour)
				time.Sleep(20 * time.Second) // load that is over does not count
				ctx, cancel := context.WithTimeout(t.Context(), period)
				defer cancel()
				var batches atomic.Int64
				for range c.workers {
					go func() {
						for ctx.Err() == nil {
							p.do(ctx, restFactor, func() { time.Sleep(c.batch); batches.Add(1) })
						}
					}()
				}
				for ; ctx.Err() == nil; time.Sleep(step) {
					p.clients.add(time.Duration(c.load * float64(step)))
				}
				worked := float64(batches.Load()) * c.batch.Seconds() / float64(c.workers) / period.Seconds()
				time.Sleep(c.batch) // the last one ends
				if worked < c.least || worked > c.most {
					t.Errorf("it worked %.3f of the time, want %.2f to %.2f", worked, c.least, c.most)
				}
			})
		})
	}
}
