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

// authenticate verifies the signature, whichever kind it is.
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
	// An anonymous caller may neither upload nor use the operations that name no bucket.
	if err == nil && c.anonymous() && (c.op.flags&streams != 0 || c.op.on == onService) {
		return s3err.ErrAccessDenied // before it sends a body
	}
	c.header = c.signed.Header
	return cmp.Or(err, c.signed.CheckChunked(c.op.flags&streams != 0))
}

// nameOf returns the name of the caller's key.
func nameOf(user gateway.User) string { return cmp.Or(user.Name, string(dfs.Anonymous)) }

// anonymous tells whether the request lacks a signature in a cluster that has keys.
func (c *request) anonymous() bool { return c.signed.AccessKey == "" && !c.protocol.gateway.Keyless() }

// enter sets c.user, c.Context and c.bucket so that all further calls act for the signer, with the current facts.
func (c *request) enter() {
	c.Context, c.user = c.protocol.gateway.ActFor(c.Context, c.signed.Signer, string(c.facts()))
	c.bucket = c.bucketNamed(c.bucket.name)
}

// restate makes policies evaluate the rest of the request as if it had a header with this value.
func (c *request) restate(header, value string) {
	c.header = c.header.Clone()
	c.header.Set(header, value)
	c.enter()
}

// requestTags makes policies see the tags that the object really gets, whatever x-amz-tagging says.
func (c *request) requestTags(tags string) { c.restate("X-Amz-Tagging", tags) }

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
	// Revision "2" says that this gateway tells the facts of feature level 8.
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
		case header == "X-Amz-Copy-Source" && value != "": // it has many spellings
			source, _ := c.protocol.parseCopySource(c.header.Get(header)) // the handler refuses one that is wrong
			value = source.bucket + "/" + source.key
		case header == "If-None-Match" && c.op.method != http.MethodGet && c.op.method != http.MethodHead:
			// Policies take this header for a promise to replace nothing, which a list of ETags is not.
			if value = unquote(value); value != "*" {
				value = ""
			}
		case header == "X-Amz-Content-Sha256":
			value = c.signed.PayloadKind()
		}
		all = all.With(iam.Headers[i], value)
	}
	return all.Within(iam.MaxContext)
}
