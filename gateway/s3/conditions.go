package s3

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

func unquote(etag string) string { return strings.Trim(etag, `"`) }

// matchesETag tells whether a header like If-Match names an ETag. Quotes may be left out.
func matchesETag(list, etag string) bool {
	for one := range strings.SplitSeq(list, ",") {
		if one = strings.TrimSpace(one); one == "*" || unquote(strings.TrimPrefix(one, "W/")) == unquote(etag) {
			return true
		}
	}
	return false
}

// pastDate reads a header like If-Modified-Since. S3 ignores one that is no date, or in the future.
func (c *call) pastDate(name string) (time.Time, bool) {
	text := c.header[name]
	if text == nil {
		return time.Time{}, false
	}
	at, err := parseDate(text[0])
	return at, err == nil && !at.After(time.Now())
}

// checkRead judges the conditions of a read in the order of RFC 9110. Those of a copy's source have
// a prefix, and fail with PreconditionFailed in place of NotModified.
func (c *call) checkRead(e client.Entry, prefix string) error {
	match, noneMatch := strings.Join(c.header[prefix+"If-Match"], ","), strings.Join(c.header[prefix+"If-None-Match"], ",")
	if match != "" && !matchesETag(match, gateway.ETag(e)) {
		return preconditionFailed(prefix + "If-Match")
	}
	if at, ok := c.pastDate(prefix + "If-Unmodified-Since"); ok && match == "" && modifiedAt(e).After(at) {
		return preconditionFailed(prefix + "If-Unmodified-Since")
	}
	var failed string
	switch at, ok := c.pastDate(prefix + "If-Modified-Since"); {
	case noneMatch != "" && matchesETag(noneMatch, gateway.ETag(e)):
		failed = "If-None-Match"
	case noneMatch == "" && ok && !modifiedAt(e).After(at):
		failed = "If-Modified-Since"
	default:
		return nil
	}
	if prefix != "" {
		return preconditionFailed(prefix + failed)
	}
	answer := errNotModified.withHeader("ETag", gateway.ETag(e)).withHeader("Last-Modified", modifiedAt(e).UTC().Format(http.TimeFormat))
	for _, name := range []string{s3meta.AttrCache, s3meta.AttrExpires} {
		if value := attribute(e, name); value != "" {
			answer = answer.withHeader(s3meta.Headers[name], value)
		}
	}
	return answer
}

// writeConditions returns If-Match, and whether the key must be free.
func (c *call) writeConditions() (match string, absent bool, _ error) {
	match, noneMatch := strings.Join(c.header["If-Match"], ","), strings.Join(c.header["If-None-Match"], ",")
	switch absent = unquote(noneMatch) == "*"; {
	case noneMatch != "" && !absent:
		return "", false, errNotImplemented.with("Header", "If-None-Match").with("additionalMessage", "A write takes only If-None-Match: *")
	case absent && match != "":
		return "", false, errNotImplemented.with("Header", "If-Match,If-None-Match").with("additionalMessage", "A write takes only one condition")
	}
	return match, absent, nil
}

// oneETag returns the ETag that the NameNodes are to compare for a header like If-Match. Of several it
// is the one that the version has now.
func (c *call) oneETag(key, version, list string) (string, error) {
	if strings.Contains(list, ",") {
		o, err := c.stat(key, version)
		if err != nil && !errors.Is(err, errNoSuchKey) {
			return "", err
		}
		if etag := gateway.ETag(o.Entry); err == nil && matchesETag(list, etag) {
			return unquote(etag), nil
		}
	}
	return cmp.Or(unquote(strings.TrimPrefix(strings.TrimSpace(list), "W/")), list), nil
}

// parseDeleteConditions returns what a version must be like to be deleted.
func (c *call) parseDeleteConditions(key, version, etag, modified, size string) (out client.ObjectMatch, err error) {
	if modified != "" {
		if out.MTime, err = parseDate(modified); err != nil {
			return out, invalidArgument("The time of a condition cannot be read.", "x-amz-if-match-last-modified-time", modified)
		}
	}
	if size != "" {
		bytes, err := strconv.ParseInt(size, 10, 64)
		if out.Size = &bytes; err != nil {
			return out, invalidArgument("The size of a condition cannot be read.", "x-amz-if-match-size", size)
		}
	}
	out.ETag, err = c.oneETag(key, version, etag)
	return out, err
}

// failedCondition names the part of a refused condition that does not hold.
func (c *call) failedCondition(key, version string, match client.ObjectMatch) error {
	switch o, err := c.stat(key, version); {
	case err != nil, match.ETag != "" && !matchesETag(match.ETag, gateway.ETag(o.Entry)):
	case !match.MTime.IsZero() && match.MTime.Unix() != o.MTime.Unix():
		return preconditionFailed("If-Match-Last-Mod-Time")
	case match.Size != nil && *match.Size != o.Size:
		return preconditionFailed("If-Match-Size")
	}
	return preconditionFailed("If-Match")
}
