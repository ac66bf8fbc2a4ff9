package s3

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"net/http"
	"net/url"
	"runtime"
	"strconv"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/signature"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3doc"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// commit says where an object, or a part of a multipart upload, is stored, and under which conditions.
type commit struct {
	key      string      // of an object; "" for a part
	path     string      // of a part
	expected expectation // what the NameNodes must find; see conditions.go
	client.PutObjectOptions
}

// newCommit returns the commit of a write, with its conditions in the form that the NameNodes check atomically.
func (c *request) newCommit(lock client.ObjectLock, want conditions) (out commit, err error) {
	if want.match != "" && want.noneMatch != "" {
		return out, s3err.ErrNotImplemented.With("Header", "If-Match,If-None-Match").With("additionalMessage", "A write takes only one condition")
	}
	if out.expected, err = c.bucket.expect(c.key, "", want); err != nil {
		return out, err
	}
	out.key = c.key
	out.Lock = lock
	out.Match = out.expected.ObjectMatch
	out.Overwrite = !out.expected.absent
	// If the request lists ETags in If-None-Match and the object is absent, the commit requires it to stay absent.
	// The write then replaces nothing, so policies may treat it as If-None-Match: *.
	foundAbsent := out.expected.absent && out.expected.optimistic
	if foundAbsent && want.noneMatch != "" {
		c.restateHeader("If-None-Match", "*")
	}
	return out, nil
}

// put stores new content.
func (b bucket) put(to commit, content io.Reader) (client.UploadResult, error) {
	if to.key == "" {
		return b.user.Upload(b.Context, to.path, content, to.UploadOptions)
	}
	return b.objects().Put(b.Context, to.key, content, to.PutObjectOptions)
}

// compose stores an object or a part that is made of ranges of existing files.
func (b bucket) compose(to commit, parts []client.Part) (client.UploadResult, error) {
	to.Buffers = 1 // a copy reserves the memory of only one chunk
	if to.key == "" {
		return b.user.Compose(b.Context, to.path, parts, to.UploadOptions)
	}
	return b.objects().Compose(b.Context, to.key, parts, to.PutObjectOptions)
}

// explainCommit translates the error of a commit into the S3 error for the condition or the lock that has failed.
func (c *request) explainCommit(to commit, err error) error {
	hasMatch := to.expected.ObjectMatch != client.ObjectMatch{}
	switch {
	case to.expected.optimistic && errors.Is(err, client.ErrNoSuchKey): // the object that the gateway has seen is gone
		return errChangedMeanwhile
	case to.expected.absent && errors.Is(err, client.ErrExists), hasMatch && errors.Is(err, client.ErrConflict):
		return c.bucket.failedCondition(to.key, "", to.expected)
	case to.Lock != client.ObjectLock{}:
		return c.explainLock(err)
	}
	return err
}

func (c *request) putObject() error {
	promised, err := c.promisedChecksum()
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
func (c *request) store(body *content) error {
	m, metadataErr := c.newMetadata()
	lock, lockErr := newLock(c.header)
	if err := cmp.Or(metadataErr, lockErr); err != nil {
		return err
	}
	to, err := c.newCommit(lock, c.conditions())
	if err != nil {
		return err
	}
	const minChunk = 0 // any chunk size will do
	made, err := c.receive(to, body, m, minChunk)
	if err != nil {
		return c.bucket.explainNotFound(err)
	}
	c.out.tellNewVersion(made.VersionID)
	tags, _ := client.NewAttributes(map[string]string{dfs.AttrTags: m[dfs.AttrTags]}) // they were just stored
	c.tellExpiration(client.Entry{Size: body.count, MTime: time.Now(), Attributes: tags})
	c.out.set("ETag", body.etag())
	c.out.set("x-amz-object-size", strconv.FormatInt(body.count, 10))
	c.out.tellChecksum(body.checksum)
	c.tellEncryption()
	return nil
}

var smallBodies = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// receive stores the body of the request with the metadata m, in chunks of at least minChunk bytes.
func (c *request) receive(to commit, body *content, m s3meta.Metadata,
	minChunk int64) (made client.UploadResult, _ error) {
	bound := body.size // the most bytes that can come; negative if unknown
	if bound < 0 && c.Request.ContentLength <= dfs.BlockSize {
		bound = c.Request.ContentLength // the file in a form has no announced size, but is smaller than the form
	}
	allowance, err := c.AllowanceFor(c.user, bound, minChunk) // memory for the upload
	if err != nil {
		return made, err
	}
	c.Stream()
	allowance.Shape(&to.UploadOptions)
	var source io.Reader = body
	if bound >= 0 && bound <= dfs.BlockSize {
		// Read a small body into memory first. The upload then needs no goroutine to read it.
		whole := smallBodies.Get().(*bytes.Buffer)
		defer smallBodies.Put(whole)
		whole.Reset()
		if _, err := whole.ReadFrom(body); err != nil {
			return made, err
		}
		if to.Attributes, err = body.describe(m); err != nil {
			return made, err
		}
		source = whole
		to.Size = body.count
	} else {
		receiving := c.protocol.largeBodies.Add(1)
		defer c.protocol.largeBodies.Add(-1)
		if int(receiving) < runtime.GOMAXPROCS(0) { // a processor is free to compute the MD5 in parallel
			body.md5 = hashBeside(body.md5)
		}
		to.Size = body.size
		to.ExactSize = true
		// The ETag and the checksum are known only after the body has been read.
		to.Describe = func() (client.Attributes, error) { return body.describe(m) }
	}
	made, err = c.bucket.put(to, source)
	if errors.Is(err, client.ErrNotFound) {
		return made, c.explainLost(to, err)
	}
	return made, c.explainCommit(to, err)
}

// checkPut asks whether the caller may write the key of the request.
func (c *request) checkPut() error {
	const overwrite = true
	return c.user.Preflight(c.Context).PutObject(c.bucket.dir, c.key, overwrite)
}

// explainLost explains a write that has failed with "not found". For a part, the multipart upload may have ended; for
// an object, the caller may lack the right to write it. Otherwise the leader has given up the transfer, as it does
// after a long outage, and the result is an error that clients retry.
func (c *request) explainLost(to commit, lost error) error {
	var rejection error
	if to.key == "" {
		_, rejection = c.findUpload()
	} else {
		rejection = c.checkPut()
	}
	return cmp.Or(rejection, dfs.Errorf(dfs.Unavailable, "%w", lost))
}

// postObject stores the file of an HTML form, and responds as the form's success_action fields ask.
func (c *request) postObject() error {
	fields := c.form.Fields
	if text := fields["tagging"]; text != "" {
		var document s3xml.Tagging
		if err := s3xml.Decode([]byte(text), &document); err != nil {
			return err
		}
		tags, err := s3doc.EncodeTags(document.Tags, s3doc.MaxObjectTags)
		if err != nil {
			return err
		}
		c.restateTags(tags)
	}
	promised, err := c.promisedChecksum()
	if err != nil {
		return err
	}
	promised.Algorithm = cmp.Or(promised.Algorithm, s3meta.CRC64NVME)
	body, err := c.verifiedContent(c.form.File, -1, promised) // -1: the size is unknown
	if err != nil {
		return err
	}
	body.least, body.most = c.form.Least, c.form.Most
	if err := c.store(body); err != nil {
		return err
	}
	// Read what follows the file in the form. An unread rest would close the connection.
	_, _ = io.CopyN(io.Discard, c, 4<<10)
	if to, err := url.Parse(cmp.Or(fields["success_action_redirect"], fields["redirect"])); err == nil && to.IsAbs() {
		if to.RawQuery != "" {
			to.RawQuery += "&"
		}
		to.RawQuery += "bucket=" + c.bucket.name + "&key=" + signature.Escape(c.key) + "&etag=" + signature.Escape(body.etag())
		c.out.set("Location", to.String())
		c.WriteHeader(http.StatusSeeOther)
		return nil
	}
	c.out.set("Location", c.location())
	switch fields["success_action_status"] { // the default is 204
	case "200":
		c.WriteHeader(http.StatusOK)
	case "201":
		w := s3xml.NewDocument("PostResponse", 256)
		w.Text("Location", c.location())
		w.Text("Bucket", c.bucket.name)
		w.Text("Key", c.key)
		w.Text("ETag", body.etag())
		w.End("PostResponse")
		c.Reply(http.StatusCreated, s3xml.ContentType, w)
	}
	return nil
}
