package backup

import (
	"errors"
	"io"

	"github.com/klauspost/compress/zstd"
)

const (
	compressedSuffix = ".zst"
	writeWindow      = 1 << 20 // bytes; a larger one gains nothing on records
	maxWindow        = 8 << 20 // bytes that a backup may make its reader keep
)

// document is one JSON document of a snapshot, as an entry of the archive.
type document struct {
	name       string
	size       int64 // of the JSON
	storedSize int64 // of the entry
	write      func(io.Writer) error
}

// measure returns the document that content writes. It runs content once and discards the output, to learn the sizes.
func measure(name string, content func(io.Writer) error, format uint64) (document, error) {
	var plain, stored tally
	if format == plainFormat {
		err := content(&plain)
		return document{name, plain.count, plain.count, content}, err
	}
	compressed := func(w io.Writer) error {
		// Without concurrency the same input gives the same output, and the other processors stay free.
		encoder, err := zstd.NewWriter(w, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(writeWindow))
		if err != nil {
			return err
		}
		err = content(io.MultiWriter(encoder, &plain))
		return errors.Join(err, encoder.Close())
	}
	err := compressed(&stored)
	return document{name + compressedSuffix, plain.count, stored.count, compressed}, err
}

// decompress returns at most size bytes. The decoder has no goroutines, and so needs no Close.
func decompress(stored io.Reader, size int64) (io.Reader, error) {
	decoder, err := zstd.NewReader(stored, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return nil, err
	}
	return io.LimitReader(decoder, size), nil
}
