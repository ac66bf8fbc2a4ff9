package s3

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3doc"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// objects returns the bucket as the caller may use it. The NameNodes decide about keys, versions and locks.
func (b bucket) objects() client.Bucket { return b.user.Bucket(b.dir) }

func checkVersionID(name, text string) error {
	if _, err := dfs.ParseVersionID(text); err != nil {
		return s3err.InvalidArgument("Invalid version id specified", name, text)
	}
	return nil
}

// withS3Time replaces an object's MTime with the Last-Modified that S3 shows. The results of stat, open and list have
// all been through it.
func withS3Time(o client.Object) client.Object {
	o.MTime = o.LastModified()
	return o
}

// stat finds a version of an object, the current one for "".
func (b bucket) stat(key, version string) (client.Object, error) {
	if err := checkVersionID("versionId", version); err != nil {
		return client.Object{}, err
	}
	o, err := b.objects().Stat(b.Context, key, version)
	return withS3Time(o), b.explainLookup(o, version, err)
}

// object is an object that stays open until the end of the request.
type object struct {
	client.Object
	file *client.File // nil for a directory
}

// open opens a version of an object for reading the range that the function needed returns. If needed fails, open
// still succeeds, but no bytes can be read; the caller must call needed again to get that error.
func (b bucket) open(key, version string, needed func(client.Entry) (span, error)) (object, error) {
	if err := checkVersionID("versionId", version); err != nil {
		return object{}, err
	}
	rangeOf := func(e client.Entry) client.Range {
		s, err := needed(e)
		if err != nil {
			return client.Range{}
		}
		return client.Range{Offset: s.offset, Length: s.length}
	}
	file, o, err := b.objects().OpenWith(b.Context, key, version, client.OpenOptions{Range: rangeOf})
	if file != nil {
		b.Defer(func() { _ = file.Close() }) // only read from
	}
	return object{withS3Time(o), file}, b.explainLookup(o, version, err)
}

// explainLookup returns the S3 error for the result of a lookup. A delete marker is an error too, even if err is nil.
func (b bucket) explainLookup(o client.Object, version string, err error) error {
	absent := s3err.ErrNoSuchKey
	absent.BucketExists = true
	switch {
	case o.DeleteMarker && version != "": // the request names the delete marker itself
		return s3err.ErrMethodNotAllowed.With("Method", b.Request.Method).With("ResourceType", "DeleteMarker").WithHeader("Allow", "DELETE").
			WithHeader(markerHeader, "true").WithHeader(versionHeader, o.VersionID).WithHeader("Last-Modified", o.MTime.UTC().Format(http.TimeFormat))
	case o.DeleteMarker: // the current version is a delete marker
		return absent.WithHeader(markerHeader, "true").WithHeader(versionHeader, o.VersionID)
	case errors.Is(err, client.ErrNoSuchKey):
		return absent.WithHeader(markerHeader, "false")
	case errors.Is(err, client.ErrNoSuchBucket), errors.Is(err, client.ErrIsSymlink):
		return s3err.ErrNoSuchBucket.With("BucketName", b.name)
	}
	return err
}

// update changes the version that the URL names, and names it in the response.
func (c *request) update(change client.ObjectChange) error {
	change.VersionID = c.query.Get("versionId")
	if err := checkVersionID("versionId", change.VersionID); err != nil {
		return err
	}
	expected, err := c.bucket.expect(c.key, change.VersionID, c.conditions())
	if err != nil {
		return err
	}
	change.Match = expected.forExisting()
	conditional := change.Match != client.ObjectMatch{}
	version, err := c.bucket.objects().Update(c.Context, c.key, change)
	if conditional && errors.Is(err, client.ErrConflict) {
		return c.bucket.failedCondition(c.key, change.VersionID, expected)
	}
	if errors.Is(err, client.ErrNoSuchKey) || errors.Is(err, client.ErrNoSuchVersion) {
		// The version may be a delete marker, for which stat has the right error and headers.
		_, statErr := c.bucket.stat(c.key, change.VersionID)
		return cmp.Or(statErr, err)
	}
	c.out.tellVersion(version)
	return c.bucket.explainNotFound(err)
}

// statVersion finds the version of the object that the URL names.
func (c *request) statVersion() (client.Object, error) {
	return c.bucket.stat(c.key, c.query.Get("versionId"))
}

func (c *request) getObjectTagging(o client.Object) error {
	c.out.tellVersion(o.VersionID)
	return c.out.replyXML(s3xml.Tagging{Tags: s3meta.DecodeTags(attribute(o.Entry, dfs.AttrTags))})
}

func (c *request) putObjectTagging(document s3xml.Tagging) error {
	tags, err := s3doc.EncodeTags(document.Tags, s3doc.MaxObjectTags)
	if err != nil {
		return err
	}
	return c.tagObject(tags)
}

// tagObject replaces the tags of the version that the URL names; "" removes them.
func (c *request) tagObject(tags string) error {
	c.restateTags(tags)
	set, err := client.NewAttributes(s3meta.Metadata{dfs.AttrTags: tags}.Stored())
	if err != nil {
		return err
	}
	return c.update(client.ObjectChange{Set: set, Remove: []string{dfs.AttrTags}})
}
