package client

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Bucket is a directory as S3 sees it: its files are objects, named by keys. A key is any UTF-8, and
// is never cleaned. One that cannot be a path, like "a//b", or "a" beside "a/b", is an ordinary
// file whose name begins with "~s3~". Symbolic links in a bucket are no objects.
type Bucket struct {
	c   *Client
	dir string
}

// Bucket returns a directory as a bucket. It sends no request.
func (c *Client) Bucket(dir string) Bucket { return Bucket{c, dir} }

// The states of versioning. A bucket that was never versioned has "".
const (
	VersioningEnabled   = "enabled"
	VersioningSuspended = "suspended"
)

// DefaultRetention is what a new version gets unless it brings its own: a Mode, and Days or Years.
// The zero value is none.
type DefaultRetention struct {
	Mode  string `json:"mode,omitempty"`
	Days  int    `json:"days,omitempty"`
	Years int    `json:"years,omitempty"`
}

// BucketConfig is what the cluster enforces on every write to a bucket, by whatever client.
type BucketConfig struct {
	Path             string           `json:"path,omitempty"` // of the versioned directory; "" if there is none
	Versioning       string           `json:"versioning,omitempty"`
	ObjectLock       bool             `json:"object_lock,omitempty"`
	DefaultRetention DefaultRetention `json:"default_retention,omitzero"`
}

// Config returns the settings of the bucket, or of the versioned directory that it is in. It need not
// exist.
func (b Bucket) Config(ctx context.Context) (BucketConfig, error) {
	var reply protocol.Bucket
	err := b.c.about(ctx, protocol.GetBucket, b.dir, namenodes.FollowLast, &reply, nil)
	return BucketConfig{reply.Path, reply.Versioning, reply.ObjectLock, DefaultRetention(reply.Default)}, err
}

// SetVersioning enables versioning, which needs the right to write, or suspends it, which needs the
// right own. Errors: ErrConflict for suspending with object lock;
// ErrInvalid when a directory above or below is versioned.
func (b Bucket) SetVersioning(ctx context.Context, enabled bool) error {
	if enabled {
		return b.configure(ctx, dfs.BucketConfig{Versioning: VersioningEnabled})
	}
	return b.configure(ctx, dfs.BucketConfig{Versioning: VersioningSuspended})
}

// SetObjectLock enables object lock, for ever, and replaces the default retention. It needs the right
// own. Errors: ErrConflict unless versioning is enabled.
func (b Bucket) SetObjectLock(ctx context.Context, retention DefaultRetention) error {
	return b.configure(ctx, dfs.BucketConfig{ObjectLock: true, Default: dfs.DefaultRetention(retention)})
}

func (b Bucket) configure(ctx context.Context, config dfs.BucketConfig) error {
	return b.c.post(ctx, protocol.SetBucket, b.dir, namenodes.FollowLast, nil, func(path string) any {
		return protocol.Bucket{Path: path, BucketConfig: config}
	})
}

// HasLevel tells whether the cluster has reached a feature level. On an error it returns false. Once a level is
// known to be reached, it sends no more requests for that level.
func (c *Client) HasLevel(ctx context.Context, level uint64) (bool, error) {
	reached, err := c.names.Reached(ctx, level)
	return reached, resultOf(err)
}
