package site

import (
	"cmp"
	"context"
	"errors"
	"math"
	"path"
	"sort"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// This file restores files with holes, and hard links. Both may take several steps, so they are built under a
// temporary name and then renamed.

// errDense is the error of writeSparse for a file that has to be uploaded with zeros in place of its holes. None of
// the content has been read yet, so the caller can still use it.
var errDense = errors.New("holes cannot be kept")

// openFile is an offsite.OpenFile.
type openFile struct {
	*client.File
	data func() []client.Range // the ranges that are no holes, in order
}

// SkipHole returns the first offset at or after offset that has data, or math.MaxInt64 if only a hole follows.
func (f openFile) SkipHole(offset int64) int64 {
	data := f.data()
	i := sort.Search(len(data), func(i int) bool { return data[i].Offset+data[i].Length > offset })
	if i == len(data) {
		return math.MaxInt64
	}
	return max(offset, data[i].Offset)
}

// sequentialScratch returns the scratch for one draft that is written in ascending order, and so needs no local disk.
func sequentialScratch() *client.Scratch {
	const diskBytes, streams = 0, 1
	return client.NewScratch("", diskBytes, streams)
}

// place calls create to make a file under a temporary name, and then move to give the file its final name. After a
// failure it removes the temporary file.
func (d *Destination) place(ctx context.Context, name string, create, move func(partial string) error) error {
	partial := offsite.Partial(name)
	if !d.empty {
		_ = d.Client.Remove(ctx, partial) // left by an interrupted restore; if it stays, create fails
	}
	err := create(partial)
	if err == nil {
		err = move(partial)
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tidyTime)
		defer cancel()
		_ = d.Client.Remove(ctx, partial) // if this fails, the next restore removes it
	}
	return err
}

// renaming returns the usual move function for place. Unless unchanged.Version is 0, the file at name may be
// replaced only if it still has that version. A rename cannot check that, so the file is first deleted on that
// condition. In a versioned bucket that is not needed, because the replaced file stays as a version.
func (d *Destination) renaming(ctx context.Context, name string, replace bool, unchanged client.Condition) func(partial string) error {
	return func(partial string) error {
		if unchanged.Version == 0 {
			return d.Client.RenameWith(ctx, partial, name, client.Placing{Replace: replace})
		}
		versioned, err := d.keepsVersions(ctx, path.Dir(name))
		ctx := context.WithoutCancel(ctx) // an interrupt must not leave the place empty
		if err == nil && !versioned {
			err = d.Client.Delete(ctx, name, client.DeleteOptions{Permanent: true, If: unchanged})
		}
		if err != nil && dfs.CodeOf(err) != dfs.NotFound {
			return err
		}
		return d.Client.RenameWith(ctx, partial, name, client.Placing{Replace: versioned})
	}
}

// writeSparse writes a file with holes: it creates an empty file, extends it, and writes only the ranges that have
// data. It returns errDense if the cluster does not allow such edits.
func (d *Destination) writeSparse(ctx context.Context, name string, e *archive.Entry, content offsite.Content, options client.UploadOptions) error {
	move := d.renaming(ctx, name, options.Overwrite, options.If)
	options.If = client.Condition{} // the condition is about the file at name, so only move checks it
	create := func(partial string) error {
		options.Size = 0
		if _, err := d.Client.Upload(ctx, partial, strings.NewReader(""), options); err != nil {
			return err
		}
		entry, err := d.Client.Lstat(ctx, partial)
		if err != nil {
			return err
		}
		// Only a shared draft keeps holes: its Merge sends just the ranges that were written.
		draft, err := d.Client.EditShared(ctx, entry, nil, sequentialScratch())
		if err != nil {
			return err
		}
		defer draft.Close()
		// Commit the size on its own, to find out whether edits are allowed before any content is consumed.
		err = cmp.Or(draft.Grow(e.Size), draft.Merge(options.Attributes))
		if unsupported(err) {
			return errDense
		}
		if err != nil {
			return err
		}
		for byteRange, err := range content {
			if err == nil {
				_, err = draft.WriteAt(byteRange.Data, byteRange.At)
			}
			if err != nil {
				return err
			}
		}
		return draft.Merge(options.Attributes)
	}
	return d.place(ctx, name, create, move)
}

// unsupported tells whether err means that the access key, or the directory, allows no edit or hard link.
func unsupported(err error) bool {
	code := client.CodeOf(err)
	return code == client.ErrConflict || code == client.ErrForbidden || code == client.ErrCrossDevice
}

// Link is part of offsite.Destination. It makes e a hard link to the restored file at the path to. Where no hard link
// is allowed, it makes a copy, and returns an error that says so.
func (d *Destination) Link(ctx context.Context, e *archive.Entry, to string, how offsite.Replacing) error {
	ctx = client.WithoutLinks(ctx)
	to = path.Join(d.Path, to)
	var onlyCopied error
	link := func(name string) error {
		err := d.Client.Link(ctx, to, name, client.LinkOptions{})
		if client.CodeOf(err) == client.ErrNotFound { // its implicit directory does not exist yet
			err = cmp.Or(d.Client.MkdirAll(ctx, path.Dir(name)), d.Client.Link(ctx, to, name, client.LinkOptions{}))
		}
		if unsupported(err) {
			onlyCopied = posix.NotKept("as a copy of %.300q, and no hard link: %v", to, err)
			return d.Client.Copy(ctx, to, name, client.Placing{})
		}
		return err
	}
	err := d.put(ctx, e, how, func(name string, how offsite.Replacing) error {
		if how.Replace {
			move := d.renaming(ctx, name, how.Replace, client.Condition{Version: how.Version})
			return d.place(ctx, name, link, move)
		}
		return link(name)
	})
	if err == nil {
		err = d.setLastModified(ctx, e, !how.Replace)
	}
	return cmp.Or(err, onlyCopied)
}
