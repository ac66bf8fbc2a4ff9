package durable

import "io"

// syncEvery is the number of bytes between two syncs. A slow disk writes that much in some tens of milliseconds.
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
		untilSync := syncEvery - s.unsynced
		end := min(len(p), written+untilSync)
		var n int
		n, err = s.w.Write(p[written:end])
		written += n
		s.unsynced += n
		if err == nil && s.unsynced == syncEvery {
			s.unsynced = 0
			err = s.sync()
		}
	}
	return written, err
}
