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
	l.writeParameters(&w)
	w.Text("KeyMarker", l.encode(key))
	w.Text("VersionIdMarker", version)
	if p.next != "" {
		w.Text("NextKeyMarker", l.encode(p.next))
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
		w.Text("Key", l.encode(o.Key))
		w.Text("VersionId", cmp.Or(o.VersionID, nullVersion))
		w.Flag("IsLatest", o.Latest)
		w.Time("LastModified", o.MTime) // not cut to seconds as in ListObjects, because tools sort versions by it
		if o.DeleteMarker {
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
	return config, b.explainNotFound(err)
}

func (c *request) getBucketVersioning() error {
	config, err := c.bucket.config()
	if err != nil {
		return err
	}
	statuses := map[string]string{client.VersioningEnabled: "Enabled", client.VersioningSuspended: "Suspended"}
	return c.out.replyXML(s3xml.Versioning{Status: statuses[config.Versioning]}) // empty if it was never enabled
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
	return c.bucket.explainState(c.bucket.objects().SetVersioning(c.Context, document.Status == "Enabled"))
}

// explainState puts the error of a change of versioning or object lock into the words of S3.
func (b bucket) explainState(err error) error {
	switch {
	case errors.Is(err, client.ErrConflict):
		return s3err.New(http.StatusConflict, "InvalidBucketState", b.conflictMessage(err))
	case errors.Is(err, client.ErrIsSymlink):
		return s3err.ErrNoSuchBucket.With("BucketName", b.name)
	}
	return b.explainNotFound(err)
}

// conflictMessage returns Amazon's message if versioning and object lock conflict, or else the NameNodes' message.
func (b bucket) conflictMessage(conflict error) string {
	switch config, err := b.config(); {
	case err != nil: // the settings are unknown, so the NameNodes' words stay
	case config.ObjectLock:
		return "An Object Lock configuration is present on this bucket, so the versioning state cannot be changed."
	case config.Versioning != client.VersioningEnabled:
		return "Versioning must be 'Enabled' on the bucket to apply a Object Lock configuration"
	}
	return conflict.Error()
}
