package s3

import (
	"cmp"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
	"github.com/dfs-go/dfs-go/internal/s3meta/digest"
)

const (
	maxFormFields = 20 << 10  // bytes before the file, as at Amazon
	maxFormAge    = time.Hour // since x-amz-date
)

// form is an upload from a browser.
type form struct {
	fields      map[string]string // before the file, by name in lower case
	file        io.Reader
	least, most int64 // its bytes
}

var (
	errMalformedForm = problem(http.StatusBadRequest, "MalformedPOSTRequest", "The body of your POST request is not well-formed multipart/form-data.")
	errLongForm      = problem(http.StatusBadRequest, "MaxPostPreDataLengthExceededError", "Your POST request fields preceding the upload file were too large.").with("MaxPostPreDataLengthBytes", maxFormFields)
)

// formError names why a form cannot be read.
func formError(err error) error {
	switch _, plain := errors.AsType[apiError](err); {
	case err == nil, plain, dfs.CodeOf(err) == dfs.OverLimit:
		return err
	case dfs.CodeOf(err) == dfs.TooLarge:
		return errLongForm
	}
	return errMalformedForm
}

// readForm reads up to the file.
func readForm(body io.Reader, contentType string) (*form, error) {
	kind, parameters, err := mime.ParseMediaType(contentType)
	if err != nil || kind != "multipart/form-data" {
		return nil, preconditionFailed("Bucket POST must be of the enclosure-type multipart/form-data")
	}
	f := &form{fields: make(map[string]string), most: maxPut}
	parts := multipart.NewReader(body, parameters["boundary"])
	for left := maxFormFields; ; {
		part, err := parts.NextRawPart()
		if err == io.EOF {
			return nil, invalidArgument("POST requires exactly one file upload per request.", "file", "0")
		} else if err != nil {
			return nil, formError(err)
		}
		name := strings.ToLower(part.FormName())
		if name == "file" {
			if key, ok := f.fields["key"]; ok {
				sent := part.FileName()
				sent = sent[strings.LastIndexByte(sent, '\\')+1:]              // some browsers send the whole path
				f.fields["key"] = strings.Replace(key, "${filename}", sent, 4) // bounds its length
			}
			f.file = formFile{part}
			return f, nil
		}
		value, err := io.ReadAll(io.LimitReader(part, int64(left)+1))
		earlier, twice := f.fields[name]
		switch left -= len(name) + len(value); {
		case err != nil:
			return nil, formError(err)
		case !isToken(name):
			return nil, errMalformedForm
		case left < 0:
			return nil, errLongForm
		case twice && !strings.HasPrefix(name, s3meta.UserPrefix):
			return nil, invalidArgument("A form may have a field only once.", name, "")
		case twice:
			f.fields[name] = earlier + "," + string(value)
		default:
			f.fields[name] = string(value)
		}
	}
}

// formFile ends with io.EOF only at a boundary.
type formFile struct{ part io.Reader }

func (f formFile) Read(p []byte) (int, error) {
	n, err := f.part.Read(p)
	if err != io.EOF {
		err = formError(err)
	}
	return n, err
}

// require returns the values of fields.
func (f *form) require(names ...string) ([]string, error) {
	values := make([]string, len(names))
	for i, name := range names {
		var ok bool
		if values[i], ok = f.fields[strings.ToLower(name)]; !ok || name == "key" && values[i] == "" {
			return nil, invalidArgument("Bucket POST must contain a field named '"+name+"'.  If it is specified, please check the order of the fields.", name, "")
		}
	}
	return values, nil
}

func (f *form) hasAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { _, ok := f.fields[name]; return ok })
}

// authenticateForm reads the fields, which take the place of the headers, and holds them to the
// policy that was signed.
func (c *call) authenticateForm() (err error) {
	if c.form, err = readForm(rawBody{c.Exchange}, c.header.Get("Content-Type")); err != nil {
		return err
	}
	if _, err := c.form.require("key"); err != nil {
		return err
	}
	fields := c.form.fields
	c.key, c.header = fields["key"], make(http.Header, len(fields))
	c.Subject = "/" + c.bucket + "/" + c.key
	for name, value := range fields {
		if name == "acl" {
			name = "x-amz-acl"
		}
		if value != "" || strings.HasPrefix(name, s3meta.UserPrefix) {
			c.header.Set(name, value)
		}
	}
	switch {
	case c.form.hasAny("awsaccesskeyid", "signature"):
		err = c.verifyFormV2()
	case c.form.hasAny("policy", "x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature"):
		err = c.verifyFormV4()
	case c.anonymous():
		return errAccessDenied
	default:
		return nil
	}
	if err != nil {
		return err
	}
	policy, err := parseFormPolicy(fields["policy"])
	if err != nil {
		return err
	}
	return policy.apply(c.form, c.bucket, time.Now())
}

func (c *call) verifyFormV2() error {
	v, err := c.form.require("AWSAccessKeyId", "policy", "Signature")
	if err != nil || c.face.gate.Keyless() {
		return err
	}
	return c.verifyV2(v[0], v[2], v[1])
}

func (c *call) verifyFormV4() error {
	v, err := c.form.require("policy", "x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature")
	if err != nil {
		return err
	}
	policy, algorithm, credential, stamp, signature := v[0], v[1], v[2], v[3], v[4]
	var s signatureV4
	mistake := s.parseCredential(credential)
	switch at, err := time.Parse(stampLayout, stamp); {
	case algorithm != scheme:
		return invalidArgument("Only AWS4-HMAC-SHA256 is supported", "X-Amz-Algorithm", algorithm)
	case err != nil:
		return invalidArgument("X-Amz-Date must be formated via ISO8601 Long format", "X-Amz-Date", stamp)
	case time.Since(at) > maxFormAge:
		return errPolicyExpired
	case mistake != "" || c.regionMistake(s.region) != "":
		return invalidArgument(cmp.Or(mistake, c.regionMistake(s.region)), "x-amz-credential", credential)
	case c.face.gate.Keyless():
		return nil
	}
	signed, err := c.identify(s.accessKey, func(secret string) bool { return signs(c.face.signingKey(secret, s.scope), policy, signature) })
	if err != nil || signed {
		return err
	}
	return mismatch(s.accessKey, policy, signature)
}

func (c *call) postObject() error {
	fields := c.form.fields
	if text := fields["tagging"]; text != "" {
		var document tagging
		if err := decodeXML([]byte(text), &document); err != nil {
			return err
		}
		tags, err := encodeTags(document.Tags, maxObjectTags)
		if err != nil {
			return err
		}
		if err := c.requestTags(tags); err != nil {
			return err
		}
	}
	promised, err := c.promised()
	if err != nil {
		return err
	}
	promised.Algorithm = cmp.Or(promised.Algorithm, digest.CRC64NVME)
	body, err := c.verified(c.form.file, -1, promised)
	if err != nil {
		return err
	}
	body.least, body.most = c.form.least, c.form.most
	if err := c.store(body); err != nil {
		return err
	}
	_, _ = io.CopyN(io.Discard, c, 4<<10) // what follows the file; else the connection is closed
	if to, err := url.Parse(cmp.Or(fields["success_action_redirect"], fields["redirect"])); err == nil && to.IsAbs() {
		if to.RawQuery != "" {
			to.RawQuery += "&"
		}
		to.RawQuery += "bucket=" + c.bucket + "&key=" + escape(c.key, false) + "&etag=" + escape(body.etag(), false)
		c.set("Location", to.String())
		c.WriteHeader(http.StatusSeeOther)
		return nil
	}
	c.set("Location", c.location())
	switch fields["success_action_status"] {
	case "200":
		return nil
	case "201":
		w := newDocument("PostResponse", 256)
		w.text("Location", c.location())
		w.text("Bucket", c.bucket)
		w.text("Key", c.key)
		w.text("ETag", body.etag())
		w.end("PostResponse")
		c.Reply(http.StatusCreated, xmlType, w)
		return nil
	}
	return c.noContent()
}
