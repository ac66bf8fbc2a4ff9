package s3

import (
	"cmp"
	"crypto/tls"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/signature"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// authenticate verifies the signature, whichever kind it is, and sets c.signed and c.header. For PostObject it first
// reads the fields of the form, and takes the object's key from them.
func (c *request) authenticate() (err error) {
	c.signed = signature.Request{
		Verifier: c.protocol.verifier, HTTP: c.Request, Query: c.query, Bucket: c.bucket.name, Subresource: c.op.sub,
		ReceivedHost: c.ReceivedHost, HostStyle: c.hostStyle, OnBucket: c.op.on == onBucket, AnyRegion: c.op.flags&anyRegion != 0,
	}
	if c.op.name == "PostObject" {
		if c.form, err = signature.ReadForm(rawBody{c.Exchange}, c.header.Get("Content-Type")); err != nil {
			return err
		}
		c.key = c.protocol.objectKey(c.form.Fields["key"])
		c.Subject = "/" + c.bucket.name + "/" + c.key
		err = c.signed.VerifyForm(c.form)
	} else {
		err = c.signed.Verify()
	}
	isUpload := c.op.flags&streams != 0
	needsKey := isUpload || c.op.on == onService
	if err == nil && needsKey && c.anonymous() {
		return s3err.ErrAccessDenied // refused here, before the caller sends a body
	}
	c.header = c.signed.Header
	return cmp.Or(err, c.signed.CheckChunked(isUpload))
}

// nameOf returns the name of the caller's key.
func nameOf(user gateway.User) string { return cmp.Or(user.Name, string(dfs.Anonymous)) }

// anonymous tells whether the request lacks a signature in a cluster that has keys.
func (c *request) anonymous() bool { return c.signed.AccessKey == "" && !c.protocol.gateway.Keyless() }

// actForSigner sets c.user, c.Context and c.bucket so that further calls act for the signer, with the current facts.
func (c *request) actForSigner() {
	c.Context, c.user = c.protocol.gateway.ActFor(c.Context, c.signed.Signer, string(c.facts()))
	c.bucket = c.bucketNamed(c.bucket.name)
}

// restateHeader makes policies evaluate the rest of the request as if it had a header with this value.
func (c *request) restateHeader(header, value string) {
	c.header = c.header.Clone()
	c.header.Set(header, value)
	c.actForSigner()
}

// restateTags makes policies see the tags that the object really gets, whatever x-amz-tagging says.
func (c *request) restateTags(tags string) { c.restateHeader("X-Amz-Tagging", tags) }

// policyHeaders are iam.Headers as net/http spells them.
var policyHeaders = func() (all []string) {
	for _, name := range iam.Headers {
		all = append(all, http.CanonicalHeaderKey(name))
	}
	return all
}()

// facts returns the properties of the request that conditions of policies may test. Requests with the same facts
// can share a batch of calls to the NameNodes.
func (c *request) facts() iam.Context {
	// iam.Revision is the version of this list of facts. By "2", the NameNodes know that a fact that is missing
	// is absent from the request, and was not just left out by an older gateway.
	all := iam.Context("").With(iam.Address, dfs.HostOf(c.Request.RemoteAddr)).With(iam.Secure, strconv.FormatBool(c.Request.TLS != nil)).
		With(iam.Operation, c.op.name).With(iam.Revision, "2").
		With(iam.AuthType, c.signed.AuthType).With(iam.SignatureVersion, c.signed.Algorithm).
		With(iam.UserAgent, c.Request.UserAgent()).With(iam.MaxKeys, c.query.Get("max-keys")).With(iam.Location, c.constraint)
	if c.asksForBucketLock() {
		all = all.With(iam.BucketLock, "true")
	}
	if state := c.Request.TLS; state != nil {
		all = all.With(iam.TLSVersion, strings.TrimPrefix(tls.VersionName(state.Version), "TLS "))
	}
	if age, ok := c.signed.Age(); ok {
		all = all.With(iam.SignatureAge, strconv.FormatInt(age.Truncate(time.Second).Milliseconds(), 10))
	}
	for i, header := range policyHeaders {
		value := strings.Join(c.header[header], ",")
		switch {
		case header == "X-Amz-Copy-Source" && value != "": // policies see one spelling of the source
			source, _ := c.protocol.parseCopySource(c.header.Get(header)) // the handler refuses an invalid source
			value = source.bucket + "/" + source.key
		case header == "If-None-Match" && c.op.method != http.MethodGet && c.op.method != http.MethodHead:
			// To a policy, this header promises that the write replaces nothing. Only "*" promises that.
			value = unquote(value)
			if value != "*" {
				value = ""
			}
		case header == "X-Amz-Content-Sha256":
			value = c.signed.PayloadKind()
		}
		all = all.With(iam.Headers[i], value)
	}
	return all.Within(iam.MaxContext)
}
