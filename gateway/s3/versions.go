package s3

import (
	"cmp"
	"errors"
	"net/http"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
)

const (
	versionHeader = "x-amz-version-id"
	markerHeader  = "x-amz-delete-marker"
	nullVersion   = "null" // the ID of a version that was written without versioning
)

func (out *response) tellVersion(id string) {
	out.version = id
	out.set(versionHeader, id)
}

// tellNewVersion names the version that a write has made. S3 says nothing of a null version there.
func (out *response) tellNewVersion(id string) {
	out.version = id
	if id != nullVersion {
		out.set(versionHeader, id)
	}
}

func (c *request) listObjectVersions() error {
	if limit := c.query.Get("max-keys"); strings.HasPrefix(limit, "-") {
		return s3err.InvalidArgument("max-keys cannot be negative", "max-keys", limit)
	}
	l, err := c.protocol.parseListing(c.query, "max-keys")
	key, version := c.query.Get("key-marker"), c.query.Get("version-id-marker")
	if err := cmp.Or(err, checkVersionID("version-id-marker", version)); err != nil {
		return err
	}
	if key == "" && version != "" {
		return s3err.InvalidArgument("A version-id marker cannot be specified without a key marker.", "version-id-marker", version)
	}
	after, err := c.protocol.marker(l, key, c.bucket.hasAny(client.ListObjectsOptions{Versions: true}))
	if err != nil {
		return err
	}
	p, err := c.bucket.list(l, client.ListObjectsOptions{After: after, AfterVersion: version, Versions: true})
	if err != nil {
		return err
	}
	w := s3xml.NewDocument("ListVersionsResult", p.size())
	w.Text("Name", c.bucket.name)
	l.echo(&w)
	w.Text("KeyMarker", l.shown(key))
	w.Text("VersionIdMarker", version)
	if p.next != "" {
		w.Text("NextKeyMarker", l.shown(p.next))
		w.Text("NextVersionIdMarker", cmp.Or(p.nextVersion, nullVersion))
	}
	w.Number("MaxKeys", int64(l.limit))
	w.Flag("IsTruncated", p.next != "")
	for _, o := range p.objects {
		element := "Version"
		if o.DeleteMarker {
			element = "DeleteMarker"
		}
		w.Begin(element)
		w.Text("Key", l.shown(o.Key))
		w.Text("VersionId", cmp.Or(o.VersionID, nullVersion))
		w.Flag("IsLatest", o.Latest)
		if w.Time("LastModified", o.MTime); o.DeleteMarker { // to the millisecond: tools sort versions by it
			w.Account("Owner", nameOf(c.user))
		} else {
			writeObject(&w, o.Entry, nameOf(c.user))
		}
		w.End(element)
	}
	l.writePrefixes(&w, p.prefixes)
	return c.out.reply(w, "ListVersionsResult")
}

// config returns the settings of a bucket that exists.
func (b bucket) config() (client.BucketConfig, error) {
	if _, err := b.entry(); err != nil {
		return client.BucketConfig{}, err
	}
	config, err := b.objects().Config(b.Context)
	return config, b.denied(err)
}

func (c *request) getBucketVersioning() error {
	config, err := c.bucket.config()
	if err != nil {
		return err
	}
	return c.out.replyXML(s3xml.Versioning{Status: map[string]string{client.VersioningEnabled: "Enabled", client.VersioningSuspended: "Suspended"}[config.Versioning]})
}

func (c *request) putBucketVersioning(document s3xml.Versioning) error {
	switch {
	case document.MfaDelete == "Enabled":
		return s3err.NotImplemented("MFA delete")
	case len(document.Other) > 0:
		return s3err.NotImplemented(document.Other.First() + " in a versioning configuration")
	case document.Status != "Enabled" && document.Status != "Suspended", cmp.Or(document.MfaDelete, "Disabled") != "Disabled":
		return s3err.ErrMalformedXML
	}
	return c.bucket.stateError(c.bucket.objects().SetVersioning(c.Context, document.Status == "Enabled"))
}

// stateError puts the result of a change of versioning or object lock into the words of S3.
func (b bucket) stateError(err error) error {
	switch {
	case errors.Is(err, client.ErrConflict):
		return s3err.New(http.StatusConflict, "InvalidBucketState", b.explainConflict(err))
	case errors.Is(err, client.ErrIsSymlink):
		return s3err.ErrNoSuchBucket.With("BucketName", b.name)
	}
	return b.denied(err)
}

// explainConflict has Amazon's words where versioning and object lock are in each other's way.
func (b bucket) explainConflict(conflict error) string {
	switch config, err := b.config(); {
	case err != nil: // the settings are unknown, so the NameNodes' words stay
	case config.ObjectLock:
		return "An Object Lock configuration is present on this bucket, so the versioning state cannot be changed."
	case config.Versioning != client.VersioningEnabled:
		return "Versioning must be 'Enabled' on the bucket to apply a Object Lock configuration"
	}
	return conflict.Error()
}
