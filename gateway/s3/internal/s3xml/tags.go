package s3xml

import (
	"encoding/xml"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// Bounds of tags, as at Amazon.
const (
	MaxObjectTags = 10
	MaxBucketTags = 50
	maxTagKey     = 128 // characters
	maxTagValue   = 256
)

type Tagging struct {
	XMLName xml.Name     `xml:"Tagging"`
	Tags    []s3meta.Tag `xml:"TagSet>Tag"`
}

var tagText = regexp.MustCompile(`^[\p{L}\p{Z}\p{N}_.:/=+\-@]*$`)

func invalidTag(message string, t s3meta.Tag) s3err.Error {
	return s3err.New(http.StatusBadRequest, "InvalidTag", message).With("TagKey", t.Key)
}

// EncodeTags checks tags, and returns the value of dfs.AttrTags.
func EncodeTags(tags []s3meta.Tag, limit int) (string, error) {
	if len(tags) > limit {
		code, what := "InvalidTag", "Object tags"
		if limit == MaxBucketTags {
			code, what = "BadRequest", "Bucket tag count"
		}
		return "", s3err.New(http.StatusBadRequest, code, what+" cannot be greater than "+strconv.Itoa(limit))
	}
	for i, t := range tags {
		switch {
		case t.Key == "" || utf8.RuneCountInString(t.Key) > maxTagKey || !tagText.MatchString(t.Key):
			return "", invalidTag("The TagKey you have provided is invalid", t)
		case utf8.RuneCountInString(t.Value) > maxTagValue || !tagText.MatchString(t.Value):
			return "", invalidTag("The TagValue you have provided is invalid", t).With("TagValue", t.Value)
		case slices.ContainsFunc(tags[:i], func(earlier s3meta.Tag) bool { return earlier.Key == t.Key }):
			return "", invalidTag("Cannot provide multiple Tags with the same key", t)
		}
	}
	return s3meta.EncodeTags(tags), nil
}

// ParseTagHeader is EncodeTags for x-amz-tagging.
func ParseTagHeader(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	var tags []s3meta.Tag
	for pair := range strings.SplitSeq(text, "&") {
		if pair == "" {
			continue
		}
		key, value, _ := strings.Cut(pair, "=")
		key, bad := url.QueryUnescape(key)
		value, worse := url.QueryUnescape(value)
		if bad != nil || worse != nil || key == "" || slices.ContainsFunc(tags, func(t s3meta.Tag) bool { return t.Key == key }) {
			return "", s3err.InvalidArgument("The header 'x-amz-tagging' shall be encoded as UTF-8 then URLEncoded URL query parameters without tag name duplicates.", "x-amz-tagging", text)
		}
		if tags = append(tags, s3meta.Tag{Key: key, Value: value}); len(tags) > MaxObjectTags {
			break
		}
	}
	return EncodeTags(tags, MaxObjectTags)
}
