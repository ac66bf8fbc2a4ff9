package download

import (
	"context"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// This file lets a download go on after its object was replaced or deleted in a versioned bucket. The bucket keeps
// the old content as a noncurrent version: another inode with the same chunks and the same content version. The
// reader has to find that inode to renew its access tokens.

// Object names a file by its bucket and key. For the zero Object, both are derived from the file's path.
type Object struct{ Bucket, Key string }

// describer asks the NameNode for some extents of the file with an inode. Inode 0 means the file at the path.
type describer func(ctx context.Context, inode uint64) (protocol.File, error)

// describeContent returns the file as it is now if that still has the bytes of v, or if the reader tracks changes
// (see Layout.VersionOf). Otherwise it returns the noncurrent version that has those bytes, and failing that the
// changed file. If there is no file either, exists is false and err is nil.
func (v *Version) describeContent(ctx context.Context, describe describer) (file protocol.File, exists bool, err error) {
	file, err = describe(ctx, v.pinned)
	switch dfs.CodeOf(err) {
	case "", dfs.NotFound, dfs.IsDirectory, dfs.NotDirectory, dfs.IsSymlink, dfs.Conflict: // found, or gone
		exists = err == nil
	default:
		return file, false, err
	}
	if v.tracksChanges || exists && holdsBytesOf(&file, &v.File) {
		return file, exists, nil
	}
	noncurrent, found, err := v.describeNoncurrent(ctx, describe)
	if found {
		return noncurrent, true, nil
	}
	return file, exists, err
}

// describeNoncurrent returns the noncurrent version that has the content of v, under the inode number of v.
// It returns an error only if a later try may succeed.
//
// A gateway acts on behalf of a user who may lack the right to list versions, such as a reader of a public
// bucket. That user was allowed to begin this download, and may still ask for its path. So the gateway tries
// again with its own credential, and uses nothing but the locations of the content that it was sending already.
func (v *Version) describeNoncurrent(ctx context.Context, describe describer) (file protocol.File, found bool, err error) {
	file, found, err = v.findNoncurrent(ctx, describe)
	if err != nil && dfs.BehalfIn(ctx) != "" {
		file, found, err = v.findNoncurrent(dfs.OnBehalf(ctx, ""), describe)
	}
	if err != nil && !isFinal(err) {
		return file, false, err
	}
	// Take v's inode number, because the callers check the result with holdsBytesOf, which compares inodes.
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

// findNoncurrent pages through the versions of v's key, and describes the one that has the content version of v.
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
			// If v's own inode is still the latest version, the object was not replaced: the first lookup failed
			// because the user may no longer read it. Skip that version, so that the gateway's credential does not
			// bypass the revocation.
			accessRevoked := o.Latest && o.Inode == v.File.Inode
			if o.Name == object.Key && !o.DeleteMarker && !accessRevoked && o.Entry.Content() == v.File.Content() {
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
