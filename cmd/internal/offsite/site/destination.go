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

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite/archive"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Destination is an offsite.Destination in a cluster.
type Destination struct {
	Client *client.Client
	Path   string
	Warn   func(message string)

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
	if err := d.Client.MkdirAll(ctx, d.Path); err != nil {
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
	return d.Client.MkdirWith(ctx, name, client.MkdirOptions{Parents: true, Anchor: uint8(min(strings.Count(dir.Path, "/"), math.MaxUint8))})
}

// Find is part of offsite.Destination.
func (d *Destination) Find(ctx context.Context, e *archive.Entry) (*offsite.Existing, error) {
	ctx, name := d.at(ctx, e)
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
	if e.Replication != 0 && e.Replication != dfs.DefaultReplication { // the default makes do with fewer DataNodes
		options.Replication = &e.Replication
	}
	if hasHoles(e) {
		if err := d.writeSparse(ctx, name, e, content, options); err != errDense {
			return err
		}
		d.Warn("the holes of " + name + " are filled with zeros: they need feature level 6 and the grant write")
	}
	return d.upload(ctx, name, e, content, options)
}

func (d *Destination) upload(ctx context.Context, name string, e *archive.Entry, content offsite.Content, options client.UploadOptions) error {
	w, err := d.Client.Create(ctx, name, options)
	if err != nil {
		return err
	}
	defer w.Abort()
	end := int64(0)
	fill := func(to int64) (err error) { // a hole, with zeros
		if to > end {
			_, err = io.CopyN(w, zeros{}, to-end)
		}
		return err
	}
	for piece, err := range content {
		if err = cmp.Or(err, fill(piece.At)); err == nil {
			_, err = w.Write(piece.Data)
		}
		if end = piece.At + int64(len(piece.Data)); err != nil {
			return err
		}
	}
	if err := fill(e.Size); err != nil {
		return err
	}
	return w.Close()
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
		text, err := json.Marshal(dfs.Lifecycle{Inode: there.Inode, Rules: rules})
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
