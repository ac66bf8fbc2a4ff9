package disk

import "github.com/dfs-go/dfs-go/internal/dfs"

// Fault is what went wrong on the disk while something was written.
type Fault struct {
	What   string // the operation that failed
	Err    error
	OfSync bool // the operation was to make data durable, so it is unknown which data is on the disk
}

// Error implements error.
func (f *Fault) Error() string { return f.What + ": " + f.Err.Error() }

// Unwrap returns what the operating system has said.
func (f *Fault) Unwrap() error { return f.Err }

// ForChunk converts the fault into an error for the sender of a chunk: NoSpace or Internal.
func (f *Fault) ForChunk(id dfs.ChunkID) error { return writeError(id, f.Err) }

// Blame fails the disk (see Fail) if a fault is an I/O error of the device. It also does so after any failed
// fsync that may have lost data.
func (d *Disk) Blame(f *Fault) {
	unsafeSync := f.OfSync && mayHaveLostData(f.Err)
	if isBroken(f.Err) || unsafeSync {
		d.Fail(f.What, f.Err)
	}
}
