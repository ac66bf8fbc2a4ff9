package site

import (
	"context"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// requiresEncryption tells whether a cluster requires encryption at rest. It returns false if the cluster refuses
// to tell.
func requiresEncryption(ctx context.Context, c *client.Client) (bool, error) {
	group, err := admin.New(c).Leader(ctx)
	if refused(err) {
		return false, nil
	}
	return group.EncryptionRequired, err
}

// refuseUnencrypted refuses to restore the copy of a cluster that required encryption at rest into one that does
// not.
func (d *Destination) refuseUnencrypted(ctx context.Context, point *archive.Point) error {
	if !point.RequiresEncryption || d.Unencrypted {
		return nil
	}
	required, err := requiresEncryption(ctx, d.Client)
	if err != nil || required {
		return err
	}
	return dfs.Errorf(dfs.Invalid, "this is a copy of a cluster that required encryption at rest, and this cluster does not; run 'dfs admin encryption require' first, or give --unencrypted")
}
