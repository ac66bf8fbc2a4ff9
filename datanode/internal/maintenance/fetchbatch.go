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
	// requestsAtATime is how many requests one batch of copies has open. Chunks that need a
	// request each still share the fsyncs of their segment or directory then.
	requestsAtATime = 16
	// avoidFor is how long a source that did not respond is tried last: otherwise each of
	// thousands of queued copies would wait for its timeout.
	avoidFor = 30 * time.Second
)

// copyAll is copy for a batch. Small chunks are read with few requests and stored with one
// fsync; whatever fails that way is tried again by itself.
func (f *fetcher) copyAll(ctx context.Context, wanted []protocol.Command) []error {
	small := f.readSmall(ctx, wanted)
	errs := f.store.PutTogether(small)
	var singles errgroup.Group
	singles.SetLimit(requestsAtATime)
	for i := range wanted {
		if errs[i] == nil {
			f.metrics.copied.Add(float64(wanted[i].Size))
			f.store.Hurry() // report the new replica in an early heartbeat
			continue
		}
		singles.Go(func() error {
			if errs[i] = ctx.Err(); errs[i] == nil {
				errs[i] = f.copy(ctx, wanted[i])
			}
			return nil
		})
	}
	_ = singles.Wait() // errs has the errors
	return errs
}

// readSmall returns, for each command, its chunk if a batch request has brought it, or else the
// zero value. The checksum is that of the command: the store compares the data with it.
func (f *fetcher) readSmall(ctx context.Context, wanted []protocol.Command) []chunkstore.Small {
	type read struct {
		at     int // in wanted
		source protocol.Target
	}
	bySource := make(map[protocol.Target][]read)
	for i, o := range wanted {
		if _, held := f.store.Stat(o.Chunk); held || o.Size > frame.MaxChunk {
			continue
		}
		if sources := f.sources(o); len(sources) > 0 {
			// Without the access token, which differs for each chunk.
			node := protocol.Target{ID: sources[0].ID, URL: sources[0].URL}
			bySource[node] = append(bySource[node], read{i, sources[0]})
		}
	}
	small := make([]chunkstore.Small, len(wanted))
	var requests errgroup.Group
	requests.SetLimit(requestsAtATime)
	for _, all := range bySource {
		for reads := range slices.Chunk(all, frame.MaxItems) {
			requests.Go(func() error {
				items := make([]frame.Wanted, len(reads))
				for i, r := range reads {
					items[i] = frame.Wanted{ID: wanted[r.at].Chunk, Proof: accesstoken.Prove(r.source.Ticket, "")}
				}
				results, err := f.readBatch(ctx, reads[0].source, items)
				if err != nil {
					f.failed(reads[0].source, items[0].ID, err)
				}
				for i, result := range results {
					if o := wanted[reads[i].at]; result.Err == nil && int64(len(result.Response)) == o.Size {
						small[reads[i].at] = chunkstore.Small{ID: o.Chunk, Data: result.Response, CRC32C: o.CRC32C}
					}
				}
				return nil
			})
		}
	}
	_ = requests.Wait() // what is missing in small has failed
	return small
}

// readBatch makes one request. The source has the access token of the first item.
func (f *fetcher) readBatch(ctx context.Context, source protocol.Target, items []frame.Wanted) ([]frame.Result[[]byte], error) {
	ctx, cancel := context.WithTimeout(ctx, f.limit)
	defer cancel()
	x, err := f.peers.Begin(ctx, peer.Request{Route: protocol.BatchRead, To: source, Target: protocol.BatchRead.Path(items[0].ID.String())})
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
	defer response.Body.Close() // a response that was not read wholly costs the connection, nothing else
	if response.StatusCode != http.StatusOK {
		return nil, protocol.ReadError(response) // also from a version without batches
	}
	results, err := frame.Read.ReadResults(response.Body, response.ContentLength, len(items))
	if err != nil {
		return nil, x.Failure(err)
	}
	return results, nil
}

// sources returns the other nodes that a command names. Nodes that have failed within avoidFor come last.
func (f *fetcher) sources(o protocol.Command) []protocol.Target {
	var good, avoided []protocol.Target
	for _, source := range o.Sources {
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
