package s3

import (
	"cmp"
	"encoding/xml"
	"errors"
	"net/http"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/signature"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/s3doc"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// This file serves the operations on buckets as a whole: list, create, delete, region and tags.

// bucket is a bucket as one user may use it during one request. Its errors are those of S3.
type bucket struct {
	*gateway.Exchange
	gateway *gateway.Gateway
	user    gateway.User
	name    string // in S3
	dir     string // its path in the cluster
}

func (c *request) bucketNamed(name string) bucket {
	return bucket{c.Exchange, c.protocol.gateway, c.user, name, path.Join(c.protocol.root.String(), name)}
}

const maxBuckets = 10000 // of a page

func (c *request) listBuckets() error {
	prefix, after := c.query.Get("prefix"), c.query.Get("continuation-token")
	limit := maxBuckets
	if text := c.query.Get("max-buckets"); text != "" {
		limit, _ = strconv.Atoi(text) // what is no number is out of range, too
		if limit < 1 || limit > maxBuckets {
			return s3err.InvalidArgument("Argument max-buckets must be an integer between 1 and 10000.", "max-buckets", text)
		}
	}
	next := "" // the continuation token of the response
	w := s3xml.NewDocument("ListAllMyBucketsResult", 1<<10)
	w.Account("Owner", nameOf(c.user))
	w.Begin("Buckets")
	for e, err := range c.user.List(c.Context, c.bucket.dir) { // the URL names no bucket, so dir is the root
		if err != nil && !missing(err) {
			return err
		}
		region := c.protocol.regionOf(e)
		isBucket := e.IsDir() && s3meta.IsBucketName(e.Name)
		inRegion := cmp.Or(c.query.Get("bucket-region"), region) == region
		inRange := strings.HasPrefix(e.Name, prefix) && e.Name > after
		if !isBucket || !inRegion || !inRange {
			continue
		}
		if limit == 0 { // the page is full, and another bucket follows
			next = after
			break
		}
		if err := c.Account.Take(c.Context, listedBytes); err != nil {
			return err
		}
		w.Begin("Bucket")
		w.Text("Name", e.Name)
		w.Time("CreationDate", s3bucket.Created(e))
		w.Text("BucketRegion", region)
		w.End("Bucket")
		after = e.Name
		limit--
	}
	w.End("Buckets")
	w.Optional("ContinuationToken", next)
	w.Optional("Prefix", prefix)
	return c.out.reply(w, "ListAllMyBucketsResult")
}

// bucketConfiguration is the body of CreateBucket.
type bucketConfiguration struct {
	Region  string        `xml:"LocationConstraint"`
	Tags    []s3meta.Tag  `xml:"Tags>Tag"`
	Ignored s3xml.Unknown `xml:",any"`
}

func (c *request) parseCreateBucket() (document bucketConfiguration, _ error) {
	if !s3meta.IsNewBucketName(c.bucket.name) {
		return document, s3err.ErrInvalidBucketName.With("BucketName", c.bucket.name)
	}
	text, err := c.document(maxXML)
	if err == nil && len(text) > 0 {
		err = s3xml.Decode(text, &document)
	}
	region := document.Region
	wellFormed := s3meta.IsToken(region) && len(region) <= dfs.MaxNameLength
	served := wellFormed && (c.protocol.config.Region == "" || c.protocol.config.Region == region)
	if err == nil && region != "" && !served {
		err = s3err.New(http.StatusBadRequest, "InvalidLocationConstraint", "The specified location-constraint is not valid").With("LocationConstraint", region)
	}
	return document, err
}

// mayRecreate tells whether CreateBucket succeeds for a bucket that the caller already owns, as it does in Amazon's
// us-east-1. The bucket is left unchanged, so the request must ask for no setting, and the bucket must have no ACL
// that the request would reset.
func (c *request) mayRecreate(document bucketConfiguration) bool {
	_, hasACL, _ := headerACL(c.header) // an invalid ACL counts too
	asksForSettings := hasACL || document.Tags != nil || c.header.Get("X-Amz-Object-Ownership") != "" || c.header.Get("X-Amz-Bucket-Object-Lock-Enabled") != ""
	if asksForSettings || cmp.Or(document.Region, c.protocol.region()) != signature.DefaultRegion {
		return false
	}
	found, err := c.bucket.access(iam.SettingACL)
	return err == nil && found.Owner == nameOf(c.user) && found.Value == ""
}

func (c *request) createBucket() error {
	document, err := c.parseCreateBucket()
	if err != nil {
		return err
	}
	c.constraint = document.Region
	c.actForSigner() // again, so that policies see the location constraint
	tags, err := s3doc.EncodeTags(document.Tags, s3doc.MaxBucketTags)
	if err != nil {
		return err
	}
	m := s3meta.Metadata{dfs.AttrTags: tags, s3meta.AttrRegion: document.Region}
	m[s3meta.AttrCreated] = dfs.FormatTime(time.Now())
	attributes, err := client.NewAttributes(m.Stored())
	if err != nil {
		return err
	}
	c.out.set("Location", "/"+c.bucket.name)
	c.out.set("x-amz-bucket-arn", "arn:aws:s3:::"+c.bucket.name)
	err = c.makeBucket(attributes)
	switch client.CodeOf(err) {
	case client.ErrExists:
		if unquote(c.conditions().noneMatch) == "*" {
			return s3err.PreconditionFailed("If-None-Match")
		}
		if c.mayRecreate(document) {
			return nil
		}
		return c.bucket.existsError()
	case client.ErrNotFound: // how the NameNodes refuse a path that the key may not see
		return dfs.Errorf(dfs.Forbidden, "key %s may not make this bucket; it needs the grant write:%s", nameOf(c.user), c.bucket.dir)
	}
	if err == nil {
		err = c.lockNewBucket()
	}
	return err
}

func (c *request) deleteBucket() error {
	if _, err := c.bucket.entry(); err != nil {
		return err
	}
	err := s3bucket.Remove(c.Context, c.user.Client, c.bucket.dir, c.Account.Take)
	hasObjects, hasVersions := errors.Is(err, s3bucket.ErrHasObjects), errors.Is(err, s3bucket.ErrHasVersions)
	if !hasObjects && !hasVersions {
		return c.bucket.explainNotFound(err)
	}
	notEmpty := s3err.New(http.StatusConflict, "BucketNotEmpty", "The bucket you tried to delete is not empty.").With("BucketName", c.bucket.name)
	if hasVersions {
		notEmpty.Message += " You must delete all versions in the bucket."
	}
	return notEmpty
}

func (p *Protocol) regionOf(bucket client.Entry) string {
	return cmp.Or(p.config.Region, attribute(bucket, s3meta.AttrRegion), signature.DefaultRegion)
}

func (c *request) headBucket(bucket client.Entry) error {
	c.out.set("x-amz-bucket-region", c.protocol.regionOf(bucket))
	c.out.set("x-amz-access-point-alias", "false")
	return nil
}

func (c *request) getBucketLocation(bucket client.Entry) error {
	var document struct {
		XMLName xml.Name `xml:"LocationConstraint"`
		Region  string   `xml:",chardata"`
	}
	// As at Amazon, the default region is an empty text, unless the bucket was created with that name.
	if region := c.protocol.regionOf(bucket); region != signature.DefaultRegion || region == attribute(bucket, s3meta.AttrRegion) {
		document.Region = region
	}
	return c.out.replyXML(document)
}

// entry returns the bucket's directory, or NoSuchBucket.
func (b bucket) entry() (client.Entry, error) {
	entry, err := b.user.Stat(b.Context, b.dir)
	isFile := err == nil && !entry.IsDir()
	if isFile || missing(err) {
		err = s3err.ErrNoSuchBucket.With("BucketName", b.name)
	}
	return entry, err
}

// missing tells whether an error means that S3 sees nothing at a path. S3 follows no symbolic links.
func missing(err error) bool {
	return errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrNotDirectory) || errors.Is(err, client.ErrIsSymlink)
}

// explainNotFound translates a "not found" from a call that needs nothing but the bucket to exist. Such an error can
// only mean that the bucket is gone (NoSuchBucket), or that the caller may not see the path (Forbidden). Other errors
// pass unchanged.
func (b bucket) explainNotFound(err error) error {
	if !errors.Is(err, client.ErrNotFound) {
		return err
	}
	_, bucketErr := b.entry()
	return cmp.Or(bucketErr, dfs.Errorf(dfs.Forbidden, "%w", err))
}

// setting returns an attribute of the bucket, or the error errUnset if the attribute is not set.
func (b bucket) setting(name string, errUnset s3err.Error) (string, error) {
	entry, err := b.entry()
	value, ok := entry.Attributes.Get(name)
	if err == nil && !ok {
		err = errUnset.With("BucketName", b.name)
	}
	return value, err
}

// configure sets an attribute of the bucket; "" removes it.
func (b bucket) configure(name, value string) error {
	bucket, err := b.entry()
	if err != nil {
		return err
	}
	return b.explainNotFound(b.setAttribute(bucket, name, value))
}

func (c *request) bucketEntry() (client.Entry, error) { return c.bucket.entry() }

func (c *request) getBucketTagging() error {
	text, err := c.bucket.setting(dfs.AttrTags, s3err.New(http.StatusNotFound, "NoSuchTagSet", "The TagSet does not exist."))
	if err != nil {
		return err
	}
	return c.out.replyXML(s3xml.Tagging{Tags: s3meta.DecodeTags(text)})
}

func (c *request) putBucketTagging(document s3xml.Tagging) error {
	tags, err := s3doc.EncodeTags(document.Tags, s3doc.MaxBucketTags)
	if err != nil {
		return err
	}
	return c.bucket.configure(dfs.AttrTags, tags)
}
