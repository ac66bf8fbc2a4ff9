package s3

import (
	"cmp"
	"encoding/xml"
	"errors"
	"net/http"

	"github.com/dfs-go/dfs-go/client"
)

const (
	versionHeader = "x-amz-version-id"
	markerHeader  = "x-amz-delete-marker"
	nullVersion   = "null"
)

// tellNewVersion names the version that a write has made. S3 says nothing of a null version there.
func (c *call) tellNewVersion(id string) {
	if id != nullVersion {
		c.set(versionHeader, id)
	}
}

func (c *call) listObjectVersions() error {
	l, err := c.parseListing("max-keys")
	key, version := c.query.Get("key-marker"), c.query.Get("version-id-marker")
	if err := cmp.Or(err, checkVersionID("version-id-marker", version)); err != nil {
		return err
	}
	if key == "" && version != "" {
		return invalidArgument("A version-id marker cannot be specified without a key marker.", "version-id-marker", version)
	}
	p, err := c.list(l, client.ListObjectsOptions{After: key, AfterVersion: version, Versions: true})
	if err != nil {
		return err
	}
	w := newDocument("ListVersionsResult", p.size())
	w.text("Name", c.bucket)
	l.echo(&w)
	w.text("KeyMarker", l.shown(key))
	w.text("VersionIdMarker", version)
	if p.next != "" {
		w.text("NextKeyMarker", l.shown(p.next))
		w.text("NextVersionIdMarker", cmp.Or(p.nextVersion, nullVersion))
	}
	w.number("MaxKeys", int64(l.limit))
	w.flag("IsTruncated", p.next != "")
	for _, o := range p.objects {
		element := "Version"
		if o.DeleteMarker {
			element = "DeleteMarker"
		}
		w.begin(element)
		w.text("Key", l.shown(o.Key))
		w.text("VersionId", cmp.Or(o.VersionID, nullVersion))
		w.flag("IsLatest", o.Latest)
		if w.time("LastModified", o.MTime); o.DeleteMarker { // to the millisecond: tools sort versions by it
			w.account("Owner", c.owner())
		} else {
			w.object(o.Entry, c.owner())
		}
		w.end(element)
	}
	l.writePrefixes(&w, p.prefixes)
	return c.reply(w, "ListVersionsResult")
}

// bucketConfig returns the settings of a bucket that exists.
func (c *call) bucketConfig() (client.BucketConfig, error) {
	if _, err := c.statBucket(c.bucket); err != nil {
		return client.BucketConfig{}, err
	}
	config, err := c.objects().Config(c.Context)
	return config, c.denied(err)
}

type versioning struct {
	XMLName   xml.Name `xml:"VersioningConfiguration"`
	Status    string   `xml:",omitempty"`
	MfaDelete string   `xml:",omitempty"`
	Other     unknown  `xml:",any"`
}

func (c *call) getBucketVersioning() error {
	config, err := c.bucketConfig()
	if err != nil {
		return err
	}
	return c.replyXML(versioning{Status: map[string]string{client.VersioningEnabled: "Enabled", client.VersioningSuspended: "Suspended"}[config.Versioning]})
}

func (c *call) putBucketVersioning() error {
	var document versioning
	if err := c.readXML(&document); err != nil {
		return err
	}
	switch {
	case document.MfaDelete == "Enabled":
		return notImplemented("MFA delete")
	case len(document.Other) > 0:
		return notImplemented(document.Other.first() + " in a versioning configuration")
	case document.Status != "Enabled" && document.Status != "Suspended", cmp.Or(document.MfaDelete, "Disabled") != "Disabled":
		return errMalformedXML
	}
	return c.bucketState(c.objects().SetVersioning(c.Context, document.Status == "Enabled"))
}

// bucketState puts the outcome of a change of versioning or object lock into the words of S3.
func (c *call) bucketState(err error) error {
	switch {
	case errors.Is(err, client.ErrConflict):
		return problem(http.StatusConflict, "InvalidBucketState", err.Error())
	case errors.Is(err, client.ErrIsSymlink):
		return errNoSuchBucket.with("BucketName", c.bucket)
	}
	return c.denied(err)
}
