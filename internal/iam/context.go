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

// The names of facts. Those of Headers are the headers' own.
const (
	Address   = "address"   // IP
	Secure    = "tls"       // "true" or "false"
	Operation = "operation" // of S3, like "PutObject"
	Time      = "time"      // Unix seconds; see At
	Revision  = "v"         // "2" from a gateway that tells the facts of feature level 8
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

// Headers are those of a request that belong into its Context.
var Headers = []string{
	"referer", "x-amz-acl", "x-amz-copy-source", "x-amz-grant-full-control", "x-amz-grant-read", "x-amz-grant-read-acp", "x-amz-grant-write",
	"x-amz-grant-write-acp", "x-amz-metadata-directive", "x-amz-server-side-encryption", "x-amz-storage-class", "x-amz-tagging",
	"if-match", "if-none-match", "x-amz-content-sha256", "x-amz-object-ownership", "x-amz-website-redirect-location",
}

// With adds a fact, unless it is empty.
func (c Context) With(name, value string) Context {
	switch {
	case value == "":
		return c
	case c != "":
		c += "&"
	}
	return c + Context(name+"="+url.QueryEscape(value))
}

// At puts the time in front. From feature level 8 on, the NameNode that admits a request does so.
func (c Context) At(now time.Time) Context {
	stamp := Context("").With(Time, strconv.FormatInt(now.Unix(), 10)) + "&"
	return stamp + c.Within(MaxContext-len(stamp))
}

// Within returns the facts or, if they are longer than limit, only those of the connection, with Truncated set. It
// cuts those two to 64 and 5 bytes, which is enough for any true address and for "false".
func (c Context) Within(limit int) Context {
	if len(c) <= limit {
		return c
	}
	return Context("").With(Address, fmt.Sprintf("%.64s", c.Get(Address))).With(Secure, fmt.Sprintf("%.5s", c.Get(Secure))).With(Truncated, "true")
}

// Brief returns what the events of an S3 request need to know of it. To a condition, all other facts are unknown.
func (c Context) Brief() Context {
	return Context("").With(Address, fmt.Sprintf("%.64s", c.Get(Address))).With(Truncated, "true").With(cause, fmt.Sprintf("%.64s", c.Get(Operation)))
}

// Cause returns the S3 operation, also of a Brief context.
func (c Context) Cause() string { return cmp.Or(c.Get(Operation), c.Get(cause)) }

// Basic returns the facts as feature levels 6 and 7 read them, whatever a gateway has sent. Those levels do not know
// OutsideS3, so a leading "&" hides the time stamp by which OutsideS3 recognizes such a request.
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
	return strings.HasPrefix(string(c), Time+"=") && c.Get(Operation) == "" && c.Get(Truncated) == ""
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

// Connection returns the facts that every protocol has. Remote is a host and a port.
func Connection(remote string, encrypted bool) Context {
	return Context("").With(Address, dfs.HostOf(remote)).With(Secure, strconv.FormatBool(encrypted))
}
