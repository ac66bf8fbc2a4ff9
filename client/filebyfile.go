package client

import (
	"cmp"
	"context"
	"path"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// In a versioned bucket each file that comes or goes makes a version, so the NameNodes refuse to move,
// copy or delete a directory with content in one step. The client then goes file by file, as mv does
// between file systems. When that fails, some files are done, and none is lost.

// filesAtOnce is how many requests are sent concurrently, so that they can share a Raft log entry.
const filesAtOnce = 32

type oneStep struct{}

// InOneStep returns a context in which a rename, a copy or a deletion is atomic or fails with
// ErrCrossDevice. Otherwise a directory that enters or leaves a versioned bucket goes file by file.
func InOneStep(ctx context.Context) context.Context { return context.WithValue(ctx, oneStep{}, true) }

// goesFileByFile tells whether err is that refusal, and the caller has not asked for InOneStep.
func goesFileByFile(ctx context.Context, err error) bool {
	return CodeOf(err) == ErrCrossDevice && ctx.Value(oneStep{}) == nil
}

// top returns the entry at the top of a file-by-file change. It fails with ErrConflict if the entry does not have
// the version that the condition requires.
func (c *Client) top(ctx context.Context, name string, condition Condition) (Entry, error) {
	e, err := c.Lstat(ctx, name)
	if err == nil && condition.Version != 0 && condition.Version != e.Version {
		err = resultOf(dfs.Errorf(dfs.Conflict, "%s is not at the version that was asked for; look at it, then try again", name))
	}
	return e, err
}

// eachEntry calls do for what is in a directory: for files side by side, for directories one by one.
func (c *Client) eachEntry(ctx context.Context, dir string, do func(Entry) error) error {
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(filesAtOnce)
	for e, err := range c.List(ctx, dir) {
		if err == nil && e.IsDir() {
			err = do(e)
		} else if err == nil {
			group.Go(func() error { return do(e) })
		}
		if err != nil || failed.Err() != nil {
			return cmp.Or(group.Wait(), err, ctx.Err())
		}
	}
	return group.Wait()
}

// removeEmptied deletes a directory whose content is gone. One that holds snapshots goes into the trash.
func (c *Client) removeEmptied(ctx context.Context, dir string, options DeleteOptions) error {
	err := c.Delete(ctx, dir, DeleteOptions{Permanent: true, Prune: options.Prune, If: options.If})
	if CodeOf(err) == ErrConflict && !options.Permanent {
		return c.Delete(ctx, dir, DeleteOptions{Prune: options.Prune, If: options.If})
	}
	return err
}

func (c *Client) deleteFileByFile(ctx context.Context, name string, options DeleteOptions) error {
	dir, err := c.top(ctx, name, options.If)
	if options.If.Version = 0; err != nil { // the version applies only to the top, and is checked now
		return err
	}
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

// placeFileByFile carries out a rename (if moves is set) or a copy that the NameNode has refused to do in one step.
// The function one renames or copies a single path, and may in turn come back here for a subdirectory.
func (c *Client) placeFileByFile(ctx context.Context, from, to string, how Placing, moves bool, one func(from, to string, how Placing) error) error {
	source, err := c.top(ctx, from, how.If)
	if how.If.Version = 0; err != nil { // the version applies only to the top, and is checked now
		return err
	}
	if source.Links > 0 && moves { // a hard-linked file is moved by a copy and a deletion
		if err := c.Copy(ctx, from, to, how); err != nil {
			return err
		}
		how.If.Version = source.Version
		return c.Delete(ctx, from, DeleteOptions{Permanent: true, If: how.If})
	}
	if _, err := c.Lstat(ctx, to); err == nil && (how.Replace || how.ReplaceAll) { // delete the target, then try again
		if err := c.Delete(ctx, to, DeleteOptions{Recursive: how.ReplaceAll, If: how.If}); err != nil {
			return err
		}
		return one(from, to, Placing{If: how.If})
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
	if err := c.MkdirWith(ctx, to, MkdirOptions{Parents: !moves, Attributes: attributes, If: how.If}); err != nil {
		return err
	}
	place := func(e Entry) error { return one(e.Path, path.Join(to, path.Base(e.Path)), Placing{If: how.If}) }
	folder, err := c.folderFile(ctx, source.Path)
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
	if err != nil || e.Type != TypeFile || e.Size > 0 {
		return nil, err
	}
	return &e, nil
}
