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
			for _, o := range page.Contents {
				found = append(found, Version{Key: aws.ToString(o.Key), ETag: aws.ToString(o.ETag), Size: aws.ToInt64(o.Size), Modified: aws.ToTime(o.LastModified), Latest: true})
			}
			request.ContinuationToken = page.NextContinuationToken
			return found, aws.ToString(page.NextContinuationToken), aws.ToBool(page.IsTruncated), tidy(found, prefix, page.EncodingType, page.IsTruncated)
		})
	}
}

// Versions yields the versions and delete markers of one key after the other, the oldest first.
// Errors are as with Objects.
func Versions(ctx context.Context, c *s3.Client, bucket, prefix string) iter.Seq2[[]Version, error] {
	return func(yield func([]Version, error) bool) {
		var key []Version
		for v, err := range versions(ctx, c, bucket, prefix) {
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

func versions(ctx context.Context, c *s3.Client, bucket, prefix string) iter.Seq2[Version, error] {
	return func(yield func(Version, error) bool) {
		request := &s3.ListObjectVersionsInput{Bucket: &bucket, Prefix: &prefix, EncodingType: types.EncodingTypeUrl}
		pages(yield, func() (found []Version, next string, more bool, err error) {
			page, err := c.ListObjectVersions(ctx, request)
			if err != nil {
				return nil, "", false, err
			}
			var markers []Version
			for _, o := range page.Versions {
				found = append(found, Version{aws.ToString(o.Key), aws.ToString(o.VersionId), aws.ToString(o.ETag), aws.ToInt64(o.Size), aws.ToTime(o.LastModified), aws.ToBool(o.IsLatest), false})
			}
			for _, o := range page.DeleteMarkers {
				markers = append(markers, Version{Key: aws.ToString(o.Key), ID: aws.ToString(o.VersionId), Modified: aws.ToTime(o.LastModified), Latest: aws.ToBool(o.IsLatest), DeleteMarker: true})
			}
			next, err = decode(aws.ToString(page.NextKeyMarker), page.EncodingType)
			request.KeyMarker, request.VersionIdMarker = new(next), page.NextVersionIdMarker
			err = errors.Join(err, tidy(found, prefix, page.EncodingType, page.IsTruncated), tidy(markers, prefix, page.EncodingType, page.IsTruncated))
			return merge(found, markers), next + aws.ToString(page.NextVersionIdMarker), aws.ToBool(page.IsTruncated), err
		})
	}
}

// merge restores the order of a page, which the SDK has split: by key, then the newest first. It
// keeps the order within each list, which is exact where times are equal.
func merge(versions, markers []Version) (all []Version) {
	for len(versions) > 0 && len(markers) > 0 {
		v, m := versions[0], markers[0]
		if m.Key < v.Key || m.Key == v.Key && !v.Latest && (m.Latest || m.Modified.After(v.Modified)) {
			all, markers = append(all, m), markers[1:]
		} else {
			all, versions = append(all, v), versions[1:]
		}
	}
	return slices.Concat(all, versions, markers)
}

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

// tidy decodes the keys of a page, and refuses what is no listing of the prefix. The SDK takes any
// XML, such as a proxy's page, for an empty one.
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
