package s3

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// The owner of a bucket, its policy, ownership controls and public access block. The NameNodes keep
// and enforce them; this only translates.

var errNeedsLevel = notImplemented("Before 'dfs admin upgrade finalize', this")

// access returns a setting of a bucket; for "", only its owner and ownership.
func (c *call) access(bucket string, setting iam.Setting) (admin.BucketAccess, error) {
	if reached, err := c.face.gate.OnBehalf(); err != nil {
		return admin.BucketAccess{}, err
	} else if !reached {
		_, err := c.statBucket(bucket)
		return admin.BucketAccess{}, err
	}
	found, err := admin.New(c.user.Client).BucketAccess(c.Context, c.face.dirOf(bucket), string(setting))
	if missing(err) {
		_, err = c.statBucket(bucket)
		err = cmp.Or[error](err, errAccessDenied)
	}
	return found, err
}

// setAccess replaces a setting of the bucket; "" removes it.
func (c *call) setAccess(setting iam.Setting, value string) error {
	reached, err := c.face.gate.OnBehalf()
	switch {
	case err != nil:
	case reached:
		err = admin.New(c.user.Client).SetBucketAccess(c.Context, c.dir, string(setting), value)
	case value != "":
		err = errNeedsLevel
	default:
		_, err = c.statBucket(c.bucket)
	}
	if missing(err) {
		_, err = c.statBucket(c.bucket)
		err = cmp.Or[error](err, errAccessDenied)
	}
	return err
}

// replaceAccess is setAccess for the operations that respond with 204.
func (c *call) replaceAccess(setting iam.Setting, value string) error {
	if err := c.setAccess(setting, value); err != nil {
		return err
	}
	return c.noContent()
}

// bucketOwner returns the key that made a bucket. One that nobody has made is shown as the caller's.
func (c *call) bucketOwner(bucket string) (string, error) {
	found, err := c.access(bucket, "")
	return cmp.Or(found.Owner, c.owner()), err
}

// checkOwner judges a header that says whose a bucket must be.
func (c *call) checkOwner(header, bucket string) error {
	expected := c.header.Get(header)
	if expected == "" || c.op.on == onService || c.op.name == "CreateBucket" {
		return nil
	}
	owner, err := c.bucketOwner(bucket)
	if err == nil && owner != expected {
		err = errAccessDenied
	}
	return err
}

var ownerships = []string{iam.OwnerEnforced, iam.OwnerPreferred, iam.ObjectWriter}

// makeBucket makes the directory of a bucket, with what the headers of CreateBucket say about access.
// An ACL is ignored unless the bucket is to have ACLs.
func (c *call) makeBucket(attributes client.Attributes) error {
	ownership, acl := c.header.Get("X-Amz-Object-Ownership"), ""
	if ownership != "" && !slices.Contains(ownerships, ownership) {
		return invalidArgument("Invalid x-amz-object-ownership header: "+ownership, "x-amz-object-ownership", "")
	}
	reached, err := c.face.gate.OnBehalf()
	switch {
	case err != nil:
		return err
	case !reached && ownership != "" && ownership != iam.OwnerEnforced:
		return errNeedsLevel
	case !reached:
		if err = c.user.MkdirWith(c.Context, c.dir, client.MkdirOptions{Attributes: attributes}); errors.Is(err, client.ErrNotFound) { // the first bucket
			err = c.user.MkdirWith(c.Context, c.dir, client.MkdirOptions{Attributes: attributes, Parents: true})
		}
		return err
	case ownership == "" && c.face.config.ACLs:
		ownership = iam.ObjectWriter
	}
	if ownership != "" {
		wished, _, err := c.headerACL()
		if err != nil {
			return err
		}
		acl = bucketACL(wished)
	}
	return withOwnership(admin.New(c.user.Client).CreateBucket(c.Context, c.dir, maps.Collect(attributes.All()), ownership, acl))
}

func withOwnership(err error) error {
	if errors.Is(err, client.ErrACLsDisabled) {
		return problem(http.StatusBadRequest, "InvalidBucketAclWithObjectOwnership", "Bucket cannot have ACLs set with ObjectOwnership's BucketOwnerEnforced setting")
	}
	return err
}

// bucketExists is the refusal of CreateBucket.
func (c *call) bucketExists() error {
	if owner, err := c.bucketOwner(c.bucket); err != nil || owner != c.owner() {
		return problem(http.StatusConflict, "BucketAlreadyExists", "The requested bucket name is not available. The bucket namespace is shared by all users of the system. Please select a different name and try again.").with("BucketName", c.bucket)
	}
	return problem(http.StatusConflict, "BucketAlreadyOwnedByYou", "Your previous request to create the named bucket succeeded and you already own it.").with("BucketName", c.bucket)
}

func (c *call) getBucketPolicy() error {
	found, err := c.access(c.bucket, iam.SettingPolicy)
	if err != nil {
		return err
	}
	if found.Value == "" {
		return problem(http.StatusNotFound, "NoSuchBucketPolicy", "The bucket policy does not exist.").with("BucketName", c.bucket)
	}
	c.Reply(http.StatusOK, "application/json", []byte(found.Value))
	return nil
}

func (c *call) putBucketPolicy() error {
	text, err := c.document(maxXML)
	if err != nil {
		return err
	}
	policy := string(bytes.TrimPrefix(text, []byte("\ufeff")))
	if _, err := iam.ParseBucketPolicy(policy, c.bucket); err != nil {
		_, lacking := c.statBucket(c.bucket)
		return cmp.Or[error](lacking, problem(http.StatusBadRequest, "MalformedPolicy", err.Error()))
	}
	return c.replaceAccess(iam.SettingPolicy, policy)
}

func (c *call) deleteBucketPolicy() error { return c.replaceAccess(iam.SettingPolicy, "") }

func (c *call) getBucketPolicyStatus() error {
	found, err := c.access(c.bucket, iam.SettingPolicy)
	if err != nil {
		return err
	}
	granted, err := c.access(c.bucket, iam.SettingACL)
	if err != nil {
		return err
	}
	acl, err := iam.ParseACL(granted.Value)
	if err != nil {
		return dfs.Errorf(dfs.Internal, "%w", err)
	}
	w := newDocument("PolicyStatus", 64)
	w.flag("IsPublic", acl.Public() || iam.IsPublicPolicy(found.Value))
	return c.reply(w, "PolicyStatus")
}

type ownershipControls struct {
	XMLName xml.Name `xml:"OwnershipControls"`
	Rules   []struct {
		ObjectOwnership string
		Other           unknown `xml:",any"`
	} `xml:"Rule"`
	Other unknown `xml:",any"`
}

func (c *call) getOwnershipControls() error {
	found, err := c.access(c.bucket, iam.SettingOwnership)
	if err != nil {
		return err
	}
	if found.Value == iam.NoOwnership {
		return problem(http.StatusNotFound, "OwnershipControlsNotFoundError", "The bucket ownership controls were not found.").with("BucketName", c.bucket)
	}
	w := newDocument("OwnershipControls", 64)
	w.begin("Rule")
	w.text("ObjectOwnership", cmp.Or(found.Value, iam.OwnerEnforced))
	w.end("Rule")
	return c.reply(w, "OwnershipControls")
}

func (c *call) putOwnershipControls() error {
	var document ownershipControls
	if err := c.readXML(&document); err != nil {
		return err
	}
	if rules := document.Rules; len(rules) != 1 || document.Other != nil || rules[0].Other != nil || !slices.Contains(ownerships, rules[0].ObjectOwnership) {
		return errMalformedXML
	}
	return withOwnership(c.setAccess(iam.SettingOwnership, document.Rules[0].ObjectOwnership))
}

func (c *call) deleteOwnershipControls() error {
	return c.replaceAccess(iam.SettingOwnership, iam.NoOwnership)
}

type publicAccessBlock struct {
	XMLName xml.Name `xml:"PublicAccessBlockConfiguration"`
	iam.Block
	Other unknown `xml:",any"`
}

func (c *call) getPublicAccessBlock() error {
	found, err := c.access(c.bucket, iam.SettingBlock)
	if err != nil {
		return err
	}
	if found.Value == "" {
		return problem(http.StatusNotFound, "NoSuchPublicAccessBlockConfiguration", "The public access block configuration was not found.").with("BucketName", c.bucket)
	}
	block, err := iam.ParseBlock(found.Value)
	if err != nil {
		return dfs.Errorf(dfs.Internal, "%w", err)
	}
	return c.replyXML(publicAccessBlock{Block: block})
}

func (c *call) putPublicAccessBlock() error {
	var document publicAccessBlock
	if err := c.readXML(&document); err != nil {
		return err
	}
	if document.Other != nil {
		return errMalformedXML
	}
	return c.setAccess(iam.SettingBlock, document.Block.String())
}

func (c *call) deletePublicAccessBlock() error { return c.replaceAccess(iam.SettingBlock, "") }
