package s3xml

import (
	"encoding/xml"
	"net/url"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/internal/s3doc"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

type Tagging struct {
	XMLName xml.Name     `xml:"Tagging"`
	Tags    []s3meta.Tag `xml:"TagSet>Tag"`
}

// ParseTagHeader validates the header x-amz-tagging, and returns its tags as the value of dfs.AttrTags.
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
		key, keyErr := url.QueryUnescape(key)
		value, valueErr := url.QueryUnescape(value)
		invalid := keyErr != nil || valueErr != nil || key == ""
		repeated := slices.ContainsFunc(tags, func(t s3meta.Tag) bool { return t.Key == key })
		if invalid || repeated {
			return "", s3err.InvalidArgument("The header 'x-amz-tagging' shall be encoded as UTF-8 then URLEncoded URL query parameters without tag name duplicates.", "x-amz-tagging", text)
		}
		tags = append(tags, s3meta.Tag{Key: key, Value: value})
		if len(tags) > s3doc.MaxObjectTags {
			break // EncodeTags refuses so many
		}
	}
	return s3doc.EncodeTags(tags, s3doc.MaxObjectTags)
}
