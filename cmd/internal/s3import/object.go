package s3import

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite/archive"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
)

// The attributes in which the S3 gateway keeps metadata. Headers go by their names.
const (
	attrETag     = "etag"
	attrTags     = "s3-tags"
	attrParts    = "content-parts"
	attrCreated  = "s3-created"
	attrUser     = "x-amz-meta-"
	attrLongUser = "s3-meta-"

	defaultType  = "binary/octet-stream"
	maxParts     = 10_000
	maxPartsText = 16 << 10
	partsAtOnce  = 8
	maxChanges   = 3 // of an object while it is copied
)

// describe returns the attributes of an open version. Those that it lacks are empty.
func (r *body) describe(ctx context.Context) (map[string]string, error) {
	o := r.response
	all := map[string]string{
		attrETag: r.version.ETag, "content-type": aws.ToString(o.ContentType), "content-encoding": aws.ToString(o.ContentEncoding),
		"content-disposition": aws.ToString(o.ContentDisposition), "content-language": aws.ToString(o.ContentLanguage),
		"cache-control": aws.ToString(o.CacheControl), "expires": aws.ToString(o.ExpiresString), "s3-redirect": aws.ToString(o.WebsiteRedirectLocation),
	}
	if all["content-type"] == defaultType {
		all["content-type"] = ""
	}
	for name, value := range o.Metadata {
		if name = strings.ToLower(name); len(attrUser+name) <= dfs.MaxNameLength {
			all[attrUser+name] = value
		} else {
			all[fmt.Sprintf("%s%x", attrLongUser, sha256.Sum256([]byte(name)))] = name + ":" + value
		}
	}
	if aws.ToInt32(o.MissingMeta) > 0 {
		r.warn("%.300q has metadata that S3 cannot send", r.url(r.version))
	}
	var err error
	if all[attrTags] = ""; aws.ToInt32(o.TagCount) > 0 {
		tagging, err := r.s3.GetObjectTagging(ctx, &s3.GetObjectTaggingInput{Bucket: &r.name, Key: &r.version.Key, VersionId: optional(r.version.ID)})
		if err != nil {
			return nil, objectError(err)
		}
		all[attrTags] = encodeTags(tagging.TagSet)
	}
	all[attrParts], err = r.partSizes(ctx, r.version)
	return all, err
}

func encodeTags(tags []types.Tag) string {
	values := make(url.Values)
	for _, tag := range tags {
		values.Set(aws.ToString(tag.Key), aws.ToString(tag.Value))
	}
	return values.Encode()
}

// partSizes writes runs, like "12x8388608 1x77". It returns "" where the source does not tell, and
// the object then reads as one part.
func (b *bucket) partSizes(ctx context.Context, v s3client.Version) (string, error) {
	_, suffix, _ := strings.Cut(v.ETag, "-")
	count, err := strconv.Atoi(suffix)
	if err != nil || count < 1 || count > maxParts {
		return "", nil
	}
	numbers := make([]int32, count)
	for i := range numbers {
		numbers[i] = int32(i + 1)
	}
	var runs []string
	var size, repeats, total int64
	for head, err := range archive.Ahead(partsAtOnce, numbers, func(n int32) (*s3.HeadObjectOutput, error) {
		return b.s3.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.name, Key: &v.Key, VersionId: optional(v.ID), IfMatch: ifMatch(v), PartNumber: &n})
	}) {
		if slices.Contains([]string{"NotImplemented", "BadRequest", "RequestedRangeNotSatisfiable"}, s3client.Code(err)) {
			return "", nil
		} else if err != nil {
			return "", objectError(err)
		}
		if next := aws.ToInt64(head.ContentLength); next != size || repeats == 0 {
			runs, size, repeats = append(runs, ""), next, 0
		}
		repeats, total = repeats+1, total+size
		runs[len(runs)-1] = fmt.Sprintf("%dx%d", repeats, size)
	}
	if text := strings.Join(runs, " "); total == v.Size && len(text) <= maxPartsText {
		return text, nil
	}
	return "", nil
}

// lockOf leaves out a retention that has ended.
func lockOf(mode types.ObjectLockMode, until *time.Time, hold types.ObjectLockLegalHoldStatus) client.ObjectLock {
	lock := client.ObjectLock{Hold: hold == types.ObjectLockLegalHoldStatusOn}
	if mode != "" && aws.ToTime(until).After(time.Now()) {
		lock.Mode, lock.Until = strings.ToLower(string(mode)), until.Truncate(time.Millisecond).UTC()
	}
	return lock
}

func (r *body) lock() client.ObjectLock {
	if !r.locks {
		return client.ObjectLock{}
	}
	return lockOf(r.response.ObjectLockMode, r.response.ObjectLockRetainUntilDate, r.response.ObjectLockLegalHoldStatus)
}

// copyCurrent copies a version or, when a current object was replaced since it was listed, its
// successor. It returns what it has copied.
func (b *bucket) copyCurrent(ctx context.Context, v s3client.Version) (s3client.Version, error) {
	for changes := 0; ; changes++ {
		err := b.copy(ctx, v)
		if !errors.Is(err, errChanged) || v.ID != "" || changes == maxChanges {
			return v, err
		}
		now, err := b.s3.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.name, Key: &v.Key})
		if err != nil {
			return v, objectError(err)
		}
		v.ETag, v.Size, v.Modified = strings.Trim(aws.ToString(now.ETag), `"`), aws.ToInt64(now.ContentLength), aws.ToTime(now.LastModified)
	}
}

// remembering keeps the failure of a source, which an upload would only tell in other words.
type remembering struct {
	io.Reader
	fail context.CancelCauseFunc
}

func (r remembering) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF {
		r.fail(err)
	}
	return n, err
}

func (b *bucket) copy(ctx context.Context, v s3client.Version) error {
	reading, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	r, err := b.open(reading, v)
	if err != nil {
		return err
	}
	all, err := r.describe(reading)
	if err != nil {
		return err
	}
	maps.DeleteFunc(all, func(name, value string) bool { return value == "" && !strings.HasPrefix(name, attrUser) })
	all[dfs.AttrMTime] = dfs.FormatTime(v.Modified)
	attributes, err := client.NewAttributes(all)
	if err != nil {
		return err
	}
	upload := client.UploadOptions{Size: v.Size, Replication: b.Replication, Overwrite: true, Implicit: true, Attributes: attributes}
	if _, err = b.to.Put(ctx, b.key(v), remembering{r, fail}, client.PutObjectOptions{UploadOptions: upload, Lock: r.lock()}); err != nil && reading.Err() != nil {
		return context.Cause(reading)
	}
	return err
}

// weaker tells whether a lock lacks what another has.
func weaker(have, want client.ObjectLock) (retention, hold bool) {
	return want.Until.Unix() > have.Until.Unix() || want.Mode == client.Compliance && have.Mode != want.Mode, want.Hold && !have.Hold
}

// strengthenLock brings a retention or a hold that came after the version was imported. It lifts none.
func (b *bucket) strengthenLock(ctx context.Context, v s3client.Version, there client.Object) error {
	head, err := b.s3.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.name, Key: &v.Key, VersionId: optional(v.ID)})
	if err = objectError(err); errors.Is(err, errVanished) {
		return nil
	} else if err != nil {
		return err
	}
	want, change := lockOf(head.ObjectLockMode, head.ObjectLockRetainUntilDate, head.ObjectLockLegalHoldStatus), client.ObjectChange{VersionID: there.VersionID}
	retention, hold := weaker(there.Lock, want)
	if retention {
		change.Retention = &client.Retention{Mode: want.Mode, Until: want.Until}
	}
	if hold {
		change.Hold = &hold
	}
	if retention || hold {
		_, err = b.to.Update(ctx, b.key(v), change)
	}
	return err
}

// compare reads a version on both sides.
func (b *bucket) compare(ctx context.Context, v s3client.Version, there client.Object) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r, err := b.open(ctx, v)
	if err != nil {
		return err
	}
	want, err := r.describe(ctx)
	if err != nil {
		return err
	}
	file, there, err := b.to.Open(ctx, b.key(v), there.VersionID)
	if err != nil {
		return err
	}
	content := io.Reader(strings.NewReader(""))
	if file != nil {
		defer file.Close() // only read from
		content = file
	}
	have := maps.Collect(there.Attributes.All())
	for name := range have {
		if _, known := want[name]; !known && (strings.HasPrefix(name, attrUser) || strings.HasPrefix(name, attrLongUser)) {
			return differs("only the copy has %.80s", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if have[name] != want[name] {
			return differs("%.80s is %.200q at the source, and %.200q here", name, want[name], have[name])
		}
	}
	if retention, hold := weaker(there.Lock, r.lock()); retention || hold {
		return differs("its retention or legal hold is missing")
	}
	return sameContent(r, content, v.Size)
}

func sameContent(source, here io.Reader, size int64) error {
	a, b := make([]byte, min(size+1, 256<<10)), make([]byte, min(size+1, 256<<10))
	for offset := int64(0); ; {
		n, errSource := io.ReadFull(source, a)
		m, errHere := io.ReadFull(here, b)
		for _, err := range []error{errSource, errHere} {
			if err != nil && err != io.EOF && err != io.ErrUnexpectedEOF {
				return err
			}
		}
		if !bytes.Equal(a[:n], b[:m]) {
			return differs("its content differs, at or after byte %d", offset)
		}
		if offset += int64(n); n < len(a) {
			return nil
		}
	}
}
