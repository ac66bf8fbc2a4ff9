package s3import

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
)

func (b *bucket) key(v s3client.Version) string { return strings.TrimPrefix(v.Key, b.Prefix) }

// present returns the versions that a key has here, the oldest first.
func (b *bucket) present(ctx context.Context, key string) (all []client.Object, _ error) {
	if !b.versioned {
		o, err := b.to.Stat(ctx, key, "")
		if o.DeleteMarker {
			return []client.Object{o}, nil
		} else if absent(err) {
			return nil, nil
		}
		return []client.Object{o}, err
	}
	for o, err := range b.to.List(ctx, client.ListObjectsOptions{Prefix: key, Versions: true, Page: 16}) {
		if err != nil && (!absent(err) || len(all) > 0) {
			return nil, err
		}
		if o.Key != key {
			break
		}
		all = append(all, o)
	}
	slices.Reverse(all)
	return all, nil
}

// same tells whether o is a copy of v, by size, ETag and time. The time of a directory follows its entries, and is not
// compared.
func same(v s3client.Version, o client.Object) bool {
	if v.DeleteMarker || o.DeleteMarker {
		return v.DeleteMarker == o.DeleteMarker
	}
	etag, _ := o.Attributes.Get(dfs.AttrETag)
	return o.Size == v.Size && etag == v.ETag && (o.MTime.Unix() == v.Modified.Unix() || o.IsDir())
}

// match finds the source's versions, oldest first, among the versions here. It returns their copies up to the first
// version that has none. The source's newest version matches only the current version here. For example, with A B C
// at the source and A X B here, it returns the copies of A and B.
func match(versions []s3client.Version, there []client.Object) (copies []client.Object) {
	for i, o := range there {
		if n := len(copies); n < len(versions) && same(versions[n], o) && (n < len(versions)-1 || i == len(there)-1) {
			copies = append(copies, o)
		}
	}
	return copies
}

var errWrittenHere = differs("it was written or deleted here since, and stays as it is; --overwrite replaces it")

// writtenHere tells whether the current version here, which matches none at the source, was written by a client and
// is not just an outdated copy. Only an imported copy has both an ETag and a time among its attributes: S3 stores no
// time, other protocols no ETag, and an edit removes both. A copy that is newer than the source's newest version
// counts as written here too.
func writtenHere(current client.Object, newest s3client.Version) bool {
	if current.IsDir() {
		return false
	}
	_, hasETag := current.Attributes.Get(dfs.AttrETag)
	_, hasTime := current.Attributes.Get(dfs.AttrMTime)
	return !hasETag || !hasTime || current.MTime.After(newest.Modified)
}

// importKey copies the missing versions of a key, oldest first, or verifies them with Options.Verify. It stops at
// the first version that fails, because copying a later one would break the order.
func (b *bucket) importKey(ctx context.Context, versions []s3client.Version) error {
	b.Progress.Items.Add(int64(len(versions)))
	for i := range versions {
		if err := b.confirmETag(ctx, &versions[i]); err != nil {
			return b.fatalError(versions[i], err)
		}
	}
	there, err := b.present(ctx, b.key(versions[0])) // the versions in this cluster
	if err != nil {
		return b.fatalError(versions[0], err)
	}
	if b.Verify {
		return b.verifyKey(ctx, versions, there)
	}
	copies := match(versions, there)
	for i, o := range copies {
		if !o.DeleteMarker && !b.DryRun {
			if err := b.strengthenLock(ctx, versions[i], o); err != nil {
				return b.fatalError(versions[i], err)
			}
		}
		b.count(func(r *Result) { r.Equal++ })
	}
	missing := versions[len(copies):]
	var replaces client.ObjectMatch // what the next write must find here; the zero value is no object
	if len(missing) > 0 && len(there) > 0 {
		current := there[len(there)-1]
		newest := missing[len(missing)-1]
		isCopy := len(copies) > 0 && copies[len(copies)-1].VersionID == current.VersionID
		if !isCopy && !b.Overwrite && writtenHere(current, newest) {
			return b.fatalError(newest, errWrittenHere)
		}
		if !current.DeleteMarker {
			replaces.Version = current.Version
		}
	}
	for _, v := range missing {
		err := b.add(ctx, v, replaces)
		if errors.Is(err, errVanished) {
			if err := b.confirmVanished(ctx, v); err != nil {
				return b.fatalError(v, err)
			}
			b.warn("%.300q was deleted during the import", b.url(v))
			continue
		} else if err != nil {
			return b.fatalError(v, err)
		}
		replaces = client.ObjectMatch{ETag: v.ETag}
	}
	return b.fatalError(versions[0], nil)
}

// confirmVanished checks in a listing that a version is really gone after a 404, which a proxy that has lost its
// backend also sends. The first entry is enough, because a key is listed before all keys that begin with it.
func (b *bucket) confirmVanished(ctx context.Context, v s3client.Version) error {
	for versions, err := range b.list(ctx, v.Key, b.versioned) {
		if slices.ContainsFunc(versions, func(listed s3client.Version) bool { return listed.Key == v.Key && listed.ID == v.ID }) {
			return differs("the source lists it, but does not find it; run the command again")
		}
		return sourceError("it is not found, and cannot be listed", err)
	}
	return nil
}

// add writes a version, unless a client has changed the current one since it was looked at.
func (b *bucket) add(ctx context.Context, v s3client.Version, replaces client.ObjectMatch) (err error) {
	how := client.PutObjectOptions{Match: replaces,
		Overwrite: replaces != client.ObjectMatch{}}
	// Other keys may create its directory meanwhile, so it replaces whatever is there.
	isFolder := strings.HasSuffix(v.Key, "/") && v.Size == 0
	if b.Overwrite || isFolder {
		how.Match = client.ObjectMatch{}
		how.Overwrite = true
	}
	switch {
	case b.DryRun:
		b.count(func(*Result) { b.Planned(b.url(v), v.Size) })
	case v.DeleteMarker:
		_, err = b.to.Delete(ctx, b.key(v), client.DeleteObjectOptions{Match: how.Match})
	default:
		v, err = b.copyCurrent(ctx, v, how)
	}
	if err != nil {
		return err
	}
	b.count(func(r *Result) {
		r.Copied++
		r.Bytes += v.Size
	})
	return nil
}
