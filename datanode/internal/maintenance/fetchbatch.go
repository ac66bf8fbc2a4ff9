package maintenance

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

const (
	// requestsAtATime is how many requests one batch of copies runs in parallel. So even chunks that are fetched
	// one by one can share the fsyncs of their segment or directory.
	requestsAtATime = 16
	// avoidFor is how long a source that did not respond is tried last: otherwise each of
	// thousands of queued copies would wait for its timeout.
	avoidFor = 30 * time.Second
)

// copyAll is copy for a batch, and returns an error or nil for each command. Small chunks are read with few requests
// and stored with one fsync. All other chunks, and the small chunks that fail this way, are copied one by one.
func (f *fetcher) copyAll(ctx context.Context, cmds []protocol.Command) []error {
	small := f.readSmall(ctx, cmds)
	errs := f.store.PutTogether(small) // fails for each zero entry: a chunk that readSmall has not fetched
	var singles errgroup.Group
	singles.SetLimit(requestsAtATime)
	for i := range cmds {
		if errs[i] == nil {
			f.metrics.copied.Add(float64(cmds[i].Size))
			f.store.Hurry() // report the new replica in an early heartbeat
			continue
		}
		singles.Go(func() error {
			errs[i] = ctx.Err()
			if errs[i] == nil {
				errs[i] = f.copy(ctx, cmds[i])
			}
			return nil
		})
	}
	_ = singles.Wait() // errs has the errors
	return errs
}

// smallRead is a small chunk that is to be fetched in a batch request.
type smallRead struct {
	index  int             // of its command in the batch
	source protocol.Target // with the access token for this chunk
}

// readSmall fetches the small chunks of a batch with batch requests. It returns one entry for each command: the
// chunk, or the zero value if it was not fetched. An entry has the checksum from its command, so that the store
// verifies the data against what the namespace knows.
func (f *fetcher) readSmall(ctx context.Context, cmds []protocol.Command) []chunkstore.Small {
	small := make([]chunkstore.Small, len(cmds))
	var requests errgroup.Group
	requests.SetLimit(requestsAtATime)
	for _, nodeReads := range f.smallReadsByNode(cmds) {
		for reads := range slices.Chunk(nodeReads, frame.MaxItems) {
			requests.Go(func() error {
				items := make([]frame.Wanted, len(reads))
				for i, r := range reads {
					proof := accesstoken.Prove(r.source.Ticket, "") // a read has no digest
					items[i] = frame.Wanted{ID: cmds[r.index].Chunk, Proof: proof}
				}
				source := reads[0].source // all reads go to the same node
				results, err := f.readBatch(ctx, source, items)
				if err != nil {
					f.failed(source, items[0].ID, err)
				}
				for i, result := range results {
					index := reads[i].index
					o := cmds[index]
					if result.Err == nil && int64(len(result.Response)) == o.Size {
						small[index] = chunkstore.Small{ID: o.Chunk, Data: result.Response, CRC32C: o.CRC32C}
					}
				}
				return nil
			})
		}
	}
	_ = requests.Wait() // a failure leaves zero entries in small
	return small
}

// smallReadsByNode groups the small chunks that this node does not hold yet by their first source.
func (f *fetcher) smallReadsByNode(cmds []protocol.Command) map[protocol.Target][]smallRead {
	byNode := make(map[protocol.Target][]smallRead)
	for i, cmd := range cmds {
		if _, held := f.store.Stat(cmd.Chunk); held || cmd.Size > frame.MaxChunk {
			continue
		}
		if sources := f.sources(cmd); len(sources) > 0 {
			// The key leaves out the access token, which differs for each chunk.
			node := protocol.Target{ID: sources[0].ID, URL: sources[0].URL}
			byNode[node] = append(byNode[node], smallRead{index: i, source: sources[0]})
		}
	}
	return byNode
}

// readBatch fetches several small chunks from one node with one request. The request is addressed to the chunk of
// the first item, so source must carry the access token for that chunk.
func (f *fetcher) readBatch(ctx context.Context, source protocol.Target, items []frame.Wanted) ([]frame.Result[[]byte], error) {
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	path := protocol.BatchRead.Path(items[0].ID.String())
	x, err := f.peers.Begin(ctx, peer.Request{Route: protocol.BatchRead, To: source, Target: path})
	if err != nil {
		return nil, err
	}
	defer x.End()
	x.SetBytes(frame.ContentType, frame.Read.Encode(items))
	x.Header.Set(protocol.HeaderBackground, "1")
	response, err := x.Send()
	if err != nil {
		return nil, x.Failure(err)
	}
	defer response.Body.Close() // an unread rest only prevents the reuse of the connection
	if response.StatusCode != http.StatusOK {
		return nil, protocol.ReadError(response) // an older DataNode, without batch reads, also ends here
	}
	results, err := frame.Read.ReadResults(response.Body, response.ContentLength, len(items))
	if err != nil {
		return nil, x.Failure(err)
	}
	return results, nil
}

// sources returns the other nodes that a command names. Nodes that have failed within avoidFor come last.
func (f *fetcher) sources(cmd protocol.Command) []protocol.Target {
	var good, avoided []protocol.Target
	for _, source := range cmd.Sources {
		switch {
		case source.ID == f.self: // left out
		case f.avoided.has(source.URL):
			avoided = append(avoided, source)
		default:
			good = append(good, source)
		}
	}
	return append(good, avoided...)
}

// failed logs the failure of a source. If the source did not respond, it is tried last for avoidFor.
func (f *fetcher) failed(source protocol.Target, id dfs.ChunkID, err error) {
	f.log.Debug("a source has failed", "chunk", id, "from", source.ID, "error", err)
	if code := dfs.CodeOf(err); code == dfs.Timeout || code == dfs.Unavailable {
		f.avoided.add(source.URL)
	}
}

// avoidedSources is the URLs that have failed within avoidFor.
type avoidedSources struct {
	mu    sync.Mutex
	until map[string]time.Time
}

func (a *avoidedSources) add(url string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	if a.until == nil {
		a.until = make(map[string]time.Time)
	}
	maps.DeleteFunc(a.until, func(_ string, until time.Time) bool { return now.After(until) })
	a.until[url] = now.Add(avoidFor)
}

func (a *avoidedSources) has(url string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	until, known := a.until[url]
	return known && time.Now().Before(until)
}
