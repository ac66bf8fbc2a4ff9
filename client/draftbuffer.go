package client

import (
	"bytes"
	"cmp"
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/internal/clientcore/spool"
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
)

// writeBuffer holds the bytes that were written to a draft. The first 64 KiB, and all that comes in
// ascending order, go into a log: its full chunks are sent to the DataNodes at once, and its tail is
// in memory. All else goes into the spool.
//
// The draft's readers look at changes, spool, sent and tail under mu, so those change only under it. write takes
// it by itself, and not while it waits; the callers of truncate and release hold it.
type writeBuffer struct {
	c         *Client
	mu        *sync.Mutex // of the draft
	scratch   *Scratch
	chunkSize int64
	begin     func() (*upload.Staging, error)
	refuse    func(error) bool // see Draft.refuse

	changes spool.Changes
	spool   spool.Spool
	staging *upload.Staging // nil until tail outgrows a chunk in stock
	sent    int64           // bytes of the log that are in chunks of the staging
	copies  spool.Spool     // of the first of those, at their places in the log; only the owner uses it
	copied  int64           // bytes in copies
	tail    []byte
	buffer  *[]byte // of the staging, in which tail lies
	next    int64   // the offset behind what was logged last
	writing bool    // it has a turn of the Scratch to send
	refusal error   // of the last try to store the changes; the log then grows by no chunk
}

// write returns how many bytes it has taken.
func (b *writeBuffer) write(p []byte, offset int64) (done int, _ error) {
	for done < len(p) {
		at := offset + int64(done)
		n, err := b.writeSome(p[done:][:min(int64(len(p)-done), spool.PageSize-at%spool.PageSize)], at)
		if err != nil {
			return done, cmp.Or(b.refusal, err) // that is why it has needed the spool
		}
		done += n
	}
	return done, nil
}

// writeSome takes some bytes of one page.
func (b *writeBuffer) writeSome(p []byte, offset int64) (int, error) {
	if rest := b.changes.Behind(offset); len(rest) > 0 && rest[0].Offset <= offset && rest[0].Kind == spool.Logged {
		if at := rest[0].From(offset).At - b.sent; at >= 0 {
			b.mu.Lock()
			defer b.mu.Unlock()
			return copy(b.tail[at:at+rest[0].End-offset], p), nil
		}
	}
	length := int64(len(b.tail) + len(p))
	switch {
	case b.buffer == nil && length <= spool.PageSize && length < b.chunkSize:
	case offset >= b.next && b.refusal == nil && b.scratch.writes.Hold(&b.writing):
		// A tail that fits a chunk in stock needs no upload, and so takes only one log entry.
		if b.staging != nil || length > frame.MaxReserved || length >= b.chunkSize {
			if err := b.growTail(); b.refuse(err) {
				return len(p), b.writeToSpool(p, offset)
			} else if err != nil {
				return 0, err
			}
		}
		p = p[:min(int64(len(p)), b.chunkSize-int64(len(b.tail)))]
	default:
		return len(p), b.writeToSpool(p, offset)
	}
	b.next = offset + int64(len(p))
	b.mu.Lock()
	b.changes.Put(spool.Change{Offset: offset, End: b.next, Kind: spool.Logged, At: b.sent + int64(len(b.tail))})
	b.tail = append(b.tail, p...)
	b.mu.Unlock()
	if b.staging == nil || len(b.tail) < b.staging.Enough() {
		return len(p), nil
	}
	if err := b.sendChunk(); !b.refuse(err) {
		return len(p), err
	}
	return len(p), nil
}

func (b *writeBuffer) writeToSpool(p []byte, offset int64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.spool.Write(p, offset); err != nil {
		return err
	}
	b.changes.Put(spool.Change{Offset: offset, End: offset + int64(len(p)), Kind: spool.Spooled})
	return nil
}

// sendChunk makes a chunk of the beginning of the tail, which has enough for one.
func (b *writeBuffer) sendChunk() error {
	full, end := b.buffer, b.staging.Boundary(b.tail)
	b.keepCopy(b.tail[:end])
	b.mu.Lock()
	b.sent += int64(end)
	b.tail, b.buffer = bytes.Clone(b.tail[end:]), nil // it must leave the buffer before that is given away
	b.mu.Unlock()
	if err := b.staging.Send(full, end); err != nil {
		return err
	}
	return b.growTail()
}

// keepCopy puts the next chunk on the local disk too, if that has room to spare. The DataNodes give it back
// only while its upload lasts, and to a caller who may still use that.
func (b *writeBuffer) keepCopy(chunk []byte) {
	if s := b.scratch; s.copiesLeave == 0 || b.copied != b.sent || s.disk.Free()-int64(len(chunk)) < s.copiesLeave {
		return
	}
	for len(chunk) > 0 {
		n := min(int64(len(chunk)), spool.PageSize-b.copied%spool.PageSize)
		if b.copies.Write(chunk[:n], b.copied) != nil { // others need the room more
			b.dropCopies()
			return
		}
		chunk, b.copied = chunk[n:], b.copied+n
	}
}

func (b *writeBuffer) dropCopies() {
	b.copies.Clear()
	b.copied = 0
}

func (b *writeBuffer) stage() (err error) {
	if b.staging == nil {
		b.staging, err = b.begin()
	}
	return err
}

// growTail moves the tail into a buffer that takes a whole chunk.
func (b *writeBuffer) growTail() (err error) {
	if err := b.stage(); err != nil || b.buffer != nil {
		return err
	}
	if b.buffer, err = b.staging.Buffer(); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tail = append((*b.buffer)[:0], b.tail...)
	return nil
}

// isLocal tells whether a change can be read without a request.
func (b *writeBuffer) isLocal(c spool.Change) bool { return c.Kind != spool.Logged || c.At >= b.sent }

// read fills the beginning of p with the beginning of a change, and returns how many bytes that were.
func (b *writeBuffer) read(p []byte, c spool.Change) (int, error) {
	p = p[:min(int64(len(p)), c.End-c.Offset)]
	switch inTail := c.At - b.sent; {
	case c.Kind == spool.Hole:
		clear(p)
		return len(p), nil
	case c.Kind == spool.Spooled:
		p = p[:min(int64(len(p)), spool.PageSize-c.Offset%spool.PageSize)]
		return len(p), b.spool.Read(p, c.Offset)
	case inTail >= 0:
		return copy(p, b.tail[inTail:]), nil
	case c.At < b.copied:
		p = p[:min(int64(len(p)), spool.PageSize-c.At%spool.PageSize, b.copied-c.At)]
		return len(p), b.copies.Read(p, c.At)
	}
	data, err := b.staging.Read(c.At)
	if err != nil {
		return 0, err
	}
	return copy(p, data), nil
}

// truncate drops what lies at and behind an offset.
func (b *writeBuffer) truncate(size int64) {
	b.changes.Cut(size)
	b.spool.Truncate(size)
	if b.next = min(b.next, size); slices.ContainsFunc(b.changes, func(c spool.Change) bool { return c.Kind == spool.Logged }) {
		return
	}
	b.dropCopies()
	if b.tail, b.sent, b.next = b.tail[:0], 0, 0; b.staging != nil {
		b.staging.Chunks = nil
	}
}

// bytes returns how many the changes have, without holes.
func (b *writeBuffer) bytes() (sum int64) {
	for _, c := range b.changes {
		if c.Kind != spool.Hole {
			sum += c.End - c.Offset
		}
	}
	return sum
}

// release frees memory, disk and turn. The caller has ended the staging.
func (b *writeBuffer) release() {
	b.releaseLog()
	b.spool.Clear()
	b.changes, b.refusal = nil, nil
}

// releaseLog is release for a log that no change refers to any more.
func (b *writeBuffer) releaseLog() {
	if b.buffer != nil {
		b.c.buffers.Put(b.buffer)
	}
	b.dropCopies()
	b.scratch.writes.LetGo(&b.writing)
	b.staging, b.tail, b.buffer, b.sent, b.next = nil, nil, nil, 0, 0
}
