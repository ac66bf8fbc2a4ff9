package durable

import "io"

// syncEvery is how many bytes a steady writer leaves to one sync: what a slow disk
// writes in some tens of milliseconds.
const syncEvery = 2 << 20

// Steady returns a writer to w that calls sync after every 2 MiB. One sync at the end of a
// large file holds up all other syncs on the same disk, the Raft log's too, until the
// whole file is written. RocksDB has bytes_per_sync for the same reason.
func Steady(w io.Writer, sync func() error) io.Writer { return &steady{w: w, sync: sync} }

type steady struct {
	w        io.Writer
	sync     func() error
	unsynced int // bytes
}

// Write is part of io.Writer.
func (s *steady) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		var n int
		n, err = s.w.Write(p[written:min(len(p), written+syncEvery-s.unsynced)])
		written += n
		if s.unsynced += n; err == nil && s.unsynced == syncEvery {
			s.unsynced, err = 0, s.sync()
		}
	}
	return written, err
}
