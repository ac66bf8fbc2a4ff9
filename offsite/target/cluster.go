package target

import (
	"bytes"
	"context"
	"path"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// Cluster is an archive.Store in a directory of a cluster. A runner needs the grants read and add.
type Cluster struct {
	Client      *client.Client
	Dir         string
	Replication *int     // nil for the default
	Throttle    Throttle // may be nil
}

func (c Cluster) failed(err error) error {
	if err == nil {
		return nil
	}
	return dfs.Errorf(dfs.CodeOf(err), "in the target's cluster: %w", err)
}

// Create makes the directory.
func (c Cluster) Create(ctx context.Context) error {
	_, err := c.Client.Stat(ctx, c.Dir)
	if client.CodeOf(err) == client.ErrNotFound {
		err = c.Client.MkdirAll(ctx, c.Dir)
	}
	return c.failed(err)
}

// Locate returns the ID of the cluster, and the directory.
func (c Cluster) Locate(ctx context.Context) (cluster, dir string, err error) {
	_, err = admin.New(c.Client).Whoami(ctx, admin.Current) // the client learns the cluster's ID from any response
	return c.Client.ClusterID(), c.Dir, c.failed(err)
}

// absent classifies the result of a request. It returns true and nil if err means that one name is missing from the
// archive. Otherwise it returns false and the error to report: nil for a nil err, and Unavailable if the archive's
// whole directory is gone, or hidden from the key.
func (c Cluster) absent(ctx context.Context, err error) (bool, error) {
	if client.CodeOf(err) != client.ErrNotFound {
		return false, c.failed(err)
	}
	if _, err := c.Client.Stat(ctx, c.Dir); err != nil {
		return false, dfs.Errorf(dfs.Unavailable, "%w", c.failed(err))
	}
	return true, nil
}

// inside returns a context that follows no symbolic links, and the path of name in the archive. Any key with the
// grant add could plant a link that leads out of the archive.
func (c Cluster) inside(ctx context.Context, name string) (context.Context, string) {
	return client.WithoutLinks(ctx), path.Join(c.Dir, name)
}

// List is part of archive.Store.
func (c Cluster) List(ctx context.Context, dir string) (all []archive.Object, _ error) {
	for e, err := range c.Client.List(c.inside(ctx, dir)) {
		if err != nil {
			absent, failure := c.absent(ctx, err)
			switch {
			case !absent:
				return nil, failure
			case len(all) == 0: // a missing directory is empty
				return nil, nil
			}
			// The directory has vanished during the listing.
			return nil, dfs.Errorf(dfs.Unavailable, "%w", c.failed(err))
		}
		o := archive.Object{Dir: dir, Name: e.Name, Size: e.Size, Stored: e.MTime}
		if _, backdated := e.Attributes.Get(dfs.AttrMTime); backdated {
			o.Stored = time.Time{} // the uploader has chosen the time, so it proves nothing
		}
		if e.Type == client.TypeFile {
			all = append(all, o)
		}
	}
	return all, nil
}

// Get is part of archive.Store.
func (c Cluster) Get(ctx context.Context, o archive.Object, offset, length int64) ([]byte, error) {
	ctx, name := c.inside(ctx, o.Path())
	data := bytes.NewBuffer(make([]byte, 0, length))
	n, err := c.Client.ReadRange(ctx, name, data, offset, length)
	switch absent, err := c.absent(ctx, err); {
	case absent:
		return nil, dfs.Errorf(dfs.NotFound, "there is no %s", name)
	case err != nil:
		return nil, err
	case n < length:
		return nil, dfs.Errorf(dfs.Corrupt, "%s has become shorter", o.Path())
	}
	return data.Bytes(), nil
}

// Put is part of archive.Store.
func (c Cluster) Put(ctx context.Context, o archive.Object, data []byte, _ time.Time) error {
	ctx, name := c.inside(ctx, o.Path())
	_, err := c.Client.Upload(ctx, name, bytes.NewReader(data), client.UploadOptions{Size: o.Size, Replication: c.Replication, Throttle: c.Throttle})
	return c.failed(err)
}

// Delete is part of archive.Store.
func (c Cluster) Delete(ctx context.Context, o archive.Object) error {
	err := c.Client.Remove(c.inside(ctx, o.Path()))
	_, err = c.absent(ctx, err) // an object that is missing already is no error
	return err
}
