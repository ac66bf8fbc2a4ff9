package s3client

import (
	"context"
	"errors"
	"iter"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// maxEmptyPages is how many empty pages in a row a listing may have. Amazon sends some while it skips delete markers.
const maxEmptyPages = 10_000

var errEndless = errors.New("the store's listing is truncated, and does not advance")

// Version is an object or a delete marker in a listing.
type Version struct {
	Key, ID      string // ID is "" in a listing of current objects
	ETag         string // without quotes
	Size         int64
	Modified     time.Time
	Latest       bool
	DeleteMarker bool
	Class        string // the storage class
}

// listPage is one page of a listing, in the same form for all three list operations.
type listPage struct {
	entries   []Version
	next      string // the position of the next page, only for detecting a listing that does not advance
	truncated bool   // more pages follow
}

// fromObjects converts a page of current objects.
func fromObjects(objects []types.Object) (found []Version) {
	for _, o := range objects {
		found = append(found, Version{
			Key: aws.ToString(o.Key), ETag: aws.ToString(o.ETag), Size: aws.ToInt64(o.Size),
			Modified: aws.ToTime(o.LastModified), Latest: true, Class: string(o.StorageClass),
		})
	}
	return found
}

// Objects yields the current objects with a prefix. An error is the last thing it yields, and a
// listing never ends early without one.
func Objects(ctx context.Context, c *s3.Client, bucket, prefix string) iter.Seq2[Version, error] {
	return func(yield func(Version, error) bool) {
		request := &s3.ListObjectsV2Input{Bucket: &bucket, Prefix: &prefix, EncodingType: types.EncodingTypeUrl}
		yieldPages(yield, func() (listPage, error) {
			page, err := c.ListObjectsV2(ctx, request)
			if err != nil {
				return listPage{}, err
			}
			found := fromObjects(page.Contents)
			if err := normalize(found, prefix, page.EncodingType, page.IsTruncated); err != nil {
				return listPage{}, err
			}
			request.ContinuationToken = page.NextContinuationToken
			next := aws.ToString(page.NextContinuationToken)
			return listPage{entries: found, next: next, truncated: aws.ToBool(page.IsTruncated)}, nil
		})
	}
}

// otherPageSize is for the listings that verify a copy. Their pages end at other keys than those of the copy's own
// listing, which reveals objects that a store loses at a page boundary.
const otherPageSize = 997

// ObjectsByMarker is like Objects, but uses ListObjects (version 1) and continues after the last key of each page. So
// it depends on the store's own marker only after an empty page, and shows objects that another listing has skipped.
func ObjectsByMarker(ctx context.Context, c *s3.Client, bucket, prefix string) iter.Seq2[Version, error] {
	return func(yield func(Version, error) bool) {
		request := &s3.ListObjectsInput{Bucket: &bucket, Prefix: &prefix, EncodingType: types.EncodingTypeUrl, MaxKeys: new(int32(otherPageSize))}
		yieldPages(yield, func() (listPage, error) {
			page, err := c.ListObjects(ctx, request)
			if err != nil {
				return listPage{}, err
			}
			found := fromObjects(page.Contents)
			if err := normalize(found, prefix, page.EncodingType, page.IsTruncated); err != nil {
				return listPage{}, err
			}
			var next string
			if len(found) > 0 {
				next = found[len(found)-1].Key
			} else {
				next, err = decode(aws.ToString(page.NextMarker), page.EncodingType)
			}
			request.Marker = &next
			return listPage{entries: found, next: next, truncated: aws.ToBool(page.IsTruncated)}, err
		})
	}
}

// Versions yields one slice for each key with a prefix: the key's versions and delete markers, the oldest first.
// Errors are as with Objects.
func Versions(ctx context.Context, c *s3.Client, bucket, prefix string) iter.Seq2[[]Version, error] {
	return byKey(listVersions(ctx, c, bucket, prefix, nil))
}

// VersionsInOtherPages is Versions with otherPageSize, to reveal versions that a store loses between two pages.
func VersionsInOtherPages(ctx context.Context, c *s3.Client, bucket, prefix string) iter.Seq2[[]Version, error] {
	return byKey(listVersions(ctx, c, bucket, prefix, new(int32(otherPageSize))))
}

// byKey groups a listing by key, and reverses each group so that its oldest version comes first.
func byKey(listing iter.Seq2[Version, error]) iter.Seq2[[]Version, error] {
	return func(yield func([]Version, error) bool) {
		var group []Version
		for v, err := range listing {
			if err != nil {
				yield(nil, err)
				return
			}
			if len(group) > 0 && group[0].Key != v.Key {
				slices.Reverse(group)
				if !yield(group, nil) {
					return
				}
				group = nil
			}
			group = append(group, v)
		}
		if len(group) > 0 {
			slices.Reverse(group)
			yield(group, nil)
		}
	}
}

// listVersions yields versions and delete markers by key, the newest first. A nil pageSize is the store's default.
func listVersions(ctx context.Context, c *s3.Client, bucket, prefix string, pageSize *int32) iter.Seq2[Version, error] {
	return func(yield func(Version, error) bool) {
		request := &s3.ListObjectVersionsInput{Bucket: &bucket, Prefix: &prefix, EncodingType: types.EncodingTypeUrl, MaxKeys: pageSize}
		yieldPages(yield, func() (listPage, error) {
			page, err := c.ListObjectVersions(ctx, request)
			if err != nil {
				return listPage{}, err
			}
			var versions, deleteMarkers []Version
			for _, o := range page.Versions {
				versions = append(versions, Version{
					Key: aws.ToString(o.Key), ID: aws.ToString(o.VersionId), ETag: aws.ToString(o.ETag),
					Size: aws.ToInt64(o.Size), Modified: aws.ToTime(o.LastModified), Latest: aws.ToBool(o.IsLatest),
					Class: string(o.StorageClass),
				})
			}
			for _, o := range page.DeleteMarkers {
				deleteMarkers = append(deleteMarkers, Version{
					Key: aws.ToString(o.Key), ID: aws.ToString(o.VersionId), Modified: aws.ToTime(o.LastModified),
					Latest: aws.ToBool(o.IsLatest), DeleteMarker: true,
				})
			}
			if err := normalize(versions, prefix, page.EncodingType, page.IsTruncated); err != nil {
				return listPage{}, err
			}
			if err := normalize(deleteMarkers, prefix, page.EncodingType, page.IsTruncated); err != nil {
				return listPage{}, err
			}
			found := merge(versions, deleteMarkers)
			key, id, err := continuation(page, found)
			request.KeyMarker, request.VersionIdMarker = &key, id
			return listPage{entries: found, next: key + aws.ToString(id), truncated: aws.ToBool(page.IsTruncated)}, err
		})
	}
}

// continuation returns the markers that request the next page. Amazon URL-encodes NextKeyMarker like the keys, and
// Ceph does not. The wrong reading would skip objects, so where the two readings differ, the one that matches the
// last key of the page is used. If neither matches, that key itself is the marker.
func continuation(page *s3.ListObjectVersionsOutput, found []Version) (key string, id *string, _ error) {
	sent := aws.ToString(page.NextKeyMarker)
	decoded, err := decode(sent, page.EncodingType)
	unambiguous := err == nil && decoded == sent
	if unambiguous || len(found) == 0 {
		return decoded, page.NextVersionIdMarker, err
	}
	switch last := found[len(found)-1]; {
	case err == nil && strings.HasPrefix(decoded, last.Key): // Amazon, or MinIO, which appends a cache ID to the key
		return decoded, page.NextVersionIdMarker, nil
	case sent == last.Key: // Ceph
		return sent, page.NextVersionIdMarker, nil
	default:
		return last.Key, &last.ID, nil
	}
}

// merge restores the order of a page, which the SDK has split into two lists: by key, then the newest first. Each
// list keeps its own order, because the store orders entries exactly even where their times are equal.
func merge(versions, deleteMarkers []Version) (all []Version) {
	for len(versions) > 0 && len(deleteMarkers) > 0 {
		if markerComesFirst(deleteMarkers[0], versions[0]) {
			all = append(all, deleteMarkers[0])
			deleteMarkers = deleteMarkers[1:]
		} else {
			all = append(all, versions[0])
			versions = versions[1:]
		}
	}
	return slices.Concat(all, versions, deleteMarkers)
}

// markerComesFirst tells whether a delete marker precedes a version in a listing.
func markerComesFirst(marker, version Version) bool {
	switch {
	case marker.Key != version.Key:
		return marker.Key < version.Key
	case version.Latest:
		return false
	case marker.Latest:
		return true
	}
	return marker.Modified.After(version.Modified)
}

// yieldPages calls fetch for page after page, and yields the entries. It fails with errEndless if the listing does
// not advance: the next position is empty or repeats, or too many pages in a row are empty.
func yieldPages(yield func(Version, error) bool, fetch func() (listPage, error)) {
	seen := make(map[string]bool)
	emptyPages := 0 // in a row
	for {
		page, err := fetch()
		if err != nil {
			yield(Version{}, err)
			return
		}
		if len(page.entries) == 0 {
			emptyPages++
		} else {
			emptyPages = 0
		}
		stuck := page.next == "" || seen[page.next] || emptyPages > maxEmptyPages
		if page.truncated && stuck {
			yield(Version{}, errEndless)
			return
		}
		seen[page.next] = true
		for _, v := range page.entries {
			if !yield(v, nil) {
				return
			}
		}
		if !page.truncated {
			return
		}
	}
}

// normalize decodes the keys of a page and unquotes its ETags, in place. It refuses a response that is not a listing
// of the prefix. Every listing has IsTruncated, so a nil truncated means other XML, such as a proxy's page, which the
// SDK takes for an empty listing.
func normalize(page []Version, prefix string, encoding types.EncodingType, truncated *bool) (err error) {
	if truncated == nil {
		return errors.New("the response is not a listing")
	}
	for i := range page {
		v := &page[i]
		if v.Key, err = decode(v.Key, encoding); err != nil {
			return err
		}
		v.ETag = strings.Trim(v.ETag, `"`)
		if !strings.HasPrefix(v.Key, prefix) || v.Key == "" || v.Size < 0 {
			return errors.New("the store lists an object that was not asked for, or is not possible")
		}
	}
	return nil
}

func decode(key string, encoding types.EncodingType) (string, error) {
	if encoding != types.EncodingTypeUrl {
		return key, nil
	}
	return url.QueryUnescape(key)
}
