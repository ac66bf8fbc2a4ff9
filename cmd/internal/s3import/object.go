package s3import

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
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
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

const (
	partsAtOnce = 8
	maxChanges  = 3 // of an object while it is copied
)

// describe returns the attributes of an open version. Those that it lacks are empty.
func (r *body) describe(ctx context.Context) (s3meta.Metadata, error) {
	o := r.response
	all := s3meta.Metadata{
		dfs.AttrETag: r.version.ETag, s3meta.AttrType: aws.ToString(o.ContentType), s3meta.AttrEncoding: aws.ToString(o.ContentEncoding),
		s3meta.AttrDisposition: aws.ToString(o.ContentDisposition), s3meta.AttrLanguage: aws.ToString(o.ContentLanguage),
		s3meta.AttrCache: aws.ToString(o.CacheControl), s3meta.AttrExpires: aws.ToString(o.ExpiresString), s3meta.AttrRedirect: aws.ToString(o.WebsiteRedirectLocation),
	}
	if all[s3meta.AttrType] == s3meta.DefaultType {
		all[s3meta.AttrType] = ""
	}
	for name, value := range o.Metadata {
		all.SetUser(name, value)
	}
	if aws.ToInt32(o.MissingMeta) > 0 {
		r.warn("%.300q has metadata that S3 cannot send", r.url(r.version))
	}
	all[dfs.AttrTags] = ""
	if aws.ToInt32(o.TagCount) > 0 {
		tagging, err := r.s3.GetObjectTagging(ctx, &s3.GetObjectTaggingInput{Bucket: &r.name, Key: &r.version.Key, VersionId: optional(r.version.ID)})
		if err != nil {
			return nil, objectError(err)
		}
		all[dfs.AttrTags] = encodeTags(tagging.TagSet)
	}
	sizes, err := r.partSizes(ctx, r.version)
	all.SetPartSizes(sizes)
	return all, err
}

func encodeTags(tags []types.Tag) string {
	var all []s3meta.Tag
	for _, tag := range tags {
		all = append(all, s3meta.Tag{Key: aws.ToString(tag.Key), Value: aws.ToString(tag.Value)})
	}
	return s3meta.EncodeTags(all)
}

// partSizes returns nil where the source does not tell them, and the object then reads as one part.
func (b *bucket) partSizes(ctx context.Context, v s3client.Version) ([]int64, error) {
	_, suffix, _ := strings.Cut(v.ETag, "-")
	count, err := strconv.Atoi(suffix)
	if err != nil || count < 1 || count > s3meta.MaxParts {
		return nil, nil
	}
	numbers := make([]int32, count)
	for i := range numbers {
		numbers[i] = int32(i + 1)
	}
	var sizes []int64
	var total int64
	for head, err := range archive.Ahead(partsAtOnce, numbers, func(n int32) (*s3.HeadObjectOutput, error) {
		return b.s3.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.name, Key: &v.Key, VersionId: optional(v.ID), IfMatch: ifMatch(v), PartNumber: &n})
	}) {
		if slices.Contains([]string{"NotImplemented", "BadRequest", "RequestedRangeNotSatisfiable"}, s3client.Code(err)) {
			return nil, nil
		} else if err != nil {
			return nil, objectError(err)
		}
		sizes = append(sizes, aws.ToInt64(head.ContentLength))
		total += aws.ToInt64(head.ContentLength)
	}
	if total == v.Size {
		return sizes, nil
	}
	return nil, nil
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
	all[dfs.AttrMTime] = dfs.FormatTime(v.Modified)
	attributes, err := client.NewAttributes(all.Stored())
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
		if _, known := want[name]; !known && s3meta.IsUser(name) {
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
