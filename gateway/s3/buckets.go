package s3

import (
	"cmp"
	"encoding/xml"
	"errors"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/signature"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// bucket is a bucket as one user may use it during one request. Its errors are those of S3.
type bucket struct {
	*gateway.Exchange
	gate      *gateway.Gate
	user      gateway.User
	name, dir string
}

func (c *call) bucketNamed(name string) bucket {
	return bucket{c.Exchange, c.face.gate, c.user, name, path.Join(c.face.root.String(), name)}
}

const maxBuckets = 10000 // of a page

func (c *call) listBuckets() error {
	limit, prefix, after := maxBuckets, c.query.Get("prefix"), c.query.Get("continuation-token")
	if text := c.query.Get("max-buckets"); text != "" {
		if limit, _ = strconv.Atoi(text); limit < 1 || limit > maxBuckets {
			return s3err.InvalidArgument("Argument max-buckets must be an integer between 1 and 10000.", "max-buckets", text)
		}
	}
	region := c.face.config.Region
	wanted := cmp.Or(c.query.Get("bucket-region"), region) == region
	w, next := s3xml.NewDocument("ListAllMyBucketsResult", 1<<10), ""
	w.Account("Owner", nameOf(c.user))
	w.Begin("Buckets")
	for e, err := range c.user.List(c.Context, c.bucket.dir) {
		if err != nil && !missing(err) {
			return err
		}
		if !wanted || !e.IsDir() || !s3meta.IsBucketName(e.Name) || !strings.HasPrefix(e.Name, prefix) || e.Name <= after {
			continue
		}
		if limit == 0 {
			next = after
			break
		}
		if err := c.Account.Take(c.Context, listedBytes); err != nil {
			return err
		}
		w.Begin("Bucket")
		w.Text("Name", e.Name)
		w.Time("CreationDate", createdAt(e))
		w.Text("BucketRegion", region)
		w.End("Bucket")
		after, limit = e.Name, limit-1
	}
	w.End("Buckets")
	w.Optional("ContinuationToken", next)
	w.Optional("Prefix", prefix)
	return c.out.reply(w, "ListAllMyBucketsResult")
}

// newBucketTags checks the name and the body of CreateBucket, and returns the value of dfs.AttrTags.
func (c *call) newBucketTags() (string, error) {
	if !s3meta.IsNewBucketName(c.bucket.name) {
		return "", s3err.ErrInvalidBucketName.With("BucketName", c.bucket.name)
	}
	text, err := c.document(maxXML)
	if err != nil || len(text) == 0 {
		return "", err
	}
	var document struct {
		Region string       `xml:"LocationConstraint"`
		Tags   []s3meta.Tag `xml:"Tags>Tag"`
	}
	if err := s3xml.Decode(text, &document); err != nil {
		return "", err
	}
	if region := document.Region; region != "" && (region != c.face.config.Region || region == signature.DefaultRegion) {
		return "", s3err.New(http.StatusBadRequest, "InvalidLocationConstraint", "The specified location-constraint is not valid").With("LocationConstraint", region)
	}
	return s3xml.EncodeTags(document.Tags, s3xml.MaxBucketTags)
}

func (c *call) createBucket() error {
	tags, err := c.newBucketTags()
	if err != nil {
		return err
	}
	attributes, err := client.NewAttributes(s3meta.Metadata{dfs.AttrTags: tags, s3meta.AttrCreated: dfs.FormatTime(time.Now())}.Stored())
	if err != nil {
		return err
	}
	switch err = c.makeBucket(attributes); client.CodeOf(err) {
	case client.ErrExists:
		return c.bucket.existsError()
	case client.ErrNotFound:
		return dfs.Errorf(dfs.Forbidden, "key %s may not make this bucket; it needs the grant write:%s", nameOf(c.user), c.bucket.dir)
	}
	if err == nil {
		err = c.lockNewBucket()
	}
	c.out.set("Location", "/"+c.bucket.name)
	c.out.set("x-amz-bucket-arn", "arn:aws:s3:::"+c.bucket.name)
	return err
}

// deleteBucket also removes what S3 does not show: uploads, and empty directories of other faces.
// It removes those one by one, so that an object that comes meanwhile stays.
func (c *call) deleteBucket() error {
	if _, err := c.bucket.entry(); err != nil {
		return err
	}
	notEmpty, empty := s3err.New(http.StatusConflict, "BucketNotEmpty", "The bucket you tried to delete is not empty.").With("BucketName", c.bucket.name), []string{c.bucket.dir}
	for _, err := range c.bucket.objects().List(c.Context, client.ListObjectsOptions{Versions: true, Page: 1}) {
		return cmp.Or[error](c.bucket.denied(err), notEmpty)
	}
	uploads := false
	for e, err := range c.user.Walk(c.Context, c.bucket.dir, client.WalkOptions{}) {
		if strings.HasPrefix(e.Name, dfs.MultipartDir+"/") {
			uploads = true
			continue
		}
		if err := cmp.Or(err, c.Account.Take(c.Context, int64(len(e.Path))+32)); err != nil {
			return c.bucket.denied(err)
		}
		if !e.IsDir() {
			return notEmpty
		}
		empty = append(empty, e.Path)
	}
	if uploads { // else a caller who may delete only buckets would be refused
		if err := c.user.RemoveAll(c.Context, c.bucket.dir+"/"+dfs.MultipartDir); err != nil && !missing(err) {
			return err
		}
	}
	for _, dir := range slices.Backward(empty) {
		e, err := c.user.Lstat(c.Context, dir)
		if err == nil && (!e.IsDir() || dir != c.bucket.dir && attribute(e, dfs.AttrETag) != "") {
			return notEmpty
		} else if err == nil {
			err = c.user.Delete(c.Context, dir, client.DeleteOptions{Permanent: true, If: client.Condition{Version: e.Version}})
		}
		if err != nil {
			return c.bucket.denied(err)
		}
	}
	return nil
}

func (c *call) headBucket() error {
	_, err := c.bucket.entry()
	c.out.set("x-amz-bucket-region", c.face.config.Region)
	c.out.set("x-amz-access-point-alias", "false")
	return err
}

func (c *call) getBucketLocation(client.Entry) error {
	var document struct {
		XMLName xml.Name `xml:"LocationConstraint"`
		Region  string   `xml:",chardata"`
	}
	if region := c.face.config.Region; region != signature.DefaultRegion {
		document.Region = region
	}
	return c.out.replyXML(document)
}

func (b bucket) entry() (client.Entry, error) {
	entry, err := b.user.Stat(b.Context, b.dir)
	if missing(err) || err == nil && !entry.IsDir() {
		err = s3err.ErrNoSuchBucket.With("BucketName", b.name)
	}
	return entry, err
}

func missing(err error) bool {
	return errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrNotDirectory) || errors.Is(err, client.ErrIsSymlink)
}

// denied is for a change that makes what is missing. If it finds nothing, the caller may not see
// the place, or the bucket is gone.
func (b bucket) denied(err error) error {
	if !errors.Is(err, client.ErrNotFound) {
		return err
	}
	_, lacking := b.entry()
	return cmp.Or(lacking, dfs.Errorf(dfs.Forbidden, "%w", err))
}

// setting returns an attribute of the bucket.
func (b bucket) setting(name string, lacking s3err.Error) (string, error) {
	entry, err := b.entry()
	value, ok := entry.Attributes.Get(name)
	if err == nil && !ok {
		err = lacking.With("BucketName", b.name)
	}
	return value, err
}

// configure sets an attribute of the bucket; "" removes it.
func (b bucket) configure(name, value string) error {
	bucket, err := b.entry()
	if err != nil {
		return err
	}
	return b.denied(b.annotate(bucket, name, value))
}

func (c *call) bucketEntry() (client.Entry, error) { return c.bucket.entry() }

func (c *call) getBucketLifecycle(bucket client.Entry) error {
	rules := dfs.LifecycleOf(bucket.Inode, attribute(bucket, dfs.AttrLifecycle))
	if len(rules) == 0 {
		return s3err.New(http.StatusNotFound, "NoSuchLifecycleConfiguration", "The lifecycle configuration does not exist")
	}
	return c.out.replyXML(s3xml.FormatLifecycle(rules))
}

func (c *call) putBucketLifecycle(bucket client.Entry) error {
	body, err := c.document(maxXML)
	if err != nil {
		return err
	}
	rules, err := s3xml.ParseLifecycle(body)
	if err != nil {
		return err
	}
	if dfs.NewLifecycle(bucket.Inode, rules).Rules6 != nil {
		if reached, err := c.user.HasLevel(c.Context, 6); !reached {
			return cmp.Or[error](err, s3err.New(http.StatusNotImplemented, "NotImplemented", "A rule with more than a prefix and days needs feature level 6; see 'dfs admin upgrade status'."))
		}
	}
	return c.bucket.denied(c.bucket.annotate(bucket, dfs.AttrLifecycle, s3meta.EncodeLifecycle(bucket.Inode, rules)))
}

func (c *call) getBucketTagging() error {
	text, err := c.bucket.setting(dfs.AttrTags, s3err.New(http.StatusNotFound, "NoSuchTagSet", "The TagSet does not exist."))
	if err != nil {
		return err
	}
	return c.out.replyXML(s3xml.Tagging{Tags: s3meta.DecodeTags(text)})
}

func (c *call) putBucketTagging(document s3xml.Tagging) error {
	tags, err := s3xml.EncodeTags(document.Tags, s3xml.MaxBucketTags)
	if err != nil {
		return err
	}
	return c.bucket.configure(dfs.AttrTags, tags)
}
