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
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/signature"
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
func pastDate(h http.Header, name string) (time.Time, bool) {
	text := h[name]
	if text == nil {
		return time.Time{}, false
	}
	at, err := signature.ParseDate(text[0])
	return at, err == nil && !at.After(time.Now())
}

// checkRead judges the conditions of a read in the order of RFC 9110. Those of a copy's source have
// a prefix, and fail with PreconditionFailed in place of NotModified.
func checkRead(h http.Header, e client.Entry, prefix string) error {
	match, noneMatch := strings.Join(h[prefix+"If-Match"], ","), strings.Join(h[prefix+"If-None-Match"], ",")
	if match != "" && !matchesETag(match, gateway.ETag(e)) {
		return s3err.PreconditionFailed(prefix + "If-Match")
	}
	if at, ok := pastDate(h, prefix+"If-Unmodified-Since"); ok && match == "" && modifiedAt(e).After(at) {
		return s3err.PreconditionFailed(prefix + "If-Unmodified-Since")
	}
	var failed string
	switch at, ok := pastDate(h, prefix+"If-Modified-Since"); {
	case noneMatch != "" && matchesETag(noneMatch, gateway.ETag(e)):
		failed = "If-None-Match"
	case noneMatch == "" && ok && !modifiedAt(e).After(at):
		failed = "If-Modified-Since"
	default:
		return nil
	}
	if prefix != "" {
		return s3err.PreconditionFailed(prefix + failed)
	}
	answer := s3err.ErrNotModified.WithHeader("ETag", gateway.ETag(e)).WithHeader("Last-Modified", modifiedAt(e).UTC().Format(http.TimeFormat))
	for _, name := range []string{s3meta.AttrCache, s3meta.AttrExpires} {
		if value := attribute(e, name); value != "" {
			answer = answer.WithHeader(s3meta.Headers[name], value)
		}
	}
	return answer
}

// oneETag returns the ETag that the NameNodes are to compare for a header like If-Match. Of several it
// is the one that the version has now.
func (b bucket) oneETag(key, version, list string) (string, error) {
	if strings.Contains(list, ",") {
		o, err := b.stat(key, version)
		if err != nil && !errors.Is(err, s3err.ErrNoSuchKey) {
			return "", err
		}
		if etag := gateway.ETag(o.Entry); err == nil && matchesETag(list, etag) {
			return unquote(etag), nil
		}
	}
	return cmp.Or(unquote(strings.TrimPrefix(strings.TrimSpace(list), "W/")), list), nil
}

// parseDeleteConditions returns what a version must be like to be deleted.
func (b bucket) parseDeleteConditions(key, version, etag, modified, size string) (out client.ObjectMatch, err error) {
	if modified != "" {
		if out.MTime, err = signature.ParseDate(modified); err != nil {
			return out, s3err.InvalidArgument("The time of a condition cannot be read.", "x-amz-if-match-last-modified-time", modified)
		}
	}
	if size != "" {
		bytes, err := strconv.ParseInt(size, 10, 64)
		if out.Size = &bytes; err != nil {
			return out, s3err.InvalidArgument("The size of a condition cannot be read.", "x-amz-if-match-size", size)
		}
	}
	out.ETag, err = b.oneETag(key, version, etag)
	return out, err
}

// failedCondition names the part of a refused condition that does not hold.
func (b bucket) failedCondition(key, version string, match client.ObjectMatch) error {
	switch o, err := b.stat(key, version); {
	case err != nil, match.ETag != "" && !matchesETag(match.ETag, gateway.ETag(o.Entry)):
	case !match.MTime.IsZero() && match.MTime.Unix() != o.MTime.Unix():
		return s3err.PreconditionFailed("If-Match-Last-Mod-Time")
	case match.Size != nil && *match.Size != o.Size:
		return s3err.PreconditionFailed("If-Match-Size")
	}
	return s3err.PreconditionFailed("If-Match")
}
