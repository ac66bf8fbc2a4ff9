package download

import (
	"context"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// A versioned bucket keeps a file that is replaced or deleted as a noncurrent version. That is another
// inode with the same chunks and content version, so a reader has to find it to renew its access tokens.

// Object names a file by its bucket and key. The zero value leaves that to its path.
type Object struct{ Bucket, Key string }

// describer asks the NameNode for some extents of the file with an inode, or of that at the path if it is 0.
type describer func(ctx context.Context, inode uint64) (protocol.File, error)

// describeContent returns the file as it is now, or the noncurrent version that has the bytes of v if
// the file has them no more. It is no error that neither exists.
func (v *Version) describeContent(ctx context.Context, describe describer) (file protocol.File, exists bool, err error) {
	file, err = describe(ctx, v.pinned)
	switch dfs.CodeOf(err) {
	case "", dfs.NotFound, dfs.IsDirectory, dfs.NotDirectory, dfs.IsSymlink, dfs.Conflict:
		exists = err == nil
	default:
		return file, false, err
	}
	if v.follows || exists && holdsBytesOf(&file, &v.File) {
		return file, exists, nil
	}
	noncurrent, found, err := v.describeNoncurrent(ctx, describe)
	if found {
		return noncurrent, true, nil
	}
	return file, exists, err
}

// describeNoncurrent returns the noncurrent version that has the content of v, as if it were v's file.
// An error means that it may be found later.
//
// The user of a gateway may have no right to versions, as the readers of a public bucket have not. That
// user was allowed to begin this download, and still may ask for its path. So the gateway looks with its
// own credential, and uses nothing but the locations of the content that it was sending already.
func (v *Version) describeNoncurrent(ctx context.Context, describe describer) (file protocol.File, found bool, err error) {
	file, found, err = v.findNoncurrent(ctx, describe)
	if err != nil && dfs.BehalfIn(ctx) != "" {
		file, found, err = v.findNoncurrent(dfs.OnBehalf(ctx, ""), describe)
	}
	if err != nil && !isFinal(err) {
		return file, false, err
	}
	file.Inode = v.File.Inode
	return file, found && err == nil, nil
}

// isFinal tells whether asking again would get the same rejection.
func isFinal(err error) bool {
	switch dfs.CodeOf(err) {
	case dfs.Unavailable, dfs.Timeout, dfs.OverLimit, dfs.Internal:
		return false
	}
	return true
}

func (v *Version) findNoncurrent(ctx context.Context, describe describer) (file protocol.File, found bool, err error) {
	object, err := v.object(ctx)
	if err != nil || object.Key == "" {
		return file, false, err
	}
	var previous protocol.ObjectPage
	for {
		page, err := v.d.Names.Versions(ctx, object.Bucket, object.Key, previous)
		if err != nil {
			return file, false, err
		}
		for _, o := range page.Objects {
			hidden := o.Latest && o.Inode == v.File.Inode // it was not replaced: the user may read it no more
			if o.Name == object.Key && !o.DeleteMarker && !hidden && o.Entry.Content() == v.File.Content() {
				file, err = describe(ctx, o.Inode)
				return file, true, err
			}
		}
		if page.NextKey != object.Key || page.NextVersion == previous.NextVersion {
			return file, false, nil
		}
		previous = page
	}
}

// object returns the bucket and the key of the file, or the zero Object outside versioned buckets.
func (v *Version) object(ctx context.Context) (Object, error) {
	if v.Object.Key != "" {
		return v.Object, nil
	}
	path := v.currentPath()
	bucket, err := v.d.Names.BucketOf(ctx, path)
	if err != nil || bucket == "" {
		return Object{}, err
	}
	key := strings.TrimPrefix(path.String(), strings.TrimSuffix(bucket, "/")+"/")
	return Object{Bucket: bucket, Key: key}, nil
}
