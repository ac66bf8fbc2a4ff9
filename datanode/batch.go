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
	return serveBatch(s, w, r, &frame.Chunks, s.writes[0], func(chunks []frame.Chunk, results []frame.Result[protocol.ChunkInfo], _ *admission.Account) error {
		admitted := make([]chunkstore.Small, len(chunks)) // the store leaves out the zero ones
		for i, c := range chunks {
			if results[i].Err = s.enrolment.AdmitItem(c.Proof, accesstoken.Write, c.ID, c.Data); results[i].Err == nil {
				admitted[i] = chunkstore.Small{ID: c.ID, Data: c.Data, CRC32C: c.CRC32C}
			}
			s.metrics.received.Add(float64(len(c.Data)))
		}
		for i, err := range s.store.PutTogether(admitted) {
			results[i].Response = protocol.ChunkInfo{ID: chunks[i].ID, Size: int64(len(chunks[i].Data)), CRC32C: chunks[i].CRC32C}
			results[i].Err = cmp.Or(results[i].Err, err)
			if results[i].Err == nil {
				s.arrivals.stored(chunks[i].ID)
			}
		}
		return nil
	})
}

// getChunks sends a batch of small chunks.
func (s *server) getChunks(w http.ResponseWriter, r *http.Request) error {
	return serveBatch(s, w, r, &frame.Read, s.reads, func(wanted []frame.Wanted, results []frame.Result[[]byte], account *admission.Account) error {
		admitted := make([]dfs.ChunkID, len(wanted)) // the store does not hold chunk 0
		var size int64
		for i, c := range wanted {
			if results[i].Err = s.enrolment.AdmitItem(c.Proof, accesstoken.Read, c.ID, nil); results[i].Err == nil {
				held, _ := s.store.Stat(c.ID)
				admitted[i], size = c.ID, size+min(held.Size, frame.MaxChunk)
			}
		}
		// Twice the size: once for the data, and once for its copy in the response. TryTake does not wait, because
		// nobody may wait for memory while holding a slot.
		if err := account.TryTake(2 * size); err != nil {
			return err
		}
		data, errs := s.store.ReadTogether(admitted, frame.MaxChunk)
		for i := range results {
			if admitted[i].IsDecompressed() { // only a plain GET decompresses
				errs[i] = chunkstore.ErrAlone
			}
			results[i].Response, results[i].Err = data[i], cmp.Or(results[i].Err, errs[i])
			s.metrics.sent.Add(float64(len(data[i])))
		}
		return nil
	})
}

// serveBatch reads a batch of requests of type Q, lets serve fill in the responses of type A, and sends them. The
// batch holds one slot of pool, and only while serve runs, so a slow caller blocks no slot. An error means that
// nothing was done.
func serveBatch[Q, A any](s *server, w http.ResponseWriter, r *http.Request, kind *frame.Kind[Q, A], pool *slots, serve func([]Q, []frame.Result[A], *admission.Account) error) error {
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
	place, err := pool.take(w, r, func() {})
	if err != nil {
		return err
	}
	release := sync.OnceFunc(place.release)
	defer release()
	results := make([]frame.Result[A], len(queries))
	if err := serve(queries, results, &account); err != nil {
		return err
	}
	release()
	took := time.Since(started)
	for i := range results {
		results[i].Err = s.itemEnded(&kind.Alone, inspect.Ended{Request: r, Item: i, Chunk: chunkOf(&queries[i]), Took: took, Err: results[i].Err})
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
