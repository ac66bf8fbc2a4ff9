package upload

import (
	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Upload is a file in the making. Copies of a Table share their uploads, so to change one, store a changed copy.
type Upload struct {
	Parent      uint64 // inode of the directory, so that the upload moves with it
	Name        string
	Base        uint64 // version of the file that had this name when the upload began; 0 for none
	Overwrite   bool
	Replication int
	ChunkSize   int64
	Touched     int64 // clock at the last sign of life
	Allocated   []Allocation
	Sealed      []dfs.ChunkID // chunks named by commits so far, in file order
	Size        int64         // bytes sealed
	Promised    int           // allocated chunks that no node holds
	Key         dfs.KeyID     // the access key that began it; "" for the operator
	Late        dfs.Path      // unless zero, the target path, resolved only at the commit; then there is no Parent or Base
	Object      string        // the S3 key, if Late is a bucket
	Claimed     []dfs.ChunkID // chunks of other files that it holds, and that its commit may name
	Dedup       bool          // it has claimed a chunk, or has one with a digest

	OwnReplication bool // a user has chosen the Replication
}

// Allocation is a chunk that was allocated and where it should go.
type Allocation struct {
	ID      dfs.ChunkID
	Targets []chunk.NodeNum
}

// CheckPosition makes sure that a commit may name count chunks from a position in the file on. The position must be
// the end of the chunks sealed so far, or 0 to begin anew.
func (u *Upload) CheckPosition(id dfs.UploadID, position, count int) error {
	if position != 0 && position != len(u.Sealed) {
		return dfs.Errorf(dfs.Conflict, "upload %s is being committed by two callers at once; ask for the file to see the outcome", id)
	}
	if position+count > dfs.MaxChunksPerFile {
		return dfs.Errorf(dfs.TooLarge, "a file has at most %d chunks; choose a larger chunk size", dfs.MaxChunksPerFile)
	}
	return nil
}

// Pool is a run of chunk IDs that are reserved in advance for files of one chunk each. A chunk that no file has
// got yet has the pool's ID as its Upload.
type Pool struct {
	First    dfs.ChunkID
	Reserved int // how many chunks, from First on
	Left     int // how many of them no file has got yet
	// Touched is the clock at the reservation. Use of the pool does not renew it, so that chunks which were handed
	// out and never committed do expire.
	Touched int64
}

// Summary is an upload or a pool that may expire.
type Summary struct {
	ID      dfs.UploadID
	Pool    bool
	Touched int64 // clock, in milliseconds, of its last sign of life; of a pool, of its reservation
	Chunks  int   // chunks that were allocated or reserved
	Stored  int   // allocated chunks that some DataNode holds; 0 for a pool
	Sealed  int   // chunks that it has named or adopted
}

// Gone is the rejection for an upload that is not open.
func Gone(id dfs.UploadID) error {
	return dfs.Errorf(dfs.NotFound, "there is no upload %s: it was committed, given up or has expired; start the upload again", id)
}
