package datanode

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/inspect"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// upload is what a PUT announces.
type upload struct {
	id         dfs.ChunkID
	partner    dfs.ChunkID // another shard of the stripe, whose disk to avoid; 0 for none
	size       int64
	crc        dfs.Checksum // unless trailed
	trailed    bool         // the checksum follows the data, in an accesstoken.Trailer
	pipeline   []dfs.NodeID // to forward to, in order
	trace      string       // "" for none
	signatures string       // the sender's proofs of access: for this node, and for each of the pipeline
}

func (s *server) parseUpload(r *http.Request) (upload, error) {
	id, err := dfs.ParseChunkID(r.PathValue("id"))
	if err != nil {
		return upload{}, err
	}
	up := upload{id: id, size: accesstoken.ChunkLength(r), trailed: accesstoken.HasTrailer(r), trace: inspect.TraceOf(r), signatures: r.Header.Get(protocol.HeaderGrant)}
	switch {
	case r.ContentLength < 0:
		return upload{}, dfs.Errorf(dfs.Invalid, "the header Content-Length is needed")
	case up.size == 0:
		return upload{}, dfs.Errorf(dfs.Invalid, "an empty chunk cannot be stored")
	case up.size > dfs.MaxChunkSize:
		return upload{}, dfs.Errorf(dfs.TooLarge, "a chunk of %d bytes is too large: at most %d are possible", up.size, dfs.MaxChunkSize)
	case r.Header.Get(protocol.HeaderChecksum) == "":
		return upload{}, dfs.Errorf(dfs.Invalid, "the header %s with the chunk's CRC-32C is needed", protocol.HeaderChecksum)
	case up.trailed && up.size < dfs.LargeChunk:
		return upload{}, dfs.Errorf(dfs.Invalid, "a chunk of less than %d bytes needs its CRC-32C in the header %s", dfs.LargeChunk, protocol.HeaderChecksum)
	}
	if !up.trailed {
		if up.crc, err = dfs.ParseChecksum(r.Header.Get(protocol.HeaderChecksum)); err != nil {
			return upload{}, err
		}
	}
	if partner := r.Header.Get(protocol.HeaderPartner); partner != "" {
		if up.partner, err = dfs.ParseChunkID(partner); err != nil {
			return upload{}, err
		}
	}
	up.pipeline, err = parsePipeline(r.Header.Get(protocol.HeaderPipeline), s.id)
	return up, err
}

// parsePipeline accepts different node IDs, none of them self, few enough that
// the chunk has at most MaxReplication replicas with this node's own.
func parsePipeline(header string, self dfs.NodeID) ([]dfs.NodeID, error) {
	if header == "" {
		return nil, nil
	}
	seen := []dfs.NodeID{self}
	for text := range strings.SplitSeq(header, ",") {
		id, err := dfs.ParseNodeID(strings.TrimSpace(text))
		switch {
		case err != nil:
			return nil, err
		case slices.Contains(seen, id):
			return nil, dfs.Errorf(dfs.Invalid, "%s is in the pipeline twice", id)
		case len(seen) == dfs.MaxReplication:
			return nil, dfs.Errorf(dfs.Invalid, "the pipeline is too long: a chunk has at most %d replicas", dfs.MaxReplication)
		}
		seen = append(seen, id)
	}
	return seen[1:], nil
}

// putChunk stores a chunk here and on the rest of the pipeline.
func (s *server) putChunk(w http.ResponseWriter, r *http.Request) error {
	up, err := s.parseUpload(r)
	if err != nil {
		return err
	}
	if err := s.standing.check(); err != nil {
		if dfs.CodeOf(err) == dfs.Unavailable {
			w.Header().Set("Retry-After", "1")
		}
		return err
	}
	if s.hasAlready(r, up) {
		protocol.WriteJSON(w, http.StatusCreated, protocol.ChunkReply{ID: up.id, Size: up.size, CRC32C: up.crc, Nodes: []dfs.NodeID{s.id}})
		return nil
	}
	body := s.newIntake(w, r, up)
	defer body.close()
	// A chunk of one block is received into memory. So is one that the store packs into a segment, unless it has a
	// partner, because only putLarge chooses the disk.
	put := s.putLarge
	if up.size <= dfs.BlockSize || up.partner == 0 && s.store.Packs(up.size) {
		put = s.putSmall
	}
	below, err := put(r, up, body) // below: the results of the following nodes
	if err != nil {
		return err
	}
	// A direct upload without a pipeline may be a lost shard from the off-site copy, whose sender knows no partner.
	if up.size > dfs.BlockSize && len(up.pipeline) == 0 && r.Header.Get(protocol.HeaderForwarded) == "" {
		s.store.SweepChunk(up.id, false) // checks that it shares no disk with another shard of its stripe
	}
	s.metrics.forwardFailures.Add(float64(len(below.failed)))
	protocol.WriteJSON(w, http.StatusCreated, protocol.ChunkReply{
		ID: up.id, Size: up.size, CRC32C: body.crc,
		Nodes: append([]dfs.NodeID{s.id}, below.durable...), Failed: below.failed,
	})
	return nil
}

// hasAlready tells whether a hedged PUT, which a client sends when a pipeline is slow, is for a chunk that the
// pipeline has stored here already. It waits for a chunk that is being made durable. So hedging adds no writes
// when all disks are equally slow.
func (s *server) hasAlready(r *http.Request, up upload) bool {
	if r.Header.Get(protocol.HeaderHedged) == "" || len(up.pipeline) > 0 || up.trailed {
		return false
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.ForwardTimeout)
	defer cancel()
	held, ok := s.store.AwaitStat(ctx, up.id)
	return ok && held.Size == up.size && held.CRC32C == up.crc
}

// putLarge writes a chunk while it comes, and passes it on from what is written.
func (s *server) putLarge(r *http.Request, up upload, body *intake) (result, error) {
	if err := body.begin(transferBuffer); err != nil {
		return result{}, err
	}
	buffer := s.buffers.Get().(*[transferBuffer]byte)
	piece := buffer[:min(up.size, transferBuffer)]
	if err := body.fill(piece); err != nil {
		s.buffers.Put(buffer)
		return result{}, err
	}
	if err := body.enter(); err != nil {
		s.buffers.Put(buffer)
		return result{}, err
	}
	writer, err := s.store.CreateApart(up.id, up.partner, up.size, false) // false: not in the disk's reserve
	if err != nil {
		s.buffers.Put(buffer)
		return result{}, err
	}
	defer writer.Abort()
	down, err := s.forward.follow(r.Context(), up, writer) // forwards while the chunk is written
	if err != nil {
		return result{}, err
	}
	defer down.stop()
	for {
		if _, err := writer.Write(piece); err != nil {
			return result{}, err // a disk that hangs may still use the buffer
		}
		down.grow(int64(len(piece)))
		left := up.size - body.moved
		if left == 0 {
			break
		}
		piece = buffer[:min(left, transferBuffer)]
		if err := body.fill(piece); err != nil {
			return result{}, err
		}
	}
	s.buffers.Put(buffer)
	if up.trailed {
		trailer, err := body.readTrailer()
		if err != nil {
			return result{}, err
		}
		down.trail(trailer)
	}
	if _, err := writer.Commit(body.crc); err != nil {
		return result{}, err
	}
	below := down.wait() // the next node gets its bytes from the cache
	// Config.Cache may keep a large chunk in the page cache only on the first node of its pipeline, or on none.
	if up.size >= dfs.LargeChunk && !s.cache.keeps(r.Header.Get(protocol.HeaderForwarded) == "") {
		writer.Uncache()
	}
	return below, nil
}

// putSmall takes a chunk into memory first. What it writes and what it passes on
// is the same memory.
func (s *server) putSmall(r *http.Request, up upload, body *intake) (result, error) {
	if err := body.begin(up.size); err != nil {
		return result{}, err
	}
	class, _ := slices.BinarySearch(wholeSizes[:], up.size) // the smallest buffer that fits
	buffers := &s.wholeBuffers[class]
	buffer := buffers.Get().(*[]byte)
	data := (*buffer)[:up.size]
	err := body.fill(data)
	if err == nil {
		err = body.enter()
	}
	if err != nil {
		buffers.Put(buffer)
		return result{}, err
	}
	down := s.forward.send(r.Context(), up, data)
	var below result
	if _, err = s.store.Put(up.id, data, up.crc); err == nil {
		s.arrivals.stored(up.id)
		below = down.wait()
	}
	down.stop()
	if err == nil { // or a disk that hangs may still look at it
		buffers.Put(buffer)
	}
	return below, err
}

// intake reads the body of an upload. It reserves memory only after the first byte has arrived (begin), and
// takes a slot only after the first piece (enter). So a client that announces a body and does not send it
// blocks nobody.
type intake struct {
	s       *server
	w       http.ResponseWriter
	r       *http.Request
	control *http.ResponseController
	up      upload
	crc     dfs.Checksum // of the header, or of the trailer once that is read
	pace    pace
	account admission.Account
	slot    *slot // nil before enter

	started time.Time
	set     time.Time // when the read deadline was last set
	moved   int64     // bytes of the body that fill has delivered
	first   [1]byte   // the byte that begin has read ahead
	ahead   int       // 1 while first is not delivered, else 0
}

func (s *server) newIntake(w http.ResponseWriter, r *http.Request, up upload) *intake {
	return &intake{
		s: s, w: w, r: r, control: http.NewResponseController(w), up: up, crc: up.crc, pace: paceOf(s.limits.BodyTimeout),
		account: s.budget.Open(admission.Address(r.RemoteAddr)), started: time.Now(),
	}
}

// begin waits for the first byte, and then for memory.
func (b *intake) begin(memory int64) error {
	if err := b.fill(b.first[:]); err != nil {
		return err
	}
	b.moved, b.ahead = 0, 1
	return b.account.Take(b.r.Context(), memory)
}

// fill fills a piece with the next bytes.
func (b *intake) fill(piece []byte) error {
	n := copy(piece, b.first[:b.ahead])
	b.ahead = 0
	b.moved += int64(n)
	before := b.moved
	defer func() { b.s.metrics.received.Add(float64(b.moved - before)) }()
	for rest := piece[n:]; len(rest) > 0; {
		if err := b.allow(); err != nil {
			return err
		}
		if b.slot != nil {
			b.slot.waits() // waiting for the client, so this request may be cut off
		}
		n, err := b.r.Body.Read(rest)
		rest = rest[n:]
		b.moved += int64(n)
		if err != nil && len(rest) > 0 {
			return b.s.bodyError(b.moved, b.up.size, err)
		}
	}
	if b.slot != nil {
		b.slot.moves() // what follows takes as long as this node does
	}
	return nil
}

// readTrailer reads what follows the data, and checks who has signed it.
func (b *intake) readTrailer() (*accesstoken.Trailer, error) {
	if err := b.allow(); err != nil {
		return nil, err
	}
	trailer := new(accesstoken.Trailer)
	b.slot.waits()
	_, err := io.ReadFull(b.r.Body, trailer[:])
	b.slot.moves()
	if err != nil {
		return nil, b.s.bodyError(b.moved, b.r.ContentLength, err)
	}
	served, ok := b.w.(*recorder)
	if !ok {
		return nil, dfs.Errorf(dfs.Internal, "the signature of the request is not known")
	}
	b.crc = trailer.Checksum()
	return trailer, served.pass.Signature.CheckTrailer(trailer)
}

// allow renews the read deadline, at most once in a sixteenth of the idle timeout.
func (b *intake) allow() error {
	if now := time.Now(); b.set.IsZero() || now.Sub(b.set) > b.pace.idle/16 {
		b.set = now
		if err := b.control.SetReadDeadline(b.pace.deadline(b.started, b.moved)); err != nil {
			return dfs.Errorf(dfs.Internal, "no deadline can be set: %w", err)
		}
	}
	return nil
}

// enter waits for a slot.
func (b *intake) enter() (err error) {
	b.slot, err = b.s.writes[len(b.up.pipeline)].take(b.w, b.r, func() {
		_ = b.control.SetReadDeadline(time.Now()) // fails only when the connection is closed
	})
	return err
}

func (b *intake) close() {
	if b.slot != nil {
		b.slot.release()
	}
	b.account.Close()
}

func (s *server) bodyError(got, size int64, err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return dfs.Errorf(dfs.Timeout, "the body came too slowly: %d of %d bytes; it may stall for at most %s, and must arrive at %d bytes a second or more", got, size, s.limits.BodyTimeout, slowestRate)
	}
	return dfs.Errorf(dfs.Invalid, "the body ended after %d of %d bytes", got, size)
}
