package s3

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"strconv"
	"sync"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// commit is how an object, or a part of a multipart upload, is to appear.
type commit struct {
	key  string // of an object
	path string // of a part
	client.PutObjectOptions
}

// prepare turns the conditions of a write into those that the NameNodes judge with the commit.
func (c *call) prepare(lock client.ObjectLock) (out commit, err error) {
	match, absent, err := c.writeConditions()
	if err != nil {
		return out, err
	}
	out.key, out.Overwrite, out.Lock = c.key, !absent, lock
	out.Match.ETag, err = c.oneETag(c.key, "", match)
	return out, err
}

// put stores new content.
func (c *call) put(to commit, content io.Reader) (client.UploadResult, error) {
	if to.key == "" {
		return c.user.Upload(c.Context, to.path, content, to.UploadOptions)
	}
	return c.objects().Put(c.Context, to.key, content, to.PutObjectOptions)
}

// compose stores what other files have.
func (c *call) compose(to commit, parts []client.Part) (client.UploadResult, error) {
	if to.Buffers = 1; to.key == "" {
		return c.user.Compose(c.Context, to.path, parts, to.UploadOptions)
	}
	return c.objects().Compose(c.Context, to.key, parts, to.PutObjectOptions)
}

// verdict names the condition that a commit has failed by.
func (c *call) verdict(to commit, err error) error {
	switch {
	case !to.Overwrite && errors.Is(err, client.ErrExists):
		return preconditionFailed("If-None-Match")
	case to.Match.ETag != "" && errors.Is(err, client.ErrConflict):
		return preconditionFailed("If-Match")
	case to.Lock != client.ObjectLock{}:
		return c.explainLock(err)
	}
	return err
}

func (c *call) putObject() error {
	promised, err := c.promised()
	if err != nil {
		return err
	}
	body, err := c.content(promised, "")
	if err != nil {
		return err
	}
	return c.store(body)
}

// store makes the object of PutObject or PostObject, and describes it in the headers of the response.
func (c *call) store(body *content) error {
	m, bad := c.newMetadata()
	lock, worse := c.newLock()
	if err := cmp.Or(bad, worse); err != nil {
		return err
	}
	to, err := c.prepare(lock)
	if err != nil {
		return err
	}
	made, err := c.receive(to, body, m, 0)
	if err != nil {
		return c.denied(err)
	}
	c.tellNewVersion(made.VersionID)
	c.set("ETag", body.etag())
	c.set("x-amz-object-size", strconv.FormatInt(body.count, 10))
	c.tellChecksum(body.checksum)
	c.tellEncryption()
	return nil
}

var smallBodies = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// receive stores the body of the request, in chunks of least bytes or more.
func (c *call) receive(to commit, body *content, m s3meta.Metadata, least int64) (made client.UploadResult, _ error) {
	bound := body.size
	if sent := c.Request.ContentLength; bound < 0 && sent <= dfs.BlockSize {
		bound = sent // of a form
	}
	allowance, err := c.Allowance(bound, least)
	if err != nil {
		return made, err
	}
	c.Stream()
	allowance.Shape(&to.UploadOptions)
	var source io.Reader = body
	if bound >= 0 && bound <= dfs.BlockSize { // from memory, the upload reads without a goroutine
		whole := smallBodies.Get().(*bytes.Buffer)
		defer smallBodies.Put(whole)
		whole.Reset()
		if _, err := whole.ReadFrom(body); err != nil {
			return made, err
		}
		if to.Attributes, err = body.describe(m); err != nil {
			return made, err
		}
		source, to.Size = whole, body.count
	} else {
		to.Size, to.Describe = body.size, func() (client.Attributes, error) { return body.describe(m) }
	}
	made, err = c.put(to, source)
	return made, c.verdict(to, err)
}
