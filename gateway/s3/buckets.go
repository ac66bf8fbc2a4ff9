package s3

import (
	"cmp"
	"encoding/xml"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

const maxBuckets = 10000 // of a page

func (c *call) listBuckets() error {
	limit, prefix, after := maxBuckets, c.query.Get("prefix"), c.query.Get("continuation-token")
	if text := c.query.Get("max-buckets"); text != "" {
		if limit, _ = strconv.Atoi(text); limit < 1 || limit > maxBuckets {
			return invalidArgument("Argument max-buckets must be an integer between 1 and 10000.", "max-buckets", text)
		}
	}
	region := c.face.config.Region
	wanted := cmp.Or(c.query.Get("bucket-region"), region) == region
	w, next := newDocument("ListAllMyBucketsResult", 1<<10), ""
	w.account("Owner", c.owner())
	w.begin("Buckets")
	for e, err := range c.user.List(c.Context, c.dir) {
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
		w.begin("Bucket")
		w.text("Name", e.Name)
		w.time("CreationDate", createdAt(e))
		w.text("BucketRegion", region)
		w.end("Bucket")
		after, limit = e.Name, limit-1
	}
	w.end("Buckets")
	w.optional("ContinuationToken", next)
	w.optional("Prefix", prefix)
	return c.reply(w, "ListAllMyBucketsResult")
}

// newBucketTags checks the name and the body of CreateBucket, and returns the value of dfs.AttrTags.
func (c *call) newBucketTags() (string, error) {
	if !s3meta.IsNewBucketName(c.bucket) {
		return "", errInvalidBucketName.with("BucketName", c.bucket)
	}
	text, err := c.document(maxXML)
	if err != nil || len(text) == 0 {
		return "", err
	}
	var document struct {
		Region string       `xml:"LocationConstraint"`
		Tags   []s3meta.Tag `xml:"Tags>Tag"`
	}
	if err := decodeXML(text, &document); err != nil {
		return "", err
	}
	if region := document.Region; region != "" && (region != c.face.config.Region || region == defaultRegion) {
		return "", problem(http.StatusBadRequest, "InvalidLocationConstraint", "The specified location-constraint is not valid").with("LocationConstraint", region)
	}
	return encodeTags(document.Tags, maxBucketTags)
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
		return c.bucketExists()
	case client.ErrNotFound:
		return dfs.Errorf(dfs.Forbidden, "key %s may not make this bucket; it needs the grant write:%s", c.owner(), c.dir)
	}
	if err == nil {
		err = c.lockNewBucket()
	}
	c.set("Location", "/"+c.bucket)
	c.set("x-amz-bucket-arn", "arn:aws:s3:::"+c.bucket)
	return err
}

// deleteBucket also removes what S3 does not show: uploads, and empty directories of other faces.
// It removes those one by one, so that an object that comes meanwhile stays.
func (c *call) deleteBucket() error {
	if _, err := c.statBucket(c.bucket); err != nil {
		return err
	}
	notEmpty, empty := problem(http.StatusConflict, "BucketNotEmpty", "The bucket you tried to delete is not empty.").with("BucketName", c.bucket), []string{c.dir}
	for _, err := range c.objects().List(c.Context, client.ListObjectsOptions{Versions: true, Page: 1}) {
		return cmp.Or[error](c.denied(err), notEmpty)
	}
	uploads := false
	for e, err := range c.user.Walk(c.Context, c.dir, client.WalkOptions{}) {
		if strings.HasPrefix(e.Name, dfs.MultipartDir+"/") {
			uploads = true
			continue
		}
		if err := cmp.Or(err, c.Account.Take(c.Context, int64(len(e.Path))+32)); err != nil {
			return c.denied(err)
		}
		if !e.IsDir() {
			return notEmpty
		}
		empty = append(empty, e.Path)
	}
	if uploads { // else a caller who may delete only buckets would be refused
		if err := c.user.RemoveAll(c.Context, c.dir+"/"+dfs.MultipartDir); err != nil && !missing(err) {
			return err
		}
	}
	for _, dir := range slices.Backward(empty) {
		e, err := c.user.Lstat(c.Context, dir)
		if err == nil && (!e.IsDir() || dir != c.dir && attribute(e, dfs.AttrETag) != "") {
			return notEmpty
		} else if err == nil {
			err = c.user.Delete(c.Context, dir, client.DeleteOptions{Permanent: true, If: client.Condition{Version: e.Version}})
		}
		if err != nil {
			return c.denied(err)
		}
	}
	return c.noContent()
}

func (c *call) headBucket() error {
	_, err := c.statBucket(c.bucket)
	c.set("x-amz-bucket-region", c.face.config.Region)
	c.set("x-amz-access-point-alias", "false")
	return err
}

func (c *call) getBucketLocation() error {
	if _, err := c.statBucket(c.bucket); err != nil {
		return err
	}
	var document struct {
		XMLName xml.Name `xml:"LocationConstraint"`
		Region  string   `xml:",chardata"`
	}
	if region := c.face.config.Region; region != defaultRegion {
		document.Region = region
	}
	return c.replyXML(document)
}

// setting returns an attribute of the bucket.
func (c *call) setting(name string, lacking apiError) (string, error) {
	entry, err := c.statBucket(c.bucket)
	value, ok := entry.Attributes.Get(name)
	if err == nil && !ok {
		err = lacking.with("BucketName", c.bucket)
	}
	return value, err
}

// configure sets an attribute of the bucket; "" removes it.
func (c *call) configure(name, value string) error {
	bucket, err := c.statBucket(c.bucket)
	if err != nil {
		return err
	}
	return c.denied(c.annotate(bucket, name, value))
}

// unconfigure serves the DELETE of a setting.
func (c *call) unconfigure(name string) error {
	if err := c.configure(name, ""); err != nil {
		return err
	}
	return c.noContent()
}
