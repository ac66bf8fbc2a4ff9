package s3

import (
	"net/http"
	"slices"
	"strings"
)

// Grants decide who may do what, as in a bucket of Amazon's whose owner is enforced.

// exists looks for what the URL names.
func (c *call) exists() (err error) {
	if c.key == "" {
		_, err = c.statBucket(c.bucket)
	} else {
		_, err = c.stat(c.key, c.query.Get("versionId"))
	}
	return err
}

func (c *call) getACL() error {
	if err := c.exists(); err != nil {
		return err
	}
	w := newDocument("AccessControlPolicy", 512)
	w.account("Owner", c.owner())
	w = append(w, `<AccessControlList><Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser">`...)
	w.text("ID", c.owner())
	w.text("DisplayName", c.owner())
	w = append(w, "</Grantee><Permission>FULL_CONTROL</Permission></Grant></AccessControlList>"...)
	return c.reply(w, "AccessControlPolicy")
}

// putACL accepts what changes nothing.
func (c *call) putACL() error {
	if err := c.exists(); err != nil {
		return err
	}
	if canned := c.header.Get("X-Amz-Acl"); canned != "private" && canned != "bucket-owner-full-control" {
		return problem(http.StatusBadRequest, "AccessControlListNotSupported", "The bucket does not allow ACLs.")
	}
	return c.demandWrite(strings.TrimSuffix(c.dir+"/"+c.key, "/"))
}

// checkOwnership reads a header of CreateBucket.
func (c *call) checkOwnership() error {
	if name := c.header.Get("X-Amz-Object-Ownership"); !slices.Contains([]string{"", "BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter"}, name) {
		return invalidArgument("Invalid x-amz-object-ownership header: "+name, "x-amz-object-ownership", "")
	}
	return nil
}

func (c *call) getOwnershipControls() error {
	if err := c.exists(); err != nil {
		return err
	}
	w := append(newDocument("OwnershipControls", 64), "<Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule>"...)
	return c.reply(w, "OwnershipControls")
}

func (c *call) getBucketPolicy() error {
	if err := c.exists(); err != nil {
		return err
	}
	return problem(http.StatusNotFound, "NoSuchBucketPolicy", "The bucket policy does not exist.").with("BucketName", c.bucket)
}

func (c *call) deleteBucketPolicy() error {
	if err := c.exists(); err != nil {
		return err
	}
	return c.noContent()
}
