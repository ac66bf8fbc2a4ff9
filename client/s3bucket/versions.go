package s3bucket

import (
	"context"

	"github.com/dfs-go/dfs-go/client"
)

// LostByRestore returns the version of a key that restoring the given version would destroy, or nil. A restore is a
// write, and while versioning is suspended, each write replaces the version with the ID "null".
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
