package s3doc

import (
	"regexp"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// Bounds of tags, as at Amazon.
const (
	MaxObjectTags = 10
	MaxBucketTags = 50
	maxTagKey     = 128 // characters
	maxTagValue   = 256
)

var tagText = regexp.MustCompile(`^[\p{L}\p{Z}\p{N}_.:/=+\-@]*$`)

// EncodeTags checks tags, and returns the value of dfs.AttrTags. limit is MaxObjectTags or MaxBucketTags, and also
// selects the error that S3 gives for too many tags. Errors: *Rejection.
func EncodeTags(tags []s3meta.Tag, limit int) (string, error) {
	if len(tags) > limit {
		code, what := "InvalidTag", "Object tags"
		if limit == MaxBucketTags {
			code, what = "BadRequest", "Bucket tag count"
		}
		return "", &Rejection{Code: code, Message: what + " cannot be greater than " + strconv.Itoa(limit)}
	}
	for i, t := range tags {
		key := [2]string{"TagKey", t.Key}
		switch {
		case t.Key == "" || utf8.RuneCountInString(t.Key) > maxTagKey || !tagText.MatchString(t.Key):
			return "", invalidTag("The TagKey you have provided is invalid", key)
		case utf8.RuneCountInString(t.Value) > maxTagValue || !tagText.MatchString(t.Value):
			return "", invalidTag("The TagValue you have provided is invalid", key, [2]string{"TagValue", t.Value})
		case slices.ContainsFunc(tags[:i], func(earlier s3meta.Tag) bool { return earlier.Key == t.Key }):
			return "", invalidTag("Cannot provide multiple Tags with the same key", key)
		}
	}
	return s3meta.EncodeTags(tags), nil
}

func invalidTag(message string, details ...[2]string) error {
	return &Rejection{"InvalidTag", message, details}
}
