package site

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"maps"
	"math"
	"path"
	"strings"
	"sync"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite/archive"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Destination is an offsite.Destination in a cluster.
type Destination struct {
	Client      *client.Client
	Path        string
	Replication *int // of all files; nil for their own
	Warn        func(message string)

	empty bool
}

// at returns where an entry goes, and a context that follows no link on the way.
func (d *Destination) at(ctx context.Context, e *archive.Entry) (context.Context, string) {
	return client.WithoutLinks(ctx), path.Join(d.Path, e.Path)
}

// Begin is part of offsite.Destination.
func (d *Destination) Begin(ctx context.Context, top *archive.Entry) (empty bool, err error) {
	if top.Type != archive.Directory {
		above, err := d.Client.RealPath(ctx, path.Dir(d.Path))
		d.Path = path.Join(above, path.Base(d.Path))
		return false, err
	}
	if d.Path, err = d.Client.RealPath(ctx, d.Path); err != nil {
		return false, err
	}
	if err := d.mkdir(ctx, d.Path, top); err != nil {
		return false, err
	}
	for _, err := range d.Client.List(ctx, d.Path) {
		return false, err
	}
	d.empty = true
	return true, nil
}

// Mkdir is part of offsite.Destination. An implicit directory comes with its first entry.
func (d *Destination) Mkdir(ctx context.Context, dir *archive.Entry, replace bool) error {
	ctx, name := d.at(ctx, dir)
	if !d.empty {
		switch there, err := d.Find(ctx, dir); {
		case err != nil:
			return err
		case there == nil || there.Type == archive.Directory:
		case !replace:
			return dfs.Errorf(dfs.Exists, "a file or a link is in its place; give --force to replace that")
		default:
			if err := d.Client.Delete(ctx, name, client.DeleteOptions{}); err != nil {
				return err
			}
		}
	}
	if dir.Implicit {
		return nil
	}
	return d.mkdir(ctx, name, dir)
}

// mkdir brings the storage policy at once, since it says how the files are written.
func (d *Destination) mkdir(ctx context.Context, name string, dir *archive.Entry) (err error) {
	options := client.MkdirOptions{Parents: true, Anchor: uint8(min(strings.Count(dir.Path, "/"), math.MaxUint8))}
	if policy, ok := dir.Attributes.Get(dfs.AttrStorage); ok {
		if options.Attributes, err = client.NewAttributes(map[string]string{dfs.AttrStorage: policy}); err != nil {
			return err
		}
	}
	return d.Client.MkdirWith(ctx, name, options)
}

// Find is part of offsite.Destination.
func (d *Destination) Find(ctx context.Context, e *archive.Entry) (*offsite.Existing, error) {
	ctx, name := d.at(ctx, e)
	if bucket, key, ok := d.object(e); ok {
		return findObject(ctx, bucket, key)
	}
	there, err := d.Client.Lstat(ctx, name)
	if client.CodeOf(err) == client.ErrNotFound {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	open := func() (offsite.ReaderAtCloser, error) { return d.Client.Open(ctx, name) }
	return &offsite.Existing{Type: there.Type, Size: there.Size, MTime: there.MTime, Target: there.Target(), Open: open}, nil
}

// attributesOf keeps the time as an attribute, since that of a commit cannot be chosen.
func attributesOf(e *archive.Entry) map[string]string {
	all := maps.Collect(e.Attributes.All())
	delete(all, dfs.AttrTarget)
	mtime := dfs.FormatTime(e.MTime)
	if all[dfs.AttrMTime] == "" && len(all) < dfs.MaxAttributes && len(e.Attributes)+len(dfs.AttrMTime+mtime)+2 <= dfs.MaxAttributeBytes {
		all[dfs.AttrMTime] = mtime
	}
	return all
}

// Write is part of offsite.Destination.
func (d *Destination) Write(ctx context.Context, e *archive.Entry, content offsite.Content, replace bool) error {
	ctx, name := d.at(ctx, e)
	attributes, err := client.NewAttributes(attributesOf(e))
	if err != nil {
		return err
	}
	if target, ok := e.Attributes.Get(dfs.AttrTarget); ok {
		return d.Client.Symlink(ctx, target, name, client.SymlinkOptions{Overwrite: replace, Attributes: attributes})
	}
	options := client.UploadOptions{Size: e.Size, ChunkSize: e.ChunkSize, Overwrite: replace, Attributes: attributes, Implicit: e.Path != ""}
	if options.Replication = d.Replication; d.Replication == nil && e.Replication != 0 && e.Replication != dfs.DefaultReplication {
		options.Replication = &e.Replication // the default makes do with fewer DataNodes
	}
	if hasHoles(e) && e.Key == nil {
		if err := d.writeSparse(ctx, name, e, content, options); err != errDense {
			return err
		}
		d.Warn("the holes of " + name + " are filled with zeros: they need feature level 6 and the grant write")
	}
	r, w := io.Pipe()
	var filler sync.WaitGroup
	var unreadable error // which the upload would only tell in other words
	filler.Go(func() {
		unreadable = writeDense(w, e, content)
		_ = w.CloseWithError(unreadable) // never fails
	})
	if bucket, key, ok := d.object(e); ok {
		_, err = bucket.Put(ctx, key, r, client.PutObjectOptions{UploadOptions: options})
	} else {
		_, err = d.Client.Upload(ctx, name, r, options)
	}
	_ = r.Close() // never fails
	if filler.Wait(); unreadable == io.ErrClosedPipe {
		return err
	}
	return cmp.Or(unreadable, err)
}

// object returns the key of an alias, from a directory on that exists.
func (d *Destination) object(e *archive.Entry) (_ client.Bucket, key string, ok bool) {
	switch {
	case e.Key == nil:
		return client.Bucket{}, "", false
	case strings.HasPrefix(*e.Key, dfs.MultipartDir+"/") || *e.Key == dfs.MultipartDir: // only at the top of a bucket is that no name
		return d.Client.Bucket(path.Join(d.Path, e.Parent())), *e.Key, true
	case e.Parent()+*e.Key == "":
		return d.Client.Bucket(path.Dir(d.Path)), path.Base(d.Path) + "/", d.Path != "/"
	}
	return d.Client.Bucket(d.Path), e.Parent() + *e.Key, true
}

// findObject is Find for an alias, whose name may have changed.
func findObject(ctx context.Context, bucket client.Bucket, key string) (*offsite.Existing, error) {
	there, err := bucket.Stat(ctx, key, "")
	if client.CodeOf(err) == client.ErrNoSuchKey {
		return nil, nil
	}
	return &offsite.Existing{Type: archive.File, Size: there.Size, MTime: there.MTime, Open: func() (offsite.ReaderAtCloser, error) {
		file, _, err := bucket.Open(ctx, key, "")
		if err == nil && file == nil {
			err = dfs.Errorf(dfs.IsDirectory, "it has become a directory")
		}
		return file, err
	}}, err
}

// writeDense fills the holes with zeros.
func writeDense(w io.Writer, e *archive.Entry, content offsite.Content) error {
	end := int64(0)
	fill := func(to int64) (err error) {
		if to > end {
			_, err = io.CopyN(w, zeros{}, to-end)
		}
		return err
	}
	for piece, err := range content {
		if err == nil {
			err = fill(piece.At)
		}
		if err == nil {
			_, err = w.Write(piece.Data)
		}
		if end = piece.At + int64(len(piece.Data)); err != nil {
			return err
		}
	}
	return fill(e.Size)
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// Finish is part of offsite.Destination. Without replace, it changes no attribute but the time,
// and no quota that is set.
func (d *Destination) Finish(ctx context.Context, dir *archive.Entry, replace bool) error {
	ctx, name := d.at(ctx, dir)
	there, err := d.Client.Lstat(ctx, name)
	if client.CodeOf(err) == client.ErrNotFound && dir.Implicit { // and empty
		err = d.Client.MkdirAll(ctx, name)
	}
	if err != nil {
		return err
	}
	if !dir.Implicit {
		if err := d.describe(ctx, there, dir, replace); err != nil {
			return err
		}
	}
	if dir.Quota == (dfs.Quota{}) {
		return nil
	}
	usage, err := d.Client.Usage(ctx, name)
	if err == nil && (replace || usage.Quota == client.Quota{}) {
		err = d.Client.SetQuota(ctx, name, client.Quota(dir.Quota))
	}
	if client.CodeOf(err) == client.ErrForbidden {
		d.Warn("the quota of " + name + " is not restored: " + err.Error())
		return nil
	}
	return err
}

func (d *Destination) describe(ctx context.Context, there client.Entry, dir *archive.Entry, replace bool) error {
	all := attributesOf(dir)
	// Lifecycle rules name their directory. Those that did not hold must not begin to by chance.
	if rules := dfs.LifecycleOf(dir.Inode, all[dfs.AttrLifecycle]); rules != nil {
		text, err := json.Marshal(dfs.NewLifecycle(there.Inode, rules))
		if all[dfs.AttrLifecycle] = string(text); err != nil {
			return err
		}
	} else if dfs.LifecycleOf(there.Inode, all[dfs.AttrLifecycle]) != nil {
		delete(all, dfs.AttrLifecycle)
	}
	for name := range there.Attributes.All() {
		if !replace && name != dfs.AttrMTime {
			delete(all, name)
		}
	}
	set, err := client.NewAttributes(all)
	if err != nil {
		return err
	}
	return d.Client.SetAttributes(ctx, there.Path, client.AttributeChange{Set: set, Inode: there.Inode})
}
