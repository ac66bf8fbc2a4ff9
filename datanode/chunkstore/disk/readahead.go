package disk

import "os"

const (
	// readAheadWindow is how much a reader has a hard disk read in one go: a usual chunk.
	readAheadWindow = 4 << 20
	// readAheadStep is how much is announced at a time. The kernel shortens a larger range.
	readAheadStep = 1 << 20
)

// ReadAhead keeps concurrent readers of a hard disk from seeking after every 128 KiB. The zero
// value does nothing.
type ReadAhead struct {
	file      *os.File
	announced int64 // the offset up to which the kernel has been asked to prefetch
	end       int64 // of the range that will be read
}

// NewReadAhead is for a reader who will read a range of a file from front to back.
func (d *Disk) NewReadAhead(f *os.File, offset, length int64) ReadAhead {
	if d.Kind() != HDD {
		return ReadAhead{}
	}
	return ReadAhead{file: f, announced: offset, end: offset + length}
}

// Before prefetches the next window if the coming read goes beyond what has been prefetched. It is to be called
// before each read, and may wait for the disk.
func (r *ReadAhead) Before(offset, length int64) {
	if offset+length <= r.announced {
		return
	}
	until := min(r.end, r.announced+readAheadWindow)
	for r.announced < until {
		step := min(readAheadStep, until-r.announced)
		prefetch(r.file, r.announced, step)
		r.announced += step
	}
}
