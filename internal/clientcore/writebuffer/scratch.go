package writebuffer

import (
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
)

// Scratch is the local memory and disk that Buffers share. It is safe for concurrent use.
type Scratch struct {
	disk    *Disk
	reads   waiting.Semaphore // to read ahead
	writes  waiting.Semaphore // to send what is written at once
	commits *upload.Budget    // of buffers that do not stream

	clusterChunks bool
	copiesLeave   int64 // bytes of the disk that copies of sent chunks leave free; 0 for no copies
}

// The buffers that send their changes from the disk share a budget of memory. A large one takes four chunks of it.
const (
	commitBytes                = 64 << 20
	fewestCommits, mostCommits = 4, 32
)

// NewScratch allows so many bytes in files without a name in dir, where "" is os.TempDir. So many
// buffers at once read ahead, and as many send while they are written, with four chunks of memory
// each. The others use the disk.
func NewScratch(dir string, bytes int64, streams int) *Scratch {
	return &Scratch{
		disk: newDisk(dir, bytes), reads: make(waiting.Semaphore, streams), writes: make(waiting.Semaphore, streams),
		commits: upload.NewBudget(commitBytes, fewestCommits, mostCommits),
	}
}

// WithClusterChunks returns a Scratch with the same memory and disk, whose buffers give chunks of
// the cluster's size to a file that has the default size of chunks, and no more than one of them yet.
func (s *Scratch) WithClusterChunks() *Scratch {
	other := *s
	other.clusterChunks = true
	return &other
}

// KeepCopies has the buffers of a new Scratch keep local copies of the chunks that they send ahead, while it holds
// less than so many bytes. Those are at most half of what it allows.
func (s *Scratch) KeepCopies(bytes int64) {
	s.copiesLeave = s.disk.Free() - min(bytes, s.disk.Free()/2)
}
