package iam

import (
	"net/url"
	"strings"
)

// Context is the facts of a request that conditions can ask for, in the form of a URL's query.
// Of a request without an operation, the headers are unknown; with one, a header that is not
// there was not sent.
type Context string

// MaxContext bounds a Context, in bytes.
const MaxContext = 8 << 10

// The names of facts. Those of Headers are the headers' own.
const (
	Address   = "address"   // IP
	Secure    = "tls"       // "true" or "false"
	Operation = "operation" // of S3, like "PutObject"
)

// Headers are those of a request that belong into its Context.
var Headers = []string{
	"referer", "x-amz-acl", "x-amz-copy-source", "x-amz-grant-full-control", "x-amz-grant-read", "x-amz-grant-read-acp", "x-amz-grant-write",
	"x-amz-grant-write-acp", "x-amz-metadata-directive", "x-amz-server-side-encryption", "x-amz-storage-class", "x-amz-tagging",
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
