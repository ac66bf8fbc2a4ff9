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

// describeContent finds the file from which the reader of v should go on. It returns the first of these:
//
//  1. the file as it is now, if it still has the bytes of v or the reader tracks changes (see Layout.VersionOf)
//  2. the noncurrent version that has the bytes of v
//  3. the file as it is now, with other bytes
//
// If there is none of these, exists is false and err is nil.
func (v *Version) describeContent(ctx context.Context, describe describer) (file protocol.File, exists bool, err error) {
	file, err = describe(ctx, v.pinned)
	switch dfs.CodeOf(err) {
	case "", dfs.NotFound, dfs.IsDirectory, dfs.NotDirectory, dfs.IsSymlink, dfs.Conflict: // found, or gone
		exists = err == nil
	default:
		return file, false, err
	}
	sameBytes := exists && holdsBytesOf(&file, &v.File)
	if sameBytes || v.tracksChanges {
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
	if onBehalf := dfs.BehalfIn(ctx) != ""; err != nil && onBehalf {
		asGateway := dfs.OnBehalf(ctx, "")
		file, found, err = v.findNoncurrent(asGateway, describe)
	}
	if err != nil && isFinal(err) {
		return file, false, nil
	}
	if err != nil {
		return file, false, err
	}
	// Take v's inode number, because the callers check the result with holdsBytesOf, which compares inodes.
	file.Inode = v.File.Inode
	return file, found, nil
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
			sameContent := o.Name == object.Key && !o.DeleteMarker && o.Entry.Content() == v.File.Content()
			if sameContent && !accessRevoked {
				file, err = describe(ctx, o.Inode)
				return file, true, err
			}
		}
		pastKey := page.NextKey != object.Key // the listing is by prefix, so longer keys may follow
		noProgress := page.NextVersion == previous.NextVersion
		if pastKey || noProgress {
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
