package client

import (
	"cmp"
	"context"
	"io"
	"path"
	"strings"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// byPath is a Bucket by requests that name paths. It serves clusters below feature level 6, those of
// releases up to 0.5.0, and reads keys that lead into a snapshot.
type byPath struct{ Bucket }

func (byPath) config(context.Context) (BucketConfig, error) { return BucketConfig{}, nil }

func needsLevel6(what string) error {
	return outcome(dfs.Errorf(dfs.Invalid, "%s needs feature level 6; see 'dfs admin upgrade status'", what))
}

// pathOf returns where an object is.
func (b byPath) pathOf(key string) (string, error) {
	for i, name := range strings.Split(strings.TrimSuffix(key, "/"), "/") {
		if dfs.CheckName(name) != nil || i == 0 && name == dfs.MultipartDir {
			return "", needsLevel6("a key that is no path")
		}
	}
	return path.Join(b.dir, key), nil
}

func isMissing(err error) bool {
	code := CodeOf(err)
	return code == ErrNotFound || code == ErrNotDirectory || code == ErrIsSymlink || code == ErrIsDirectory
}

// checkBucket returns ErrNoSuchBucket or nil.
func (b byPath) checkBucket(ctx context.Context) error {
	dir, err := b.c.Stat(ctx, b.dir)
	if isMissing(err) || err == nil && !dir.IsDir() {
		return outcome(dfs.Errorf(dfs.NoSuchBucket, "there is no bucket %s", b.dir))
	}
	return err
}

func (b byPath) find(ctx context.Context, ref protocol.ObjectRef, open *OpenOptions) (file *File, o Object, err error) {
	name, err := b.pathOf(ref.Key)
	folder := strings.HasSuffix(ref.Key, "/")
	switch {
	case err != nil || ref.VersionID > dfs.NullVersion:
		err = outcome(dfs.Errorf(dfs.NotFound, "nothing can have that key or version"))
	case open != nil && !folder:
		if file, err = b.c.OpenWith(WithoutLinks(ctx), name, *open); err == nil {
			o.Entry = file.Entry()
		}
	default:
		o.Entry, err = b.c.Stat(WithoutLinks(ctx), name)
	}
	if isMissing(err) || err == nil && (o.IsDir() != folder || o.Implicit) {
		return nil, Object{}, cmp.Or(b.checkBucket(ctx), outcome(dfs.Errorf(dfs.NoSuchKey, "there is no object %.200q in %s", ref.Key, b.dir)))
	}
	o.Key, o.Latest = ref.Key, true
	return file, o, err
}

func checkMatch(match dfs.ObjectMatch, e Entry) error {
	if !match.Holds(e.Attributes.packed, e.Version, e.Size, e.MTime) {
		return outcome(dfs.Errorf(dfs.Conflict, "%s does not match the condition; look at it, then try again", e.Path))
	}
	return nil
}

func (b byPath) store(ctx context.Context, terms *dfs.ObjectTerms, options UploadOptions, content io.Reader, write writer) (UploadResult, error) {
	name, err := b.pathOf(terms.Key)
	if terms.Lock != (dfs.ObjectLock{}) {
		err = needsLevel6("object lock")
	}
	if err == nil && terms.Match != (dfs.ObjectMatch{}) {
		var o Object
		if o, err = b.Stat(ctx, terms.Key, ""); err == nil {
			options.If.Version, err = o.Version, checkMatch(terms.Match, o.Entry)
		}
	}
	if err != nil {
		return UploadResult{}, err
	}
	options.Implicit, options.Anchor = true, uint8(1+strings.Count(strings.TrimSuffix(terms.Key, "/"), "/")) // too deep for that is too deep for a path
	if strings.HasSuffix(terms.Key, "/") {
		return UploadResult{Path: name}, b.storeFolder(ctx, name, options, content)
	}
	return write(name, options)
}

// storeFolder makes a directory an object.
func (b byPath) storeFolder(ctx context.Context, name string, options UploadOptions, content io.Reader) (err error) {
	switch n, err := io.CopyN(io.Discard, content, 1); {
	case n > 0:
		return needsLevel6("content under a key that ends in a slash")
	case err != io.EOF:
		return err
	}
	attributes := options.Attributes
	if options.Check != nil {
		err = options.Check()
	}
	if options.Describe != nil && err == nil {
		attributes, err = options.Describe()
	}
	if err != nil {
		return err
	}
	if dir, err := b.c.Stat(ctx, name); err == nil && dir.IsDir() && !dir.Implicit {
		if !options.Overwrite {
			return outcome(dfs.Errorf(dfs.Exists, "%s exists", name))
		}
		return b.c.SetAttributes(ctx, name, AttributeChange{Set: attributes, Remove: dir.Attributes.packed.OfObject(), Inode: dir.Inode})
	}
	if err = b.c.MkdirWith(ctx, name, MkdirOptions{Parents: true, Anchor: options.Anchor}); CodeOf(err) == ErrExists {
		return outcome(dfs.Errorf(dfs.NotDirectory, "%w", err))
	} else if err != nil {
		return err
	}
	return b.c.SetAttributes(ctx, name, AttributeChange{Set: attributes})
}

// maxRetries is how often a change begins again because another came between its look and itself.
const maxRetries = 32

func (b byPath) delete(ctx context.Context, ref protocol.ObjectRef, options DeleteObjectOptions) (DeletedObject, error) {
	return DeletedObject{VersionID: options.VersionID}, b.deletePath(ctx, ref, options)
}

func (b byPath) deletePath(ctx context.Context, ref protocol.ObjectRef, options DeleteObjectOptions) error {
	name, err := b.pathOf(ref.Key)
	if err != nil || ref.VersionID > dfs.NullVersion {
		return b.checkBucket(ctx) // there can be no such object
	}
	for range maxRetries {
		var e Entry
		if e, err = b.c.Lstat(ctx, name); isMissing(err) {
			return cmp.Or(b.checkBucket(ctx), outcome(dfs.Errorf(dfs.NoSuchKey, "%w", err)))
		} else if err != nil || e.IsDir() != strings.HasSuffix(ref.Key, "/") {
			return err
		}
		if err := checkMatch(options.Match.inside(), e); err != nil {
			return err
		}
		err = b.c.Delete(ctx, name, DeleteOptions{Permanent: !options.Trash, Prune: isObject(e), If: Condition{Version: e.Version}})
		if CodeOf(err) == ErrNotEmpty || isMissing(err) { // a directory that did not come through S3 goes only when it is empty
			return nil
		} else if CodeOf(err) != ErrConflict {
			break
		}
	}
	return err
}

func (b byPath) update(ctx context.Context, ref protocol.ObjectRef, change ObjectChange) (versionID string, err error) {
	if change.Retention != nil || change.Hold != nil {
		return "", needsLevel6("object lock")
	}
	for range maxRetries {
		var o Object
		if _, o, err = b.find(ctx, ref, nil); err == nil {
			err = b.c.SetAttributes(ctx, o.Path, AttributeChange{Set: change.Set, Remove: change.Remove, Inode: o.Inode})
		}
		if CodeOf(err) != ErrConflict {
			break
		}
	}
	return "", err
}

// isObject leaves out links, and directories that nobody has put through S3.
func isObject(e Entry) bool {
	_, put := e.Attributes.Get(dfs.AttrETag)
	return e.Type == TypeFile || e.IsDir() && put
}

// beyond is above every name, so a prefix with it is above all keys that have the prefix.
var beyond = strings.Repeat(string(utf8.MaxRune), dfs.MaxNameLength/utf8.UTFMax+1)

func (b byPath) list(ctx context.Context, options ListObjectsOptions, yield func(Object) bool) error {
	after, last := options.After, ""
	if strings.HasPrefix(after, options.Prefix) {
		if common := dfs.CommonPrefix(after, options.Prefix, options.Delimiter); common != "" {
			after = common + beyond
		}
	}
	err := b.walkPaths(WithoutLinks(ctx), options, after, func(e Entry) bool {
		common := dfs.CommonPrefix(e.Name, options.Prefix, options.Delimiter)
		switch {
		case common == "":
			return !isObject(e) || yield(Object{Entry: e, Key: e.Name, Latest: true})
		case common == last:
			return true
		}
		last = common
		return yield(Object{Key: common, Prefix: true})
	})
	if isMissing(err) && strings.Contains(options.Prefix, "/") {
		return b.checkBucket(ctx)
	}
	return err
}

// walkPaths yields what is in the bucket, but for uploads, with its key as the Name. It begins in the
// directory of the prefix, which may be all that the caller can read.
func (b byPath) walkPaths(ctx context.Context, options ListObjectsOptions, after string, yield func(Entry) bool) error {
	dir, rest := path.Split(options.Prefix)
	from, within := strings.CutPrefix(after, dir)
	if _, err := b.pathOf(dir); dir != "" && err != nil || !within && after > dir {
		return nil
	}
	if !within {
		if from = ""; rest == "" { // the directory itself comes first
			e, err := b.c.Lstat(ctx, path.Join(b.dir, dir))
			if e.Name = dir; err != nil || e.IsDir() && !yield(e) {
				return err
			}
		}
	}
	for again := true; again; {
		again = false
		for e, err := range b.c.Walk(ctx, path.Join(b.dir, dir), WalkOptions{Prefix: rest, After: from, Shallow: options.Delimiter == "/", Page: options.Page}) {
			if e.Name = dir + e.Name; strings.HasPrefix(e.Name, dfs.MultipartDir+"/") {
				from, again = dfs.MultipartDir+"/"+beyond, true
				break
			}
			if err != nil || !yield(e) {
				return err
			}
		}
	}
	return nil
}
