package datanode

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/inspect"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
)

// This file serves batches: one request that carries many small chunks, each with its own result and its own proof
// of access. An item that gets ErrAlone was not processed, and the client sends it as a plain request.

// putChunks stores a batch of small chunks with one wait for the disk.
func (s *server) putChunks(w http.ResponseWriter, r *http.Request) error {
	if err := s.standing.check(); err != nil {
		return err
	}
	// A batch is not forwarded, so it takes a slot of the uploads with 0 following nodes.
	return serveBatch(s, w, r, &frame.Chunks, s.writes[0], s.storeItems)
}

// storeItems authorizes each chunk of a batch, stores the authorized chunks together, and fills in results.
func (s *server) storeItems(
	chunks []frame.Chunk, results []frame.Result[protocol.ChunkInfo], _ *admission.Account,
) error {
	admitted := make([]chunkstore.Small, len(chunks)) // an unauthorized item stays zero, which the store skips
	for i, c := range chunks {
		results[i].Err = s.enrolment.AdmitItem(c.Proof, accesstoken.Write, c.ID, c.Data)
		if results[i].Err == nil {
			admitted[i] = chunkstore.Small{ID: c.ID, Data: c.Data, CRC32C: c.CRC32C}
		}
		s.metrics.received.Add(float64(len(c.Data)))
	}
	for i, storeErr := range s.store.PutTogether(admitted) {
		c := chunks[i]
		results[i].Response = protocol.ChunkInfo{ID: c.ID, Size: int64(len(c.Data)), CRC32C: c.CRC32C}
		results[i].Err = cmp.Or(results[i].Err, storeErr) // a failed authorization takes precedence
		if results[i].Err == nil {
			s.arrivals.stored(c.ID)
		}
	}
	return nil
}

// getChunks sends a batch of small chunks.
func (s *server) getChunks(w http.ResponseWriter, r *http.Request) error {
	return serveBatch(s, w, r, &frame.Read, s.reads, s.readItems)
}

// readItems authorizes each item of a batch, reads the authorized chunks together, and fills in results.
func (s *server) readItems(wanted []frame.Wanted, results []frame.Result[[]byte], account *admission.Account) error {
	admitted := make([]dfs.ChunkID, len(wanted)) // an unauthorized item keeps the ID 0, which no chunk has
	var size int64
	for i, c := range wanted {
		results[i].Err = s.enrolment.AdmitItem(c.Proof, accesstoken.Read, c.ID, nil)
		if results[i].Err == nil {
			admitted[i] = c.ID
			held, _ := s.store.Stat(c.ID) // a missing chunk has the size 0
			size += min(held.Size, frame.MaxChunk)
		}
	}
	// Reserve twice the size: once for the data, and once for its copy in the response. TryTake does not wait for
	// the memory, because the batch holds a slot.
	if err := account.TryTake(2 * size); err != nil {
		return err
	}
	data, readErrs := s.store.ReadTogether(admitted, frame.MaxChunk)
	for i := range results {
		if admitted[i].IsDecompressed() { // only a plain GET decompresses
			readErrs[i] = chunkstore.ErrAlone
		}
		results[i].Response = data[i]
		results[i].Err = cmp.Or(results[i].Err, readErrs[i]) // a failed authorization takes precedence
		s.metrics.sent.Add(float64(len(data[i])))
	}
	return nil
}

// serveBatch reads a batch of requests of type Q, lets serve fill in the responses of type A, and sends them. The
// batch holds one slot of pool, and only while serve runs, so a slow caller blocks no slot. An error means that
// nothing was done.
func serveBatch[Q, A any](
	s *server, w http.ResponseWriter, r *http.Request, kind *frame.Kind[Q, A], pool *slots,
	serve func([]Q, []frame.Result[A], *admission.Account) error,
) error {
	started := time.Now()
	account := s.budget.Open(admission.Address(r.RemoteAddr))
	defer account.Close()
	content, err := readBody(w, r, kind.Route, &account)
	if err != nil {
		return err
	}
	queries, err := kind.Decode(content)
	if err != nil {
		return err
	}
	place, err := pool.take(w, r, neverCut)
	if err != nil {
		return err
	}
	release := sync.OnceFunc(place.release)
	defer release()
	results := make([]frame.Result[A], len(queries))
	if err := serve(queries, results, &account); err != nil {
		return err
	}
	release() // before the response is sent to a caller that may be slow
	took := time.Since(started)
	for i := range results {
		item := inspect.Ended{Request: r, Item: i, Chunk: chunkOf(&queries[i]), Took: took, Err: results[i].Err}
		results[i].Err = s.itemEnded(&kind.Alone, item)
	}
	response := kind.EncodeResults(results)
	if signer, ok := w.(protocol.Signer); ok && kind.Route.Is(protocol.Proven) {
		signer.Sign(http.StatusOK, response)
	}
	w.Header().Set("Content-Type", frame.ContentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(response)))
	_, _ = admission.Calls.Response(w).Write(response) // fails when the caller is gone
	return nil
}

// itemEnded counts and logs an item of a batch like the single request that it replaces, and returns the item's
// error for the caller.
func (s *server) itemEnded(route *protocol.Route, item inspect.Ended) error {
	item.Status = http.StatusOK
	switch {
	case errors.Is(item.Err, chunkstore.ErrAlone): // counted when the client sends it again
		return frame.ErrAlone
	case item.Err != nil:
		item.Status = protocol.StatusOf(dfs.CodeOf(item.Err))
	case route.Mutates():
		item.Status = http.StatusCreated
	}
	s.metrics.responded(route.Pattern, item.Status, item.Took)
	s.requestLog.Record(route, item)
	return item.Err
}

// chunkOf returns the chunk that an item of a batch is about.
func chunkOf(request any) dfs.ChunkID {
	switch q := request.(type) {
	case *frame.Chunk:
		return q.ID
	case *frame.Wanted:
		return q.ID
	}
	return 0
}
