package s3

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

var errDirectoryWithData = problem(http.StatusBadRequest, "DirectoryObjectContainsData", "Directory object contains data payload.")

// commit is how an object is to appear.
type commit struct {
	path string
	client.UploadOptions
}

// prepare turns the conditions of a write into those that the NameNodes judge with the commit.
func (c *call) prepare(key string) (out commit, err error) {
	match, absent, err := c.writeConditions()
	if err != nil {
		return out, err
	}
	out.UploadOptions = client.UploadOptions{Overwrite: !absent, Implicit: true, Anchor: anchor(key)}
	if out.path, err = c.pathOf(key, ""); err != nil || match == "" && !absent {
		return out, err
	}
	e, err := c.stat(key, "")
	switch {
	case absent && errors.Is(err, errNoSuchKey):
		return out, nil
	case err != nil:
		return out, err
	case absent:
		return out, preconditionFailed("If-None-Match")
	case !matchesETag(match, gateway.ETag(e)):
		return out, preconditionFailed("If-Match")
	}
	out.If.Version = e.Version
	return out, nil
}

// verdict names the condition that a commit has failed by.
func (t *commit) verdict(err error) error {
	switch {
	case !t.Overwrite && errors.Is(err, client.ErrExists):
		return preconditionFailed("If-None-Match")
	case t.If.Version != 0 && errors.Is(err, client.ErrConflict):
		return preconditionFailed("If-Match")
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
	m, err := c.newMetadata()
	if err := cmp.Or(err, c.checkUnlocked()); err != nil {
		return err
	}
	to, err := c.prepare(c.key)
	if err != nil {
		return err
	}
	if isMarker(c.key) {
		err = c.mark(to, body, m)
	} else {
		err = c.receive(to, body, m, 0)
	}
	if err != nil {
		return c.denied(err)
	}
	c.set("ETag", body.etag())
	c.set("x-amz-object-size", strconv.FormatInt(body.count, 10))
	c.tellChecksum(body.checksum)
	c.tellEncryption()
	return nil
}

var smallBodies = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// receive stores the body of the request, in chunks of least bytes or more.
func (c *call) receive(to commit, body *content, m metadata, least int64) error {
	bound := body.size
	if sent := c.Request.ContentLength; bound < 0 && sent <= dfs.BlockSize {
		bound = sent // of a form
	}
	allowance, err := c.Allowance(bound, least)
	if err != nil {
		return err
	}
	c.Stream()
	allowance.Shape(&to.UploadOptions)
	var source io.Reader = body
	if bound >= 0 && bound <= dfs.BlockSize { // from memory, the upload reads without a goroutine
		whole := smallBodies.Get().(*bytes.Buffer)
		defer smallBodies.Put(whole)
		whole.Reset()
		if _, err := whole.ReadFrom(body); err != nil {
			return err
		}
		if to.Attributes, err = body.describe(m); err != nil {
			return err
		}
		source, to.Size = whole, body.count
	} else {
		to.Size, to.Describe = body.size, func() (client.Attributes, error) { return body.describe(m) }
	}
	_, err = c.user.Upload(c.Context, to.path, source, to.UploadOptions)
	return to.verdict(err)
}

// mark makes a directory an object.
func (c *call) mark(to commit, body *content, m metadata) error {
	if body.size > 0 {
		return errDirectoryWithData
	}
	if n, err := io.Copy(io.Discard, io.LimitReader(body, 1)); err != nil || n > 0 {
		return cmp.Or[error](err, errDirectoryWithData)
	}
	attributes, err := body.describe(m)
	if err == nil {
		err = c.user.MkdirWith(c.Context, to.path, client.MkdirOptions{Parents: true, Anchor: to.Anchor, Attributes: attributes})
	}
	if errors.Is(err, client.ErrExists) {
		err = dfs.Errorf(dfs.NotDirectory, "%w", err)
	}
	if err != nil {
		return err
	}
	e, err := c.user.Stat(c.Context, to.path)
	if missing(err) || e.Attributes == attributes {
		return nil
	} else if err != nil {
		return err
	}
	earlier := append(slices.Collect(maps.Keys(metadataOf(e))), checksumOf(e).attribute())
	return c.user.SetAttributes(c.Context, e.Path, client.AttributeChange{Set: attributes, Remove: earlier, Inode: e.Inode})
}
