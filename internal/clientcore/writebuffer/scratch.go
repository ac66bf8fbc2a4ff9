package writebuffer

import (
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
)

// Scratch is the local memory and disk that Buffers share. It is safe for concurrent use.
type Scratch struct {
	disk    *Disk
	reads   waiting.Semaphore // a slot allows a reader to read ahead
	writes  waiting.Semaphore // a slot allows a buffer to send chunks while they are written
	commits *upload.Budget    // memory for the commits of the other buffers

	clusterChunks bool  // see WithClusterChunks
	copiesLeave   int64 // bytes of the disk that copies of sent chunks must leave free; 0 for no copies
}

// The arguments of the budget Scratch.commits. A large commit takes the memory of four chunks.
const (
	commitBytes                = 64 << 20
	fewestCommits, mostCommits = 4, 32
)

// NewScratch returns a Scratch that may use so many bytes of disk, in unlinked files in dir ("" is os.TempDir). At
// most streams buffers read ahead at once, and as many send chunks while they are written, with four chunks of
// memory each. The other buffers write to the disk.
func NewScratch(dir string, bytes int64, streams int) *Scratch {
	return &Scratch{
		disk: newDisk(dir, bytes), reads: make(waiting.Semaphore, streams), writes: make(waiting.Semaphore, streams),
		commits: upload.NewBudget(commitBytes, fewestCommits, mostCommits),
	}
}

// WithClusterChunks returns a Scratch that shares the memory and disk of s, and whose buffers use the cluster's
// chunk size. That applies only to a file that has the default chunk size and at most one chunk so far.
func (s *Scratch) WithClusterChunks() *Scratch {
	other := *s
	other.clusterChunks = true
	return &other
}

// KeepCopies makes the buffers keep local copies of the chunks that they send ahead, as long as less than so many
// bytes of the disk are in use, and less than half of it. Call it before the Scratch is used.
func (s *Scratch) KeepCopies(bytes int64) {
	s.copiesLeave = s.disk.Free() - min(bytes, s.disk.Free()/2)
}
