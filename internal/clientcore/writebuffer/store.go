package writebuffer

import (
	"bytes"
	"cmp"
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
)

// changeStore holds the bytes that were written to a buffer. The first 64 KiB, and all that comes in
// ascending order, go into a log: its full chunks are sent to the DataNodes at once, and its tail is
// in memory. All else goes into the spool.
//
// The buffer's readers read changes, spool, sent and tail under mu, so those fields change only under mu. The method
// write locks mu itself, but never while it waits. The callers of truncate and release hold mu.
type changeStore struct {
	client    *Client
	mu        *sync.Mutex // of the buffer
	scratch   *Scratch
	chunkSize int64
	begin     func() (*upload.Staging, error) // opens the staging
	// recordRejection records a failure to send, and tells whether the buffer survives it. For nil it returns false.
	recordRejection func(error) bool

	changes   Changes
	spool     Spool
	staging   *upload.Staging // the upload of the log; nil until tail is too large for a put
	sent      int64           // bytes of the log that are in chunks of the staging
	copies    Spool           // local copies of the first sent chunks, by position in the log; for the owner only
	copied    int64           // bytes in copies
	tail      []byte          // the bytes of the log that follow the sent ones
	memory    *[]byte         // the buffer of the staging in which tail lies; nil while tail is a plain slice
	next      int64           // the offset in the file at which the last logged write has ended
	writing   bool            // it holds a slot of Scratch.writes, which allows sending ahead
	rejection error           // of the last try to store the changes; the log then grows by no chunk
}

// write stores p at offset, page by page, and returns how many bytes it has stored.
func (s *changeStore) write(p []byte, offset int64) (done int, _ error) {
	for done < len(p) {
		at := offset + int64(done)
		inPage := min(int64(len(p)-done), PageSize-at%PageSize)
		n, err := s.writeSome(p[done:][:inPage], at)
		done += n
		if err != nil {
			return done, cmp.Or(s.rejection, err) // a rejection is the real cause: it has sent the bytes to the spool
		}
	}
	return done, nil
}

// writeSome takes a prefix of p, which lies within one page, and returns its length. The first rule that fits
// applies:
//
//   - Bytes that overwrite the unsent tail of the log are changed in place.
//   - Bytes at any offset are added to the log while its tail is within one page.
//   - Bytes at or behind the last logged offset are added to the log, if the store may send chunks.
//   - All other bytes go to the spool.
func (s *changeStore) writeSome(p []byte, offset int64) (int, error) {
	if n, ok := s.overwriteTail(p, offset); ok {
		return n, nil
	}
	newTail := int64(len(s.tail) + len(p)) // the length that the tail would have with p
	if s.memory == nil && newTail <= PageSize && newTail < s.chunkSize {
		return len(p), s.appendToLog(p, offset)
	}
	maySend := offset >= s.next && s.rejection == nil && s.scratch.writes.Hold(&s.writing)
	if !maySend {
		return s.writeToSpool(p, offset)
	}
	// A tail that fits a preallocated chunk needs no upload, so its commit takes only one Raft entry.
	fitsPut := newTail <= frame.MaxReserved && newTail < s.chunkSize
	if s.staging != nil || !fitsPut {
		if err := s.growTail(); err != nil {
			if !s.recordRejection(err) {
				return 0, err
			}
			return s.writeToSpool(p, offset)
		}
	}
	p = p[:min(int64(len(p)), s.chunkSize-int64(len(s.tail)))]
	return len(p), s.appendToLog(p, offset)
}

// overwriteTail changes the tail in place if it has the byte at offset, and returns how many bytes of p it has taken.
func (s *changeStore) overwriteTail(p []byte, offset int64) (n int, ok bool) {
	rest := s.changes.Behind(offset)
	if len(rest) == 0 || rest[0].Offset > offset || rest[0].Kind != Logged {
		return 0, false
	}
	c := rest[0].From(offset)
	inTail := c.At - s.sent
	if inTail < 0 { // the byte has been sent
		return 0, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return copy(s.tail[inTail:inTail+c.End-offset], p), true
}

// appendToLog adds p to the tail, and sends a chunk once the tail has enough for one.
func (s *changeStore) appendToLog(p []byte, offset int64) error {
	s.next = offset + int64(len(p))
	s.mu.Lock()
	s.changes.Put(Change{Offset: offset, End: s.next, Kind: Logged, At: s.sent + int64(len(s.tail))})
	s.tail = append(s.tail, p...)
	s.mu.Unlock()
	if s.staging == nil || len(s.tail) < s.staging.Enough() {
		return nil
	}
	err := s.sendChunk()
	if s.recordRejection(err) {
		return nil // the staging keeps the bytes for the next commit
	}
	return err
}

// writeToSpool returns how many bytes the spool has taken, also with an error.
func (s *changeStore) writeToSpool(p []byte, offset int64) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err := s.spool.Write(p, offset)
	if n > 0 {
		s.changes.Put(Change{Offset: offset, End: offset + int64(n), Kind: Spooled})
	}
	return n, err
}

// sendChunk makes a chunk of the beginning of the tail, which has enough for one.
func (s *changeStore) sendChunk() error {
	full := s.memory
	end := s.staging.Boundary(s.tail)
	s.keepCopy(s.tail[:end])
	s.mu.Lock()
	s.sent += int64(end)
	s.tail = bytes.Clone(s.tail[end:]) // a copy, because Send takes over the memory
	s.memory = nil
	s.mu.Unlock()
	if err := s.staging.Send(full, end); err != nil {
		return err
	}
	return s.growTail()
}

// keepCopy also writes the next chunk to the local disk, if that has space to spare. The copy is useful because the
// DataNodes return the chunk only while its upload lasts, and only to a caller who may still use that upload.
func (s *changeStore) keepCopy(chunk []byte) {
	if s.scratch.copiesLeave == 0 || s.copied != s.sent { // copies are off, or an earlier chunk has none
		return
	}
	if s.scratch.disk.Free()-int64(len(chunk)) < s.scratch.copiesLeave {
		return
	}
	for len(chunk) > 0 {
		n := min(int64(len(chunk)), PageSize-s.copied%PageSize)
		if _, err := s.copies.Write(chunk[:n], s.copied); err != nil { // others need the space more
			s.dropCopies()
			return
		}
		chunk = chunk[n:]
		s.copied += n
	}
}

func (s *changeStore) dropCopies() {
	s.copies.Clear()
	s.copied = 0
}

func (s *changeStore) stage() (err error) {
	if s.staging == nil {
		s.staging, err = s.begin()
	}
	return err
}

// growTail opens the staging and moves the tail into memory that takes a whole chunk, unless that is done already.
func (s *changeStore) growTail() (err error) {
	if err := s.stage(); err != nil || s.memory != nil {
		return err
	}
	if s.memory, err = s.staging.Buffer(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tail = append((*s.memory)[:0], s.tail...)
	return nil
}

// isLocal tells whether a change can be read without a request.
func (s *changeStore) isLocal(c Change) bool { return c.Kind != Logged || c.At >= s.sent }

// read fills the beginning of p with the beginning of a change, and returns how many bytes that were.
func (s *changeStore) read(p []byte, c Change) (int, error) {
	p = p[:min(int64(len(p)), c.End-c.Offset)]
	switch inTail := c.At - s.sent; {
	case c.Kind == Hole:
		clear(p)
		return len(p), nil
	case c.Kind == Spooled:
		p = p[:min(int64(len(p)), PageSize-c.Offset%PageSize)]
		return len(p), s.spool.Read(p, c.Offset)
	case inTail >= 0:
		return copy(p, s.tail[inTail:]), nil
	case c.At < s.copied:
		p = p[:min(int64(len(p)), PageSize-c.At%PageSize, s.copied-c.At)]
		return len(p), s.copies.Read(p, c.At)
	}
	data, err := s.staging.Read(c.At)
	if err != nil {
		return 0, err
	}
	return copy(p, data), nil
}

// truncate drops what lies at and behind an offset.
func (s *changeStore) truncate(size int64) {
	s.changes.Cut(size)
	s.spool.Truncate(size)
	s.next = min(s.next, size)
	if slices.ContainsFunc(s.changes, func(c Change) bool { return c.Kind == Logged }) {
		return
	}
	// No change refers to the log any more, so it starts afresh.
	s.dropCopies()
	s.tail = s.tail[:0]
	s.sent, s.next = 0, 0
	if s.staging != nil {
		s.staging.Chunks = nil
	}
}

// dataBytes returns the total length of the changes, without holes.
func (s *changeStore) dataBytes() (sum int64) {
	for _, c := range s.changes {
		if c.Kind != Hole {
			sum += c.End - c.Offset
		}
	}
	return sum
}

// release frees the memory, the disk space and the slot for sending. The caller has ended the staging.
func (s *changeStore) release() {
	s.releaseLog()
	s.spool.Clear()
	s.changes, s.rejection = nil, nil
}

// releaseLog frees the log and the slot for sending. No change may refer to the log any more.
func (s *changeStore) releaseLog() {
	if s.memory != nil {
		s.client.Buffers.Put(s.memory)
	}
	s.dropCopies()
	s.scratch.writes.LetGo(&s.writing)
	s.staging, s.tail, s.memory = nil, nil, nil
	s.sent, s.next = 0, 0
}
