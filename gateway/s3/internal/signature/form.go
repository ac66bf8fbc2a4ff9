package signature

import (
	"cmp"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

const maxFormFields = 20 << 10 // bytes before the file, as at Amazon

// Form is an upload from a browser.
type Form struct {
	Fields      map[string]string // before the file, by name in lower case
	File        io.Reader
	Least, Most int64 // the bounds of the file's size, in bytes
}

var (
	errMalformedForm = s3err.New(http.StatusBadRequest, "MalformedPOSTRequest", "The body of your POST request is not well-formed multipart/form-data.")
	errLongForm      = s3err.New(http.StatusBadRequest, "MaxPostPreDataLengthExceededError", "Your POST request fields preceding the upload file were too large.").With("MaxPostPreDataLengthBytes", maxFormFields)
)

// formError names why a form cannot be read.
func formError(err error) error {
	switch _, plain := errors.AsType[s3err.Error](err); {
	case err == nil, plain, dfs.CodeOf(err) == dfs.OverLimit:
		return err
	case dfs.CodeOf(err) == dfs.TooLarge:
		return errLongForm
	}
	return errMalformedForm
}

// ReadForm reads the fields of a multipart/form-data body, and stops at the start of the file.
func ReadForm(body io.Reader, contentType string) (*Form, error) {
	kind, parameters, err := mime.ParseMediaType(contentType)
	if err != nil || kind != "multipart/form-data" {
		return nil, s3err.PreconditionFailed("Bucket POST must be of the enclosure-type multipart/form-data")
	}
	f := &Form{Fields: make(map[string]string), Most: s3meta.MaxPut}
	parts := multipart.NewReader(body, parameters["boundary"])
	for left := maxFormFields; ; {
		part, err := parts.NextRawPart()
		if err == io.EOF {
			return nil, s3err.InvalidArgument("POST requires exactly one file upload per request.", "file", "0")
		} else if err != nil {
			return nil, formError(err)
		}
		name := strings.ToLower(part.FormName())
		if name == "file" {
			if key, ok := f.Fields["key"]; ok {
				sent := part.FileName()
				sent = sent[strings.LastIndexByte(sent, '\\')+1:]              // some browsers send the whole path
				f.Fields["key"] = strings.Replace(key, "${filename}", sent, 4) // bounds its length
			}
			f.File = formFile{part}
			return f, nil
		}
		value, err := io.ReadAll(io.LimitReader(part, int64(left)+1))
		earlier, twice := f.Fields[name]
		switch left -= len(name) + len(value); {
		case err != nil:
			return nil, formError(err)
		case !s3meta.IsToken(name):
			return nil, errMalformedForm
		case left < 0:
			return nil, errLongForm
		case twice && !strings.HasPrefix(name, s3meta.UserPrefix):
			return nil, s3err.InvalidArgument("A form may have a field only once.", name, "")
		case twice: // user metadata is joined, like repeated headers
			f.Fields[name] = earlier + "," + string(value)
		default:
			f.Fields[name] = string(value)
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
func (f *Form) require(names ...string) ([]string, error) {
	values := make([]string, len(names))
	for i, name := range names {
		var ok bool
		if values[i], ok = f.Fields[strings.ToLower(name)]; !ok || name == "key" && values[i] == "" {
			return nil, s3err.InvalidArgument("Bucket POST must contain a field named '"+name+"'.  If it is specified, please check the order of the fields.", name, "")
		}
	}
	return values, nil
}

func (f *Form) hasAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { _, ok := f.Fields[name]; return ok })
}

// VerifyForm verifies the signature of a form's policy, and checks the fields against that policy. The fields take
// the place of the headers in r.Header. A form without a signature is anonymous.
func (r *Request) VerifyForm(f *Form) (err error) {
	if _, err := f.require("key"); err != nil {
		return err
	}
	fields := f.Fields
	r.Header = make(http.Header, len(fields))
	for name, value := range fields {
		if name == "acl" {
			name = "x-amz-acl"
		}
		if value != "" || strings.HasPrefix(name, s3meta.UserPrefix) {
			r.Header.Set(name, value)
		}
	}
	switch {
	case f.hasAny("awsaccesskeyid", "signature"): // Signature Version 2
		r.AuthType, r.Algorithm = inForm, "AWS"
		err = r.verifyFormV2(f)
	case f.hasAny("policy", "x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature"):
		r.AuthType, r.Algorithm = inForm, scheme
		err = r.verifyFormV4(f)
	default: // anonymous
		return nil
	}
	if err != nil {
		return err
	}
	policy, err := parseFormPolicy(fields["policy"])
	if err != nil {
		return err
	}
	return policy.apply(f, r.Bucket, time.Now())
}

func (r *Request) verifyFormV2(f *Form) error {
	v, err := f.require("AWSAccessKeyId", "policy", "Signature")
	if err != nil || r.gateway.Keyless() {
		return err
	}
	return r.verifyV2(v[0], v[2], v[1])
}

func (r *Request) verifyFormV4(f *Form) error {
	v, err := f.require("policy", "x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature")
	if err != nil {
		return err
	}
	policy, algorithm, credential, stamp, signature := v[0], v[1], v[2], v[3], v[4]
	var s signatureV4
	mistake := s.parseCredential(credential, r.service())
	switch _, err := time.Parse(stampLayout, stamp); {
	case algorithm != scheme:
		return s3err.InvalidArgument("Only AWS4-HMAC-SHA256 is supported", "X-Amz-Algorithm", algorithm)
	case err != nil:
		return s3err.InvalidArgument("X-Amz-Date must be formated via ISO8601 Long format", "X-Amz-Date", stamp)
	case mistake != "" || r.regionMistake(s.region) != "":
		return s3err.InvalidArgument(cmp.Or(mistake, r.regionMistake(s.region)), "x-amz-credential", credential)
	case r.gateway.Keyless():
		return nil
	}
	signed, err := r.identify(s.accessKey, func(secret string) bool { return signs(r.signingKey(secret, s.scope), policy, signature) })
	if err != nil || signed {
		return err
	}
	return mismatch(s.accessKey, policy, signature)
}
