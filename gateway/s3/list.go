package s3

import (
	"cmp"
	"context"
	"iter"
	"net/url"
	"path"
	"strings"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/s3response"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// beyond is above every name, so a prefix with it is above all keys that have the prefix.
var beyond = strings.Repeat(string(utf8.MaxRune), dfs.MaxNameLength/utf8.UTFMax+1)

const (
	listedBytes = 768       // of memory for an entry, besides its key
	maxPageKeys = 512 << 10 // bytes; escaped, they still fit the library's bound of an answer
)

// isObject leaves out links, and directories that nobody has put through S3.
func isObject(e client.Entry) bool {
	return e.Type == client.TypeFile || e.IsDir() && attribute(e, attrETag) != ""
}

// commonPrefix returns what a key is listed as when the delimiter follows the prefix, else "".
func commonPrefix(key, prefix, delimiter string) string {
	if at := strings.Index(key[len(prefix):], delimiter); delimiter != "" && at >= 0 {
		return key[:len(prefix)+at+len(delimiter)]
	}
	return ""
}

// walk yields what lies in the bucket, but for uploads, with its key as the Name. It begins in the
// directory of the prefix, which may be all that the caller can read.
func (c *call) walk(prefix, after string, shallow bool, page int) iter.Seq2[client.Entry, error] {
	return func(yield func(client.Entry, error) bool) {
		dir, rest := path.Split(prefix)
		from, within := strings.CutPrefix(after, dir)
		if dir != "" && checkKey(dir) != nil || !within && after > dir {
			return
		}
		if !within {
			if from = ""; rest == "" { // the directory itself comes first
				e, err := c.user.Lstat(c.Context, c.dir+"/"+dir)
				if e.Name = dir; missing(err) || (err != nil || e.IsDir()) && !yield(e, err) {
					return
				}
			}
		}
		for again := true; again; {
			again = false
			for e, err := range c.user.Walk(c.Context, c.dir+"/"+dir, client.WalkOptions{Prefix: rest, After: from, Shallow: shallow, Page: page}) {
				if e.Name = dir + e.Name; strings.HasPrefix(e.Name, dfs.MultipartDir+"/") {
					from, again = dfs.MultipartDir+"/"+beyond, true
					break
				}
				if dir != "" && missing(err) || !yield(e, c.denied(err)) {
					return
				}
			}
		}
	}
}

// page is one of a listing.
type page struct {
	objects  []s3response.Object
	prefixes []types.CommonPrefix
	next     string // the last key or prefix, when more follow
	encoding types.EncodingType
}

func (p *page) count() int32 { return int32(len(p.objects) + len(p.prefixes)) }

// shown writes a key as the caller has asked for it.
func (p *page) shown(key *string) *string {
	if key == nil || p.encoding == "" {
		return some(aws.ToString(key))
	}
	return some(strings.ReplaceAll(url.QueryEscape(*key), "%2F", "/"))
}

func (c *call) list(prefix, delimiter, after string, limit int32, owner bool) (out page, _ error) {
	if c.Request.URL.Query().Get("encoding-type") == string(types.EncodingTypeUrl) {
		out.encoding = types.EncodingTypeUrl
	}
	last, bytes := after, 0
	if strings.HasPrefix(after, prefix) && commonPrefix(after, prefix, delimiter) != "" {
		after = commonPrefix(after, prefix, delimiter) + beyond
	}
	for e, err := range c.walk(prefix, after, delimiter == "/", int(limit)+1) {
		if err != nil || limit == 0 {
			return out, err
		}
		common := commonPrefix(e.Name, prefix, delimiter)
		if common == "" && !isObject(e) || common != "" && common == last {
			continue
		}
		if out.count() == limit || bytes > maxPageKeys {
			out.next = last
			break
		}
		last, bytes = cmp.Or(common, e.Name), bytes+len(e.Name)
		if err := c.Account.Take(c.Context, listedBytes+4*int64(len(last))); err != nil {
			return out, err
		}
		if common != "" {
			out.prefixes = append(out.prefixes, types.CommonPrefix{Prefix: out.shown(&common)})
			continue
		}
		o := s3response.Object{Key: out.shown(&last), ETag: new(gateway.ETag(e)), LastModified: new(modifiedAt(e)), Size: new(e.Size), StorageClass: types.ObjectStorageClassStandard}
		if sum := checksumOf(e); sum.algorithm != "" {
			o.ChecksumAlgorithm, o.ChecksumType = []types.ChecksumAlgorithm{sum.algorithm}, sum.kind()
		}
		if owner {
			o.Owner = &types.Owner{ID: new(c.owner())}
		}
		out.objects = append(out.objects, o)
	}
	return out, nil
}

func (store) ListObjects(ctx context.Context, q *s3.ListObjectsInput) (s3response.ListObjectsResult, error) {
	return in(ctx, *q.Bucket, func(c *call) (s3response.ListObjectsResult, error) {
		p, err := c.list(aws.ToString(q.Prefix), aws.ToString(q.Delimiter), aws.ToString(q.Marker), aws.ToInt32(q.MaxKeys), true)
		return s3response.ListObjectsResult{
			Name: q.Bucket, Prefix: p.shown(q.Prefix), Delimiter: p.shown(q.Delimiter), Marker: p.shown(q.Marker), MaxKeys: q.MaxKeys, EncodingType: p.encoding,
			Contents: p.objects, CommonPrefixes: p.prefixes, IsTruncated: new(p.next != ""), NextMarker: p.shown(&p.next),
		}, err
	})
}

func (store) ListObjectsV2(ctx context.Context, q *s3.ListObjectsV2Input) (s3response.ListObjectsV2Result, error) {
	return in(ctx, *q.Bucket, func(c *call) (s3response.ListObjectsV2Result, error) {
		token := aws.ToString(q.ContinuationToken)
		p, err := c.list(aws.ToString(q.Prefix), aws.ToString(q.Delimiter), max(token, aws.ToString(q.StartAfter)), aws.ToInt32(q.MaxKeys), aws.ToBool(q.FetchOwner))
		return s3response.ListObjectsV2Result{
			Name: q.Bucket, Prefix: p.shown(q.Prefix), Delimiter: p.shown(q.Delimiter), StartAfter: p.shown(q.StartAfter), MaxKeys: q.MaxKeys, EncodingType: p.encoding,
			Contents: p.objects, CommonPrefixes: p.prefixes, KeyCount: new(p.count()), IsTruncated: new(p.next != ""), ContinuationToken: some(token), NextContinuationToken: some(p.next),
		}, err
	})
}

// ListObjectVersions is what tools empty a bucket by. Each object has one version.
func (store) ListObjectVersions(ctx context.Context, q *s3.ListObjectVersionsInput) (s3response.ListVersionsResult, error) {
	return in(ctx, *q.Bucket, func(c *call) (s3response.ListVersionsResult, error) {
		p, err := c.list(aws.ToString(q.Prefix), aws.ToString(q.Delimiter), aws.ToString(q.KeyMarker), aws.ToInt32(q.MaxKeys), true)
		out := s3response.ListVersionsResult{
			Name: q.Bucket, Prefix: p.shown(q.Prefix), Delimiter: p.shown(q.Delimiter), KeyMarker: p.shown(q.KeyMarker), MaxKeys: q.MaxKeys, EncodingType: p.encoding,
			CommonPrefixes: p.prefixes, IsTruncated: new(p.next != ""), NextKeyMarker: p.shown(&p.next),
		}
		for _, o := range p.objects {
			out.Versions = append(out.Versions, s3response.ObjectVersion{
				Key: o.Key, ETag: o.ETag, LastModified: o.LastModified, Size: o.Size, Owner: o.Owner, ChecksumAlgorithm: o.ChecksumAlgorithm, ChecksumType: o.ChecksumType,
				IsLatest: new(true), VersionId: new("null"), StorageClass: types.ObjectVersionStorageClassStandard,
			})
		}
		return out, err
	})
}
