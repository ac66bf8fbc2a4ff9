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

// This file evaluates headers like If-Match. For a read, the gateway checks them itself. For a change, it turns
// them into an expectation, which the NameNodes check atomically with the change.

func unquote(etag string) string { return strings.Trim(etag, `"`) }

// matchesETag tells whether a header like If-Match names an ETag. Quotes may be left out.
func matchesETag(list, etag string) bool {
	for one := range strings.SplitSeq(list, ",") {
		one = strings.TrimSpace(one)
		if one == "*" || unquote(strings.TrimPrefix(one, "W/")) == unquote(etag) {
			return true
		}
	}
	return false
}

// pastDate returns the date in a header like If-Modified-Since. It returns false if the header is missing, is no
// date, or lies in the future, since S3 ignores such a header.
func pastDate(h http.Header, name string) (time.Time, bool) {
	text := h[name]
	if text == nil {
		return time.Time{}, false
	}
	at, err := signature.ParseDate(text[0])
	return at, err == nil && !at.After(time.Now())
}

// checkRead evaluates the conditions of a read in the order of RFC 9110. For the source of a copy, prefix is
// "X-Amz-Copy-Source-", and the conditions fail with PreconditionFailed in place of NotModified.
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
	notModified := s3err.ErrNotModified.WithHeader("ETag", gateway.ETag(e)).WithHeader("Last-Modified", lastModified(e))
	for _, name := range []string{s3meta.AttrCache, s3meta.AttrExpires} {
		if value := attribute(e, name); value != "" {
			notModified = notModified.WithHeader(s3meta.Headers[name], value)
		}
	}
	return notModified
}

// oneETag reduces a header like If-Match to the single ETag that the NameNodes are to compare. From a list, it
// picks the ETag that the version has now. If none matches, it returns the list as one value, which no object has.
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
	bare := unquote(strings.TrimPrefix(strings.TrimSpace(list), "W/"))
	return cmp.Or(bare, list), nil // an empty ETag keeps its quotes, because an empty result means "no condition"
}

// conditions holds the conditional headers of a request that changes an object. A missing header is "".
type conditions struct{ match, noneMatch, unmodifiedSince, modified, size string }

// byHeader returns the fields by the names of their headers. A multipart upload has attributes of the same names.
func (want *conditions) byHeader() map[string]*string {
	return map[string]*string{
		"if-match": &want.match, "if-none-match": &want.noneMatch, "if-unmodified-since": &want.unmodifiedSince,
		"x-amz-if-match-last-modified-time": &want.modified, "x-amz-if-match-size": &want.size,
	}
}

func (c *request) conditions() conditions {
	return conditions{
		match: strings.Join(c.header["If-Match"], ","), noneMatch: strings.Join(c.header["If-None-Match"], ","),
		unmodifiedSince: c.header.Get("If-Unmodified-Since"),
		modified:        c.header.Get("X-Amz-If-Match-Last-Modified-Time"), size: c.header.Get("X-Amz-If-Match-Size"),
	}
}

// expectation is what the NameNodes must find when they apply a change.
type expectation struct {
	client.ObjectMatch
	absent     bool // there is no such object
	optimistic bool // the expectation is the state that the gateway has seen, not one that the request names
}

// forExisting returns the match for a delete or an update, which can apply only to an existing object. If the object
// is expected to be absent, that is a match that every existing object fails.
func (e expectation) forExisting() client.ObjectMatch {
	if e.absent {
		return client.ObjectMatch{ETag: `"`} // no object has this ETag
	}
	return e.ObjectMatch
}

// expect turns conditions into an expectation. The NameNodes only compare for equality. So the gateway itself
// evaluates If-Unmodified-Since and an If-None-Match with ETags, against the object as it is now. It then expects
// that very version of the content, so that the change fails if the object changes meanwhile.
func (b bucket) expect(key, version string, want conditions) (out expectation, err error) {
	if out.ObjectMatch, err = b.parseMatch(key, version, want); err != nil {
		return out, err
	}
	out.absent = unquote(want.noneMatch) == "*"
	since, dateErr := signature.ParseDate(want.unmodifiedSince)
	checkDate := dateErr == nil && want.match == "" // RFC 9110 ignores If-Unmodified-Since beside If-Match
	checkETags := want.noneMatch != ""
	needsLookup := !out.absent && (checkDate || checkETags)
	if !needsLookup {
		return out, nil
	}
	out.optimistic = true
	found, err := b.stat(key, version)
	switch {
	case errors.Is(err, s3err.ErrNoSuchKey), errors.Is(err, client.ErrNoSuchVersion): // it must still be absent
		out.absent = true
	case err != nil && !found.DeleteMarker: // stat fails for a named delete marker, but conditions apply to it
		return out, err
	case checkDate && modifiedAt(found.Entry).After(since):
		return out, s3err.PreconditionFailed("If-Unmodified-Since")
	case checkETags && matchesETag(want.noneMatch, gateway.ETag(found.Entry)):
		return out, s3err.PreconditionFailed("If-None-Match")
	default:
		out.Version = found.Version
	}
	return out, nil
}

// parseMatch returns the conditions that the NameNodes can check by equality: ETag, size and time of modification.
func (b bucket) parseMatch(key, version string, want conditions) (out client.ObjectMatch, err error) {
	if want.modified != "" {
		if out.MTime, err = signature.ParseDate(want.modified); err != nil {
			return out, s3err.InvalidArgument("The time of a condition cannot be read.", "x-amz-if-match-last-modified-time", want.modified)
		}
	}
	if want.size != "" {
		bytes, err := strconv.ParseInt(want.size, 10, 64)
		if err != nil {
			return out, s3err.InvalidArgument("The size of a condition cannot be read.", "x-amz-if-match-size", want.size)
		}
		out.Size = &bytes
	}
	if out.ETag, err = b.oneETag(key, version, want.match); err != nil {
		return out, err
	}
	if want.modified == "" {
		return out, nil
	}
	// The NameNodes would compare the file's own time, which may differ from S3's Last-Modified. So compare the
	// time here, and give them the content version that has it.
	found, err := b.objects().Stat(b.Context, key, version)
	if err != nil { // leave it to the NameNodes to reject an object that is missing or may not be read
		return out, nil
	}
	if found.LastModified().Unix() != out.MTime.Unix() {
		return out, s3err.PreconditionFailed("If-Match-Last-Mod-Time")
	}
	out.MTime = time.Time{}
	out.Version = found.Version
	return out, nil
}

var errChangedMeanwhile = s3err.New(http.StatusConflict, "ConditionalRequestConflict", "The object was changed during this conditional write. Try again.")

// failedCondition returns the error for a change that the NameNodes have refused because of its expectation. It looks
// at the object again, to name the condition that does not hold.
func (b bucket) failedCondition(key, version string, e expectation) error {
	if e.absent && !e.optimistic {
		return s3err.PreconditionFailed("If-None-Match")
	}
	switch o, err := b.stat(key, version); {
	case err != nil: // the object cannot be read, so the general errors below apply
	case e.ETag != "" && !matchesETag(e.ETag, gateway.ETag(o.Entry)):
		return s3err.PreconditionFailed("If-Match")
	case !e.MTime.IsZero() && e.MTime.Unix() != o.MTime.Unix():
		return s3err.PreconditionFailed("If-Match-Last-Mod-Time")
	case e.Size != nil && *e.Size != o.Size:
		return s3err.PreconditionFailed("If-Match-Size")
	}
	if e.optimistic {
		return errChangedMeanwhile
	}
	return s3err.PreconditionFailed("If-Match")
}
