package s3

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/versity/versitygw/backend"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Names of attributes. When another face changes a file, the NameNodes drop attrETag and those
// that begin with "content-" or "checksum-".
const (
	attrETag        = "etag" // without quotes
	attrType        = "content-type"
	attrEncoding    = "content-encoding"
	attrDisposition = "content-disposition"
	attrLanguage    = "content-language"
	attrCache       = "cache-control"
	attrExpires     = "expires"
	attrRedirect    = "s3-redirect"
	attrTags        = "s3-tags"        // like the query of a URL
	attrUser        = "x-amz-meta-"    // and a name
	attrLongUser    = "s3-meta-"       // and the hash of a name that is too long for that; the value begins with name and colon
	attrChecksum    = "checksum-"      // and an algorithm
	attrParts       = "content-parts"  // their sizes; see partSizes
	attrUpload      = "content-upload" // the ID of the multipart upload that made it

	attrCreated   = "s3-created"            // of a bucket or an upload
	attrCORS      = dfs.AttrCORS            // of a bucket, as XML
	attrAlgorithm = "s3-checksum-algorithm" // of an upload
	attrKind      = "s3-checksum-type"      // likewise
)

// defaultType is not stored.
const defaultType = "binary/octet-stream"

// headers are the attributes that a request gives, in the order in which newMetadata takes them.
var headers = [...]string{attrType, attrEncoding, attrDisposition, attrLanguage, attrCache, attrExpires, attrRedirect}

// metadata is attributes on their way to an object.
type metadata map[string]string

func newMetadata(user map[string]string, tagging *string, values [len(headers)]*string) (metadata, error) {
	tags, err := backend.ParseObjectTags(aws.ToString(tagging))
	m := metadata{attrTags: encodeTags(tags)}
	for i, value := range values {
		m[headers[i]] = aws.ToString(value)
	}
	for name, value := range user {
		if name = strings.ToLower(name); len(attrUser+name) <= dfs.MaxNameLength {
			m[attrUser+name] = value
		} else {
			m[fmt.Sprintf("%s%x", attrLongUser, sha256.Sum256([]byte(name)))] = name + ":" + value
		}
	}
	if m[attrType] == defaultType {
		delete(m, attrType)
	}
	m[attrEncoding] = strings.Trim(strings.Replace(m[attrEncoding], "aws-chunked", "", 1), ", ") // that was of the request
	_, bad := m.pack()
	return m, cmp.Or(err, bad)
}

// userMetadata returns what newMetadata was given as user.
func userMetadata(e client.Entry) map[string]string {
	user := make(map[string]string)
	for name, value := range e.Attributes.All() {
		if short, ok := strings.CutPrefix(name, attrUser); ok {
			user[short] = value
		} else if long, rest, ok := strings.Cut(value, ":"); ok && strings.HasPrefix(name, attrLongUser) {
			user[long] = rest
		}
	}
	return user
}

// isGiven tells whether newMetadata can have made an attribute.
func isGiven(name string) bool {
	return name == attrTags || strings.HasPrefix(name, attrUser) || strings.HasPrefix(name, attrLongUser) || slices.Contains(headers[:], name)
}

// metadataOf returns what was given for an object.
func metadataOf(e client.Entry) metadata {
	m := maps.Collect(e.Attributes.All())
	maps.DeleteFunc(m, func(name, _ string) bool { return !isGiven(name) })
	return m
}

// pack drops what is empty, unless the user has named it.
func (m metadata) pack() (client.Attributes, error) {
	maps.DeleteFunc(m, func(name, value string) bool { return value == "" && !strings.HasPrefix(name, attrUser) })
	return client.NewAttributes(m)
}

func attribute(e client.Entry, name string) string {
	value, _ := e.Attributes.Get(name)
	return value
}

// annotate sets one attribute; "" removes it.
func (c *call) annotate(e client.Entry, name, value string) error {
	set, err := metadata{name: value}.pack()
	if err != nil {
		return err
	}
	return c.user.SetAttributes(c.Context, e.Path, client.AttributeChange{Set: set, Remove: []string{name}, Inode: e.Inode})
}

// createdAt stays when another face sets the time of a directory.
func createdAt(e client.Entry) time.Time {
	if at, err := time.Parse(time.RFC3339Nano, attribute(e, attrCreated)); err == nil {
		return at
	}
	return e.MTime
}

// modifiedAt is in whole seconds, like the times that it is compared with.
func modifiedAt(e client.Entry) time.Time { return e.MTime.Truncate(time.Second) }

func encodeTags(tags map[string]string) string {
	values := make(url.Values)
	for name, value := range tags {
		values.Set(name, value)
	}
	return values.Encode()
}

func decodeTags(text string) map[string]string {
	values, _ := url.ParseQuery(text) // what another face has spoilt is left out
	tags := make(map[string]string)
	for name := range values {
		tags[name] = values.Get(name)
	}
	return tags
}

func (store) GetObjectTagging(ctx context.Context, bucket, key, version string) (map[string]string, error) {
	return in(ctx, bucket, func(c *call) (map[string]string, error) {
		e, err := c.stat(key, version)
		return decodeTags(attribute(e, attrTags)), err
	})
}

func (store) PutObjectTagging(ctx context.Context, bucket, key, version string, tags map[string]string) error {
	return change(ctx, bucket, func(c *call) error {
		return retry(func() error {
			e, err := c.stat(key, version)
			if err != nil {
				return err
			}
			return c.annotate(e, attrTags, encodeTags(tags))
		})
	})
}

func (s store) DeleteObjectTagging(ctx context.Context, bucket, key, version string) error {
	return s.PutObjectTagging(ctx, bucket, key, version, nil)
}

const maxParts = 10000

// formatSizes writes runs, like "12x8388608 1x77". Parts too uneven for 16 KiB are not kept, and
// the object then reads as one part.
func formatSizes(sizes []int64) string {
	var runs []string
	for i, first := 1, 0; i <= len(sizes); i++ {
		if i == len(sizes) || sizes[i] != sizes[first] {
			runs, first = append(runs, fmt.Sprintf("%dx%d", i-first, sizes[first])), i
		}
	}
	if text := strings.Join(runs, " "); len(text) <= 16<<10 {
		return text
	}
	return ""
}

// partSizes undoes formatSizes. It returns nil unless they add up to total.
func partSizes(text string, total int64) (sizes []int64) {
	for run := range strings.FieldsSeq(text) {
		var count int
		var size int64
		if _, err := fmt.Sscanf(run, "%dx%d", &count, &size); err != nil || count < 1 || count > maxParts-len(sizes) || size < 0 || size > total/int64(count) {
			return nil
		}
		sizes, total = append(sizes, slices.Repeat([]int64{size}, count)...), total-int64(count)*size
	}
	if total != 0 {
		return nil
	}
	return sizes
}
