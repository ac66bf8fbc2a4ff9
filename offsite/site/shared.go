package site

import (
	"cmp"
	"context"
	"io"
	"iter"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// composition describes a file without holes as a list of parts for Client.Compose. Each part either shares the
// chunks of a donor (see doc.go), or is read from the archive.
type composition struct {
	parts   []client.Part
	donors  map[*archive.Entry]*client.File // the open donors; nil for a donor that cannot be used
	readers []*rangeReader                  // of the parts that come from the archive
}

// compose splits a file into parts that are shared with donors (restored files with the same bytes) and parts that
// are read from the archive. The parts are nil if a plain upload does the same: no donor can be used, and no range
// has to begin a chunk. The caller must call close.
func (d *Destination) compose(ctx context.Context, e *archive.Entry, source offsite.Source) *composition {
	c := &composition{donors: make(map[*archive.Entry]*client.File)}
	needed := false // Compose does something that a plain upload would not
	for i, origin := range source.Origins {
		donor, known := c.donors[origin.Donor]
		if !known && origin.Donor != nil {
			donor = d.openDonor(ctx, origin.Donor, origin.Version)
			c.donors[origin.Donor] = donor
		}
		if donor == nil {
			c.addRange(e.Content[i], source, origin.NewChunk)
		} else {
			c.addShared(donor, origin.Offset, e.Content[i].Size)
		}
		if donor != nil || origin.NewChunk {
			needed = true
		}
	}
	if !needed {
		c.parts = nil
	}
	return c
}

// openDonor opens the restored file of e. It returns nil if the file has holes, cannot be read, or has changed since
// it was restored with the given version. The bytes then come from the archive.
func (d *Destination) openDonor(ctx context.Context, e *archive.Entry, version uint64) *client.File {
	there, err := d.Find(ctx, e)
	if err != nil || there == nil || e.HasHoles() {
		return nil
	}
	opened, err := there.Open()
	if err != nil {
		return nil
	}
	file := opened.(openFile).File
	now := file.Entry()
	archivedMTime := e.Attributes.MTime(e.MTime)
	if now.Version != version || now.Size != e.Size || !now.MTime.Equal(archivedMTime) {
		_ = file.Close() // only read from
		return nil
	}
	return file
}

// addShared adds a range of a donor, and extends the last part if the range continues it.
func (c *composition) addShared(donor *client.File, offset, size int64) {
	if len(c.parts) > 0 {
		last := &c.parts[len(c.parts)-1]
		if last.File == donor && last.Offset+last.Length == offset {
			last.Length += size
			return
		}
	}
	c.parts = append(c.parts, client.Part{File: donor, Offset: offset, Length: size})
}

// addRange adds a range that comes from the archive. Consecutive ones share a reader, unless newChunk is set.
func (c *composition) addRange(part archive.Range, source offsite.Source, newChunk bool) {
	lastIsFromArchive := len(c.parts) > 0 && c.parts[len(c.parts)-1].File == nil
	if newChunk || !lastIsFromArchive {
		r := &rangeReader{read: source.Read}
		c.readers = append(c.readers, r)
		c.parts = append(c.parts, client.Part{Data: r, NewChunk: newChunk})
	}
	last := c.readers[len(c.readers)-1]
	last.ranges = append(last.ranges, part)
}

// close releases the donors and the readers. It returns the first error from reading the archive, which is clearer
// than the error of the upload.
func (c *composition) close() (unreadable error) {
	for _, donor := range c.donors {
		if donor != nil {
			_ = donor.Close() // only read from
		}
	}
	for _, r := range c.readers {
		if r.stop != nil {
			r.stop()
		}
		unreadable = cmp.Or(unreadable, r.err)
	}
	return unreadable
}

// rangeReader reads ranges from the archive, and begins only when it is first read.
type rangeReader struct {
	read   func([]archive.Range) offsite.Content
	ranges []archive.Range

	next func() (offsite.Range, error, bool)
	stop func()
	rest []byte // of the current range, not yet read
	err  error
}

func (r *rangeReader) Read(p []byte) (int, error) {
	if r.next == nil {
		r.next, r.stop = iter.Pull2(r.read(r.ranges))
	}
	for len(r.rest) == 0 && r.err == nil {
		byteRange, err, more := r.next()
		if !more {
			return 0, io.EOF
		}
		r.rest = byteRange.Data
		r.err = err
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
