package client

import (
	"cmp"
	"context"
	"io"

	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// UploadOptions say how a file is stored. The zero value is fine.
type UploadOptions struct {
	Size        int64 // bytes that will come, -1 when unknown; saves requests, need not be exact
	Replication *int  // nil: the default of the cluster
	ChunkSize   int64 // bytes; 0: the default of the cluster, or what a larger file needs
	Overwrite   bool  // replace a file that exists; it stays readable until the upload is complete
	Buffers     int   // chunks in memory at most; 0: one more than Config.Parallelism
	// ExactSize promises that no less than Size will come. A file that cannot fit is then refused with
	// ErrNoSpace before it fills the cluster, unless its directory compresses or deduplicates.
	ExactSize bool
	// Borrow, when set, is asked for the memory of each chunk beyond the first, so that uploads can
	// share a budget. It must not block, and returns nil to refuse. GiveBack is called as soon as one
	// of the upload's chunks is stored.
	Borrow func(bytes int64) (giveBack func())
	// AwaitBuffer, when set, takes the place of Borrow in Upload and Create, and is asked for the memory of every
	// chunk. It may block, and its error aborts the upload. With AwaitBuffer the upload has only 256 KiB of its own,
	// and gives each buffer back within seconds, however slow its source is. To that end it parks the bytes of a slow
	// source on DataNodes until they fill a chunk, and so writes them twice. A Journal then saves no work.
	AwaitBuffer func(ctx context.Context, bytes int64) (giveBack func(), err error)
	// BeforeSending, when set, is called by Compose before it takes memory for bytes that it cannot
	// share. It may block. Its error gives the upload up.
	BeforeSending func() error
	// Check, when set, is asked when all has been read, before the file appears:
	// its error gives the upload up. See Source.
	Check func() error
	// Progress is called with the number of bytes that have just become durable, from several goroutines at once.
	// It must not block.
	Progress func(bytes int64)
	// Throttle, when set, is called before a chunk is sent, and may block to limit the bandwidth. Its error ends
	// the upload. Chunks that are skipped thanks to the Journal do not count.
	Throttle func(ctx context.Context, bytes int64) error

	// Journal names a local file in which the upload notes what is safe. When it is interrupted,
	// another Upload of the same bytes with the same Journal goes on from there, until the
	// cluster gives the upload up (after an hour). The file is removed in the end.
	Journal string

	// Late has the path resolved by the commit, so that the last writer wins. Otherwise an upload fails when
	// somebody changes the file meanwhile. Each of the fields below implies Late.
	Late       bool
	If         Condition // must hold at the commit
	Attributes Attributes
	// Inode, if not 0, selects an existing file that gets the content, and keeps its identity and attributes. That
	// file must be at the path, or be pinned by a session.
	Inode    uint64
	Implicit bool   // the parents that are made can be removed by DeleteOptions.Prune
	Consume  string // a directory that is deleted for good in the same step
	// Anchor, if not 0, requires that the directory so many levels above the file exists; 1 is the parent. Otherwise
	// the error is ErrNotFound.
	Anchor uint8
	// Describe, when set, is called after Check, and its result replaces Attributes. So the attributes can depend on
	// the content, as a hash does. It may be called more than once.
	Describe func() (Attributes, error)

	appends bool                  // set by Append: the bytes go behind the end of the file
	object  *dfs.ObjectConditions // set by Bucket: the S3 key and the conditions of the write
}

// replaceContentOf changes the options so that the upload gives an existing file new content. The file keeps its
// inode, chunk size and replication.
func (o *UploadOptions) replaceContentOf(file Entry) {
	o.Inode = cmp.Or(o.Inode, file.Inode)
	o.ChunkSize = cmp.Or(o.ChunkSize, file.ChunkSize)
	o.Overwrite = true
	o.Replication = nil
	if file.Type == TypeFile {
		o.Replication = upload.KeptReplication(file.Replication)
	}
}

// toInternal converts the options to those of the internal package upload.
func (o *UploadOptions) toInternal() upload.Options {
	options := upload.Options{
		Size: o.Size, ExactSize: o.ExactSize, Replication: o.Replication, ChunkSize: o.ChunkSize, Overwrite: o.Overwrite, Buffers: o.Buffers, Borrow: o.Borrow,
		AwaitBuffer: o.AwaitBuffer, Check: o.Check, Progress: o.Progress, Throttle: o.Throttle, Journal: o.Journal,
		Late: o.Late, If: dfs.Condition(o.If), Attributes: o.Attributes.packed, Inode: o.Inode,
		Implicit: o.Implicit, Consume: o.Consume, Anchor: o.Anchor, Append: o.appends, Object: o.object,
	}
	if o.Describe != nil {
		options.Describer = describer(o.Describe)
	}
	return options
}

// describer is an upload.Describer that, unlike a closure, costs no allocation.
type describer func() (Attributes, error)

func (d describer) Describe() (dfs.Attributes, error) {
	attributes, err := d()
	return attributes.packed, err
}

// UploadResult says what became of an upload that is complete.
type UploadResult struct {
	Path        string `json:"path"`
	Size        int64  `json:"size"`
	Chunks      int    `json:"chunks"`
	Replication int    `json:"replication"` // replicas wanted of each chunk
	// UnderReplicated counts the chunks that have fewer replicas than wanted
	// for the moment: LeastReplicas, or a few more. The cluster makes the rest
	// as soon as it can.
	UnderReplicated int `json:"under_replicated"`
	LeastReplicas   int `json:"least_replicas,omitempty"` // the fewest replicas among those chunks

	Version uint64 `json:"version,omitempty"` // the new Entry.Version of the file
	Resumed int64  `json:"resumed,omitempty"` // bytes not sent again thanks to the Journal

	VersionID string `json:"version_id,omitempty"` // of an object that Bucket has stored in a versioned bucket
	// Sent is how many bytes went to DataNodes, counting one replica. Compression and dedup keep
	// it below Size.
	Sent int64 `json:"sent"`
}

// Upload stores what r gives, to its end, as the file path. The file appears whole when Upload returns nil, and not
// at all when it fails; the one exception is ErrUnknownOutcome, when the response to the last request was lost.
// Memory is bounded by the chunk size times (parallelism + 1), and 64 KiB: unless Size announces more, Upload reads
// the first 64 KiB before it sends any request, because a file of at most that size takes less work.
//
// When ctx ends, Upload returns without waiting for a Read of r that blocks.
func (c *Client) Upload(ctx context.Context, name string, r io.Reader, options UploadOptions) (UploadResult, error) {
	path, err := dfs.ParsePath(name)
	if err != nil {
		return UploadResult{}, resultOf(err)
	}
	result, err := c.upload(ctx, path, r, options, nil)
	return result, resultOf(err)
}

// upload stores a file. A file that is not small first waits for a slot in the budget large; nil means no limit.
func (c *Client) upload(ctx context.Context, path dfs.Path, r io.Reader, options UploadOptions, large *upload.Budget) (UploadResult, error) {
	result, err := c.uploads.Store(ctx, path, r, options.toInternal(), large)
	return UploadResult(result), err
}
