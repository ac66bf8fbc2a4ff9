package s3client

import (
	"cmp"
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

// maxEmptyPages in a row end a listing. Amazon sends some while it steps over delete markers.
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
	Class        string // of storage
}

// current converts a page of current objects.
func current(objects []types.Object) (found []Version) {
	for _, o := range objects {
		found = append(found, Version{Key: aws.ToString(o.Key), ETag: aws.ToString(o.ETag), Size: aws.ToInt64(o.Size), Modified: aws.ToTime(o.LastModified), Latest: true, Class: string(o.StorageClass)})
	}
	return found
}

// Objects yields the current objects with a prefix. An error is the last thing it yields, and a
// listing never ends early without one.
func Objects(ctx context.Context, c *s3.Client, bucket, prefix string) iter.Seq2[Version, error] {
	return func(yield func(Version, error) bool) {
		request := &s3.ListObjectsV2Input{Bucket: &bucket, Prefix: &prefix, EncodingType: types.EncodingTypeUrl}
		pages(yield, func() (found []Version, next string, more bool, err error) {
			page, err := c.ListObjectsV2(ctx, request)
			if err != nil {
				return nil, "", false, err
			}
			found = current(page.Contents)
			request.ContinuationToken = page.NextContinuationToken
			return found, aws.ToString(page.NextContinuationToken), aws.ToBool(page.IsTruncated), tidy(found, prefix, page.EncodingType, page.IsTruncated)
		})
	}
}

// otherPageSize is for the listings that verify a copy. Their pages end at other keys than those of the copy's own
// listing, which reveals objects that a store loses at a page boundary.
const otherPageSize = 997

// ObjectsByMarker is Objects by the older operation, and continues after the last key of each page. So it
// depends on none of the store's tokens and markers, and shows what another listing has skipped.
func ObjectsByMarker(ctx context.Context, c *s3.Client, bucket, prefix string) iter.Seq2[Version, error] {
	return func(yield func(Version, error) bool) {
		request := &s3.ListObjectsInput{Bucket: &bucket, Prefix: &prefix, EncodingType: types.EncodingTypeUrl, MaxKeys: new(int32(otherPageSize))}
		pages(yield, func() (found []Version, next string, more bool, err error) {
			page, err := c.ListObjects(ctx, request)
			if err != nil {
				return nil, "", false, err
			}
			found = current(page.Contents)
			if err := tidy(found, prefix, page.EncodingType, page.IsTruncated); err != nil {
				return nil, "", false, err
			}
			if len(found) > 0 {
				next = found[len(found)-1].Key
			} else {
				next, err = decode(aws.ToString(page.NextMarker), page.EncodingType)
			}
			request.Marker = &next
			return found, next, aws.ToBool(page.IsTruncated), err
		})
	}
}

// Versions yields the versions and delete markers of one key after the other, the oldest first.
// Errors are as with Objects.
func Versions(ctx context.Context, c *s3.Client, bucket, prefix string) iter.Seq2[[]Version, error] {
	return byKey(versions(ctx, c, bucket, prefix, nil))
}

// VersionsInOtherPages is Versions with otherPageSize, to reveal versions that a store loses between two pages.
func VersionsInOtherPages(ctx context.Context, c *s3.Client, bucket, prefix string) iter.Seq2[[]Version, error] {
	return byKey(versions(ctx, c, bucket, prefix, new(int32(otherPageSize))))
}

// byKey groups a listing by key, and reverses each group so that its oldest version comes first.
func byKey(listing iter.Seq2[Version, error]) iter.Seq2[[]Version, error] {
	return func(yield func([]Version, error) bool) {
		var key []Version
		for v, err := range listing {
			if err != nil {
				yield(nil, err)
				return
			}
			if len(key) > 0 && key[0].Key != v.Key {
				if slices.Reverse(key); !yield(key, nil) {
					return
				}
				key = nil
			}
			key = append(key, v)
		}
		if slices.Reverse(key); len(key) > 0 {
			yield(key, nil)
		}
	}
}

func versions(ctx context.Context, c *s3.Client, bucket, prefix string, pageSize *int32) iter.Seq2[Version, error] {
	return func(yield func(Version, error) bool) {
		request := &s3.ListObjectVersionsInput{Bucket: &bucket, Prefix: &prefix, EncodingType: types.EncodingTypeUrl, MaxKeys: pageSize}
		pages(yield, func() (found []Version, next string, more bool, err error) {
			page, err := c.ListObjectVersions(ctx, request)
			if err != nil {
				return nil, "", false, err
			}
			var markers []Version
			for _, o := range page.Versions {
				found = append(found, Version{aws.ToString(o.Key), aws.ToString(o.VersionId), aws.ToString(o.ETag), aws.ToInt64(o.Size), aws.ToTime(o.LastModified), aws.ToBool(o.IsLatest), false, string(o.StorageClass)})
			}
			for _, o := range page.DeleteMarkers {
				markers = append(markers, Version{Key: aws.ToString(o.Key), ID: aws.ToString(o.VersionId), Modified: aws.ToTime(o.LastModified), Latest: aws.ToBool(o.IsLatest), DeleteMarker: true})
			}
			if err := cmp.Or(tidy(found, prefix, page.EncodingType, page.IsTruncated), tidy(markers, prefix, page.EncodingType, page.IsTruncated)); err != nil {
				return nil, "", false, err
			}
			found = merge(found, markers)
			key, id, err := continuation(page, found)
			request.KeyMarker, request.VersionIdMarker = &key, id
			return found, key + aws.ToString(id), aws.ToBool(page.IsTruncated), err
		})
	}
}

// continuation returns the markers that request the next page. Amazon URL-encodes NextKeyMarker like the keys, and
// Ceph does not. The wrong reading would skip objects, so where the two readings differ, the one that matches the
// last key of the page is used. If neither matches, that key itself is the marker.
func continuation(page *s3.ListObjectVersionsOutput, found []Version) (key string, id *string, _ error) {
	sent := aws.ToString(page.NextKeyMarker)
	decoded, err := decode(sent, page.EncodingType)
	if len(found) == 0 || err == nil && decoded == sent {
		return decoded, page.NextVersionIdMarker, err
	}
	switch last := found[len(found)-1]; {
	case err == nil && strings.HasPrefix(decoded, last.Key): // MinIO adds the name of a cached listing
		return decoded, page.NextVersionIdMarker, nil
	case sent == last.Key: // Ceph
		return sent, page.NextVersionIdMarker, nil
	default:
		return last.Key, &last.ID, nil
	}
}

// merge restores the order of a page, which the SDK has split: by key, then the newest first. It
// keeps the order within each list, which is exact where times are equal.
func merge(versions, markers []Version) (all []Version) {
	for len(versions) > 0 && len(markers) > 0 {
		v, m := versions[0], markers[0]
		// Within a key the latest entry comes first, and otherwise the newer one.
		if m.Key < v.Key || m.Key == v.Key && !v.Latest && (m.Latest || m.Modified.After(v.Modified)) {
			all, markers = append(all, m), markers[1:]
		} else {
			all, versions = append(all, v), versions[1:]
		}
	}
	return slices.Concat(all, versions, markers)
}

// pages calls fetch for page after page, and yields the entries. It fails with errEndless if the listing does not
// advance: the next marker is empty or repeats, or too many pages in a row are empty.
func pages(yield func(Version, error) bool, fetch func() (found []Version, next string, more bool, err error)) {
	seen := make(map[string]bool)
	for empty := 0; ; {
		found, next, more, err := fetch()
		if empty++; len(found) > 0 {
			empty = 0
		}
		if err == nil && more && (next == "" || seen[next] || empty > maxEmptyPages) {
			err = errEndless
		}
		if seen[next] = true; err != nil {
			yield(Version{}, err)
			return
		}
		for _, v := range found {
			if !yield(v, nil) {
				return
			}
		}
		if !more {
			return
		}
	}
}

// tidy decodes the keys of a page and unquotes its ETags, in place. It refuses a response that is not a listing of
// the prefix. A nil truncated reveals other XML, such as a proxy's page, which the SDK takes for an empty listing.
func tidy(page []Version, prefix string, encoding types.EncodingType, truncated *bool) (err error) {
	if truncated == nil {
		return errors.New("the response is not a listing")
	}
	for i := range page {
		v := &page[i]
		if v.Key, err = decode(v.Key, encoding); err != nil {
			return err
		}
		if v.ETag = strings.Trim(v.ETag, `"`); !strings.HasPrefix(v.Key, prefix) || v.Key == "" || v.Size < 0 {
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
