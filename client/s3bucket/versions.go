package s3bucket

import (
	"context"

	"github.com/dfs-go/dfs-go/client"
)

// LostByRestore returns the version of a key that the restore of another would destroy, or nil. While
// versioning is suspended, each write replaces the version null.
func LostByRestore(ctx context.Context, bucket client.Bucket, key, version string) (*client.Object, error) {
	const null = "null"
	config, err := bucket.Config(ctx)
	if err != nil || config.Versioning != client.VersioningSuspended || version == null {
		return nil, err
	}
	lost, err := bucket.Stat(ctx, key, null)
	switch client.CodeOf(err) {
	case client.ErrNoSuchVersion, client.ErrNoSuchKey: // the latter for a delete marker
		return nil, nil
	}
	return &lost, err
}
