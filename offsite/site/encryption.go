package site

import (
	"context"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// requiresEncryption tells whether a cluster requires encryption at rest.
func requiresEncryption(ctx context.Context, c *client.Client) (bool, error) {
	group, err := admin.New(c).Leader(ctx)
	if refused(err) {
		return false, nil
	}
	return group.EncryptionRequired, err
}

// warnIfPlain warns before the files of an encrypted cluster go into one that may store them in plain.
func (d *Destination) warnIfPlain(ctx context.Context, point *archive.Point) error {
	if !point.RequiresEncryption {
		return nil
	}
	required, err := requiresEncryption(ctx, d.Client)
	if err == nil && !required {
		d.Warn("this is a copy of a cluster that required encryption at rest, and this cluster does not: the files may be stored in plain; see 'dfs admin encryption status'")
	}
	return err
}
