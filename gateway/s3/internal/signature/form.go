package signature

import (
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

// formError converts an error of reading a form to the error for the client. It returns nil for nil.
func formError(err error) error {
	_, isS3Error := errors.AsType[s3err.Error](err)
	switch {
	case err == nil, isS3Error, dfs.CodeOf(err) == dfs.OverLimit:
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
	left := maxFormFields // bytes that further fields may have
	for {
		part, err := parts.NextRawPart()
		if err == io.EOF {
			return nil, s3err.InvalidArgument("POST requires exactly one file upload per request.", "file", "0")
		} else if err != nil {
			return nil, formError(err)
		}
		name := strings.ToLower(part.FormName())
		if name == "file" {
			if key, ok := f.Fields["key"]; ok {
				f.Fields["key"] = expandFilename(key, part.FileName())
			}
			f.File = formFile{part}
			return f, nil
		}
		value, err := io.ReadAll(io.LimitReader(part, int64(left)+1))
		earlier, twice := f.Fields[name]
		left -= len(name) + len(value)
		switch {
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

// expandFilename puts the name of the uploaded file in place of ${filename} in a key.
func expandFilename(key, filename string) string {
	const maxReplacements = 4                                  // bounds the length of the key
	base := filename[strings.LastIndexByte(filename, '\\')+1:] // some browsers send the whole Windows path
	return strings.Replace(key, "${filename}", base, maxReplacements)
}

// formFile reads the file of a form, and converts errors with formError. A body that breaks off before the boundary
// is such an error, and never io.EOF.
type formFile struct{ part io.Reader }

func (f formFile) Read(p []byte) (int, error) {
	n, err := f.part.Read(p)
	if err != io.EOF {
		err = formError(err)
	}
	return n, err
}

// require returns the values of the named fields, in order. It fails if a field is missing, or if "key" is empty.
func (f *Form) require(names ...string) ([]string, error) {
	values := make([]string, len(names))
	for i, name := range names {
		value, ok := f.Fields[strings.ToLower(name)]
		emptyKey := name == "key" && value == ""
		if !ok || emptyKey {
			return nil, s3err.InvalidArgument("Bucket POST must contain a field named '"+name+"'.  If it is specified, please check the order of the fields.", name, "")
		}
		values[i] = value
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
		if value != "" || strings.HasPrefix(name, s3meta.UserPrefix) { // an empty field counts only as user metadata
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
	if err != nil {
		return err
	}
	if r.gateway.Keyless() {
		return nil
	}
	accessKey, policy, signature := v[0], v[1], v[2]
	return r.verifyV2(accessKey, signature, policy)
}

func (r *Request) verifyFormV4(f *Form) error {
	v, err := f.require("policy", "x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature")
	if err != nil {
		return err
	}
	policy, algorithm, credential, stamp, signature := v[0], v[1], v[2], v[3], v[4]
	var s signatureV4
	mistake := s.parseCredential(credential, r.service())
	if mistake == "" {
		mistake = r.regionMistake(s.region)
	}
	_, stampErr := time.Parse(stampLayout, stamp)
	switch {
	case algorithm != scheme:
		return s3err.InvalidArgument("Only AWS4-HMAC-SHA256 is supported", "X-Amz-Algorithm", algorithm)
	case stampErr != nil:
		return s3err.InvalidArgument("X-Amz-Date must be formated via ISO8601 Long format", "X-Amz-Date", stamp)
	case mistake != "":
		return s3err.InvalidArgument(mistake, "x-amz-credential", credential)
	case r.gateway.Keyless():
		return nil
	}
	signed, err := r.identify(s.accessKey, func(secret string) bool {
		return signs(r.signingKey(secret, s.scope), policy, signature)
	})
	if err == nil && !signed {
		return mismatch(s.accessKey, policy, signature)
	}
	return err
}
