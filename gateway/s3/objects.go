package s3

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// objects returns the bucket as the caller may use it. The NameNodes decide about keys, versions and locks.
func (c *call) objects() client.Bucket { return c.user.Bucket(c.dir) }

func checkVersionID(name, text string) error {
	if _, err := dfs.ParseVersionID(text); err != nil {
		return invalidArgument("Invalid version id specified", name, text)
	}
	return nil
}

// stat finds a version of an object, the current one for "".
func (c *call) stat(key, version string) (client.Object, error) {
	if err := checkVersionID("versionId", version); err != nil {
		return client.Object{}, err
	}
	o, err := c.objects().Stat(c.Context, key, version)
	return o, c.notFound(o, version, err)
}

// object is one that is open until the end of the request.
type object struct {
	client.Object
	file *client.File // nil for a directory
}

func (c *call) open(key, version string) (object, error) {
	if err := checkVersionID("versionId", version); err != nil {
		return object{}, err
	}
	file, o, err := c.objects().Open(c.Context, key, version)
	if file != nil {
		c.Defer(func() { _ = file.Close() }) // only read from
	}
	return object{o, file}, c.notFound(o, version, err)
}

// notFound puts the outcome of a lookup into the words of S3.
func (c *call) notFound(o client.Object, version string, err error) error {
	absent := errNoSuchKey
	absent.bucketExists = true
	switch {
	case o.DeleteMarker && version != "":
		return errMethodNotAllowed.with("Method", c.Request.Method).with("ResourceType", "DeleteMarker").withHeader("Allow", "DELETE").
			withHeader(markerHeader, "true").withHeader(versionHeader, o.VersionID).withHeader("Last-Modified", o.MTime.UTC().Format(http.TimeFormat))
	case o.DeleteMarker:
		return absent.withHeader(markerHeader, "true").withHeader(versionHeader, o.VersionID)
	case errors.Is(err, client.ErrNoSuchKey):
		return absent.withHeader(markerHeader, "false")
	case errors.Is(err, client.ErrNoSuchBucket), errors.Is(err, client.ErrIsSymlink):
		return errNoSuchBucket.with("BucketName", c.bucket)
	}
	return err
}

// update changes the version that the URL names, and names it in the response.
func (c *call) update(change client.ObjectChange) error {
	change.VersionID = c.query.Get("versionId")
	if err := checkVersionID("versionId", change.VersionID); err != nil {
		return err
	}
	version, err := c.objects().Update(c.Context, c.key, change)
	if errors.Is(err, client.ErrNoSuchKey) || errors.Is(err, client.ErrNoSuchVersion) { // or a delete marker
		_, lacking := c.stat(c.key, change.VersionID)
		return cmp.Or(lacking, err)
	}
	c.set(versionHeader, version)
	return c.denied(err)
}
