package s3

import "net/http"

// listObjectVersions is what tools empty a bucket by. Each object has one version.
func (c *call) listObjectVersions() error {
	l, err := c.parseListing("max-keys")
	if err != nil {
		return err
	}
	p, err := c.list(l, c.query.Get("key-marker"))
	if err != nil {
		return err
	}
	w := newDocument("ListVersionsResult", p.size())
	w.text("Name", c.bucket)
	l.echo(&w)
	w.text("KeyMarker", l.shown(c.query.Get("key-marker")))
	w.text("VersionIdMarker", c.query.Get("version-id-marker"))
	if p.next != "" {
		w.text("NextKeyMarker", l.shown(p.next))
		w.text("NextVersionIdMarker", "null")
	}
	w.number("MaxKeys", int64(l.limit))
	w.flag("IsTruncated", p.next != "")
	for _, e := range p.objects {
		w.begin("Version")
		w.text("Key", l.shown(e.Name))
		w.text("VersionId", "null")
		w.flag("IsLatest", true)
		w.object(e, c.owner())
		w.end("Version")
	}
	l.writePrefixes(&w, p.prefixes)
	return c.reply(w, "ListVersionsResult")
}

func (c *call) getBucketVersioning() error {
	if _, err := c.statBucket(c.bucket); err != nil {
		return err
	}
	return c.reply(newDocument("VersioningConfiguration", 0), "VersioningConfiguration")
}

func (c *call) getObjectLockConfiguration() error {
	if _, err := c.statBucket(c.bucket); err != nil {
		return err
	}
	return problem(http.StatusNotFound, "ObjectLockConfigurationNotFoundError", "Object Lock configuration does not exist for this bucket.").with("BucketName", c.bucket)
}

// checkUnlocked refuses the headers of object lock.
func (c *call) checkUnlocked() error {
	if c.header.Get("X-Amz-Object-Lock-Mode")+c.header.Get("X-Amz-Object-Lock-Retain-Until-Date")+c.header.Get("X-Amz-Object-Lock-Legal-Hold") != "" {
		return invalidRequest("Bucket is missing ObjectLockConfiguration")
	}
	return nil
}
