package site

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"io"
	"iter"

	"github.com/klauspost/compress/zstd"

	"github.com/dfs-go/dfs-go/offsite/archive"
)

// listing keeps the entries of a snapshot in memory, compressed, so that each Walk of a run yields the same entries.
// Asking the cluster again could give others, because a snapshot does not hold settings and noncurrent versions.
type listing struct {
	stored     bytes.Buffer
	compressor *zstd.Encoder
	encoder    *gob.Encoder
}

// listed is the stored form of an entry.
type listed struct {
	Entry archive.Entry
	Alias bool // Entry.Key is not nil; gob alone would decode a pointer to "" as nil
}

func newListing() *listing {
	l := new(listing)
	l.compressor, _ = zstd.NewWriter(&l.stored, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<18)) // the options are valid
	l.encoder = gob.NewEncoder(l.compressor)
	return l
}

func (l *listing) add(e *archive.Entry) error { return l.encoder.Encode(&listed{*e, e.Key != nil}) }

// seal comes after the last add, and before the first Walk.
func (l *listing) seal() error { return l.compressor.Close() }

// Walk is part of offsite.Snapshot.
func (l *listing) Walk(ctx context.Context) iter.Seq2[*archive.Entry, error] {
	return func(yield func(*archive.Entry, error) bool) {
		text, err := zstd.NewReader(bytes.NewReader(l.stored.Bytes()), zstd.WithDecoderConcurrency(1))
		if err != nil {
			yield(nil, err)
			return
		}
		defer text.Close()
		for decoder := gob.NewDecoder(text); ; {
			next := new(listed)
			err := cmp.Or(context.Cause(ctx), decoder.Decode(next))
			if next.Alias && next.Entry.Key == nil {
				next.Entry.Key = new("")
			}
			if err == io.EOF {
				return
			}
			if more := yield(&next.Entry, err); !more || err != nil {
				return
			}
		}
	}
}
