package client

import (
	"cmp"
	"context"
	"path"
	"strings"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Requests by key see only the present. A key that leads into a snapshot is therefore read as a path.

// inSnapshot tells whether a key that no object has may still lead into a snapshot.
func inSnapshot(key string) bool { return strings.Contains("/"+key, "/"+dfs.SnapshotDir+"/") }

// isPath tells whether a key names a path in its bucket, outside the multipart uploads.
func isPath(key string) bool {
	for i, name := range strings.Split(strings.TrimSuffix(key, "/"), "/") {
		if dfs.CheckName(name) != nil || i == 0 && name == dfs.MultipartDir {
			return false
		}
	}
	return true
}

func isMissing(err error) bool {
	code := CodeOf(err)
	return code == ErrNotFound || code == ErrNotDirectory || code == ErrIsSymlink || code == ErrIsDirectory
}

// checkBucket returns ErrNoSuchBucket or nil.
func (b Bucket) checkBucket(ctx context.Context) error {
	dir, err := b.c.Stat(ctx, b.dir)
	if isMissing(err) || err == nil && !dir.IsDir() {
		return resultOf(dfs.Errorf(dfs.NoSuchBucket, "there is no bucket %s", b.dir))
	}
	return err
}

// findInSnapshot is Bucket.find for a key inside a snapshot. It follows no symbolic link.
func (b Bucket) findInSnapshot(ctx context.Context, ref protocol.ObjectRef, open *OpenOptions) (file *File, o Object, err error) {
	name := path.Join(b.dir, ref.Key)
	folder := strings.HasSuffix(ref.Key, "/")
	switch {
	case !isPath(ref.Key) || ref.VersionID > dfs.NullVersion: // in a snapshot, an object has no version but "null"
		err = resultOf(dfs.Errorf(dfs.NotFound, "nothing can have that key or version"))
	case open != nil && !folder:
		if file, err = b.c.OpenWith(WithoutLinks(ctx), name, *open); err == nil {
			o.Entry = file.Entry()
		}
	default:
		o.Entry, err = b.c.Stat(WithoutLinks(ctx), name)
	}
	// A key ends in a slash exactly if it names a directory, and a directory that was made only as a parent is no
	// object.
	if isMissing(err) || err == nil && (o.IsDir() != folder || o.Implicit) {
		return nil, Object{}, cmp.Or(b.checkBucket(ctx), resultOf(dfs.Errorf(dfs.NoSuchKey, "there is no object %.200q in %s", ref.Key, b.dir)))
	}
	o.Key, o.Latest = ref.Key, true
	return file, o, err
}

// isObject leaves out links, and directories that nobody has put through S3.
func isObject(e Entry) bool {
	_, put := e.Attributes.Get(dfs.AttrETag)
	return e.Type == TypeFile || e.IsDir() && put
}

// beyond sorts after every name. So a listing that resumes after prefix+beyond skips all keys with that prefix.
var beyond = strings.Repeat(string(utf8.MaxRune), dfs.MaxNameLength/utf8.UTFMax+1)

// listInSnapshot is List for a prefix inside a snapshot. It walks the paths, and groups them into common prefixes.
func (b Bucket) listInSnapshot(ctx context.Context, options ListObjectsOptions, yield func(Object) bool) error {
	after, last := options.After, ""              // last is the common prefix that was yielded last
	if strings.HasPrefix(after, options.Prefix) { // resume behind all keys of a common prefix that was listed
		if common := dfs.CommonPrefix(after, options.Prefix, options.Delimiter); common != "" {
			after = common + beyond
		}
	}
	err := b.walkPaths(WithoutLinks(ctx), options, after, func(e Entry) bool {
		common := dfs.CommonPrefix(e.Name, options.Prefix, options.Delimiter)
		switch {
		case common == "":
			return !isObject(e) || yield(Object{Entry: e, Key: e.Name, Latest: true})
		case common == last: // yielded already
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

// walkPaths yields what is in the bucket, except for the directory of multipart uploads, with its key as the Name.
// It begins in the directory of the prefix, which may be all that the caller can read.
func (b Bucket) walkPaths(ctx context.Context, options ListObjectsOptions, after string, yield func(Entry) bool) error {
	dir, rest := path.Split(options.Prefix)
	from, within := strings.CutPrefix(after, dir)            // within: the listing resumes inside dir, behind from
	if dir != "" && !isPath(dir) || !within && after > dir { // dir cannot exist, or the listing has passed it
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
	for again := true; again; { // the walk is begun again to jump over the multipart uploads
		again = false
		for e, err := range b.c.Walk(ctx, path.Join(b.dir, dir), WalkOptions{Prefix: rest, After: from, Shallow: options.Delimiter == "/", Page: options.Page, PastClosed: true}) {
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
