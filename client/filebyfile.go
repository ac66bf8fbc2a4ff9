package client

import (
	"cmp"
	"context"
	"path"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// In a versioned bucket each file that comes or goes makes a version, so the NameNodes refuse to move, copy or delete
// a directory with content in one step, with ErrCrossDevice. The client then goes file by file, as mv does between
// file systems. When that fails, some files are done, and none is lost.

// filesAtOnce is how many requests are sent concurrently, so that they can share a Raft log entry.
const filesAtOnce = 32

type oneStep struct{} // the context key of InOneStep

// InOneStep returns a context in which a rename, a copy or a deletion is atomic or fails with
// ErrCrossDevice. Otherwise a directory that enters or leaves a versioned bucket goes file by file.
func InOneStep(ctx context.Context) context.Context { return context.WithValue(ctx, oneStep{}, true) }

// goesFileByFile tells whether a change that has failed with err is to be repeated file by file.
func goesFileByFile(ctx context.Context, err error) bool {
	return CodeOf(err) == ErrCrossDevice && ctx.Value(oneStep{}) == nil
}

// lstatAtVersion is Lstat that fails with ErrConflict unless the entry has the given version; 0 accepts any.
func (c *Client) lstatAtVersion(ctx context.Context, name string, version uint64) (Entry, error) {
	e, err := c.Lstat(ctx, name)
	matches := version == 0 || version == e.Version
	if err == nil && !matches {
		err = resultOf(dfs.Errorf(dfs.Conflict, "%s is not at the version that was asked for; look at it, then try again", name))
	}
	return e, err
}

// eachEntry calls do for each entry of a directory: concurrently for files, and one at a time for subdirectories. It
// stops at the first error.
func (c *Client) eachEntry(ctx context.Context, dir string, do func(Entry) error) error {
	group, groupCtx := errgroup.WithContext(ctx) // groupCtx ends when do has failed for a file
	group.SetLimit(filesAtOnce)
	for e, err := range c.List(ctx, dir) {
		switch {
		case err != nil: // returned below
		case e.IsDir():
			err = do(e)
		default:
			group.Go(func() error { return do(e) })
		}
		if err != nil || groupCtx.Err() != nil {
			return cmp.Or(group.Wait(), err, ctx.Err())
		}
	}
	return group.Wait()
}

// removeEmptied permanently deletes a directory whose content is gone. That is an ErrConflict if the directory holds
// snapshots; it then goes into the trash instead, unless options.Permanent forbids that.
func (c *Client) removeEmptied(ctx context.Context, dir string, options DeleteOptions) error {
	err := c.Delete(ctx, dir, DeleteOptions{Permanent: true, Prune: options.Prune, If: options.If})
	if CodeOf(err) == ErrConflict && !options.Permanent {
		return c.Delete(ctx, dir, DeleteOptions{Prune: options.Prune, If: options.If})
	}
	return err
}

// deleteFileByFile deletes the entries of a directory one by one, and then the directory.
func (c *Client) deleteFileByFile(ctx context.Context, name string, options DeleteOptions) error {
	dir, err := c.lstatAtVersion(ctx, name, options.If.Version)
	if err != nil {
		return err
	}
	options.If.Version = 0 // it is checked now, and does not apply to the entries
	err = c.eachEntry(ctx, dir.Path, func(e Entry) error {
		err := c.Delete(ctx, e.Path, DeleteOptions{Recursive: true, Permanent: options.Permanent, If: options.If})
		if CodeOf(err) == ErrNotFound { // another client was faster
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	return c.removeEmptied(ctx, dir.Path, options)
}

// The values for the parameter moves of placeFileByFile.
const asRename, asCopy = true, false

// placeFileByFile carries out a rename or a copy that the NameNode has refused to do in one step. placeOne renames or
// copies a single path, and may in turn come back here for a subdirectory.
func (c *Client) placeFileByFile(ctx context.Context, from, to string, how Placing, moves bool, placeOne func(from, to string, how Placing) error) error {
	source, err := c.lstatAtVersion(ctx, from, how.If.Version)
	if err != nil {
		return err
	}
	how.If.Version = 0 // it is checked now, and applies neither to the target nor to the entries

	// A file in a versioned bucket can have no hard links, so a hard-linked file is moved by a copy and a deletion.
	if moves && source.Links > 0 {
		if err := c.Copy(ctx, from, to, how); err != nil {
			return err
		}
		how.If.Version = source.Version // delete the source only if it has not changed meanwhile
		return c.Delete(ctx, from, DeleteOptions{Permanent: true, If: how.If})
	}
	// Delete a target that may be replaced, and try again with the free path.
	mayReplace := how.Replace || how.ReplaceAll
	if _, err := c.Lstat(ctx, to); err == nil && mayReplace {
		if err := c.Delete(ctx, to, DeleteOptions{Recursive: how.ReplaceAll, If: how.If}); err != nil {
			return err
		}
		return placeOne(from, to, Placing{If: how.If})
	}
	if !source.IsDir() {
		return resultOf(dfs.Errorf(dfs.CrossDevice, "%s cannot take the place of %s in one step; delete that first", from, to))
	}
	// Make the new directory, without the lifecycle rules of the old one, and then place its entries one by one.
	attributes := Attributes{source.Attributes.packed.Without(dfs.AttrLifecycle)}
	if !moves { // a copy must not weaken the redundancy that is set for its destination
		if attributes.packed, err = copiedAttributes(ctx, c, to, attributes.packed); err != nil {
			return err
		}
	}
	makeParents := !moves // Copy makes missing parents, and Rename does not
	if err := c.MkdirWith(ctx, to, MkdirOptions{Parents: makeParents, Attributes: attributes, If: how.If}); err != nil {
		return err
	}
	place := func(e Entry) error { return placeOne(e.Path, path.Join(to, path.Base(e.Path)), Placing{If: how.If}) }
	folder, err := c.folderFile(ctx, source.Path) // eachEntry does not see it
	if err != nil {
		return err
	}
	err = c.eachEntry(ctx, source.Path, place)
	if err == nil && folder != nil {
		err = place(*folder)
	}
	if err != nil || !moves {
		return err
	}
	return c.removeEmptied(ctx, source.Path, DeleteOptions{If: how.If})
}

// folderFile returns the empty file that is the S3 object "dir/" in a versioned bucket, or nil.
// List leaves it out, and Walk shows its attributes on the directory.
func (c *Client) folderFile(ctx context.Context, dir string) (*Entry, error) {
	name := path.Join(dir, dfs.AliasPrefix) // the file is named just "~s3~"
	if _, tooLong := dfs.ParsePath(name); tooLong != nil {
		return nil, nil
	}
	e, err := c.Lstat(ctx, name)
	if dfs.Hidden(err) { // missing, or not visible to the caller
		return nil, nil
	}
	isEmptyFile := e.Type == TypeFile && e.Size <= 0
	if err != nil || !isEmptyFile {
		return nil, err
	}
	return &e, nil
}
