package iam

import (
	"cmp"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Context holds the facts of a request that conditions can test, as a URL query like
// "address=10.0.0.1&tls=true&operation=PutObject". If it names an S3 operation, a missing header is known not to
// have been sent. If it names none, see OutsideS3.
type Context string

// MaxContext bounds a Context, in bytes.
const MaxContext = 8 << 10

// The names of facts. In addition, each of Headers is a fact under its own name.
const (
	Address   = "address"   // IP
	Secure    = "tls"       // "true" or "false"
	Operation = "operation" // of S3, like "PutObject"
	Time      = "time"      // Unix seconds; see At
	Revision  = "v"         // "2" if the gateway sends the facts that feature level 8 added
	Truncated = "truncated" // the facts of an S3 request did not fit
	cause     = "cause"     // the operation in a Brief context

	BucketLock = "bucket-lock" // "true" when CreateBucket asks for object lock

	// These are named like their condition keys.
	TLSVersion       = "tlsversion"
	UserAgent        = "useragent"
	AuthType         = "authtype"
	SignatureVersion = "signatureversion"
	SignatureAge     = "signatureage"
	MaxKeys          = "max-keys"
	Location         = "locationconstraint"
)

// Headers lists the HTTP headers that are copied into the Context of a request.
var Headers = []string{
	"referer", "x-amz-acl", "x-amz-copy-source", "x-amz-grant-full-control", "x-amz-grant-read", "x-amz-grant-read-acp", "x-amz-grant-write",
	"x-amz-grant-write-acp", "x-amz-metadata-directive", "x-amz-server-side-encryption", "x-amz-storage-class", "x-amz-tagging",
	"if-match", "if-none-match", "x-amz-content-sha256", "x-amz-object-ownership", "x-amz-website-redirect-location",
}

// With returns the context with one more fact, or unchanged if the value is empty.
func (c Context) With(name, value string) Context {
	switch {
	case value == "":
		return c
	case c != "":
		c += "&"
	}
	return c + Context(name+"="+url.QueryEscape(value))
}

// At returns the context with the fact Time in front, shortened if necessary to fit MaxContext. From feature level 8
// on, the NameNode that admits a request calls it.
func (c Context) At(now time.Time) Context {
	stamp := Context("").With(Time, strconv.FormatInt(now.Unix(), 10)) + "&"
	return stamp + c.Within(MaxContext-len(stamp))
}

// Within returns the context unchanged if it has at most limit bytes. Otherwise it returns only Address and Secure,
// with Truncated set.
func (c Context) Within(limit int) Context {
	if len(c) <= limit {
		return c
	}
	address := fmt.Sprintf("%.64s", c.Get(Address)) // enough for any real address
	secure := fmt.Sprintf("%.5s", c.Get(Secure))    // enough for "false"
	return Context("").With(Address, address).With(Secure, secure).With(Truncated, "true")
}

// Brief returns a context with only the facts that event notifications need: the address and the S3 operation. The
// operation is stored under the name cause, and Truncated is set, so that conditions treat S3 headers as unknown and
// not as absent.
func (c Context) Brief() Context {
	address := fmt.Sprintf("%.64s", c.Get(Address))
	operation := fmt.Sprintf("%.64s", c.Get(Operation))
	return Context("").With(Address, address).With(Truncated, "true").With(cause, operation)
}

// Cause returns the S3 operation, also of a Brief context.
func (c Context) Cause() string { return cmp.Or(c.Get(Operation), c.Get(cause)) }

// Basic returns the context for feature levels 6 and 7, at which OutsideS3 must be false whatever a gateway has sent.
// OutsideS3 needs the time stamp at the very start, so an "&" in front turns it off and changes no fact.
func (c Context) Basic() Context {
	if c.OutsideS3() {
		return "&" + c
	}
	return c
}

// OutsideS3 tells whether the request is known not to be an S3 operation, such as one from a mount. Conditions then
// treat S3 headers as absent, and not as unknown. It is true only with the time stamp of At in front, so log entries
// from before level 8, which have no stamp, are evaluated as they were then.
func (c Context) OutsideS3() bool {
	stamped := strings.HasPrefix(string(c), Time+"=")
	return stamped && c.Get(Operation) == "" && c.Get(Truncated) == ""
}

// Get returns a fact, "" when it is not there.
func (c Context) Get(name string) string {
	value, _ := lookUp(string(c), name)
	return value
}

// lookUp finds a parameter in the query of a URL. Tags have that form, too.
func lookUp(query, wanted string) (value string, found bool) {
	for pair := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		if name, err := url.QueryUnescape(name); err == nil && name == wanted {
			value, err = url.QueryUnescape(value)
			return value, err == nil
		}
	}
	return "", false
}

// Connection returns the facts that every protocol has. The argument remote is the caller's host:port.
func Connection(remote string, encrypted bool) Context {
	return Context("").With(Address, dfs.HostOf(remote)).With(Secure, strconv.FormatBool(encrypted))
}
