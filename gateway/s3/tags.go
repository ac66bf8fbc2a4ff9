package s3

import (
	"encoding/xml"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// Bounds of tags, as at Amazon.
const (
	maxObjectTags = 10
	maxBucketTags = 50
	maxTagKey     = 128 // characters
	maxTagValue   = 256
)

type tagging struct {
	XMLName xml.Name     `xml:"Tagging"`
	Tags    []s3meta.Tag `xml:"TagSet>Tag"`
}

var tagText = regexp.MustCompile(`^[\p{L}\p{Z}\p{N}_.:/=+\-@]*$`)

func invalidTag(message string, t s3meta.Tag) apiError {
	return problem(http.StatusBadRequest, "InvalidTag", message).with("TagKey", t.Key)
}

// encodeTags checks tags, and returns the value of dfs.AttrTags.
func encodeTags(tags []s3meta.Tag, limit int) (string, error) {
	if len(tags) > limit {
		what := "Object tags"
		if limit == maxBucketTags {
			what = "Bucket tag count"
		}
		return "", problem(http.StatusBadRequest, "BadRequest", what+" cannot be greater than "+strconv.Itoa(limit))
	}
	for i, t := range tags {
		switch {
		case t.Key == "" || utf8.RuneCountInString(t.Key) > maxTagKey || !tagText.MatchString(t.Key):
			return "", invalidTag("The TagKey you have provided is invalid", t)
		case utf8.RuneCountInString(t.Value) > maxTagValue || !tagText.MatchString(t.Value):
			return "", invalidTag("The TagValue you have provided is invalid", t).with("TagValue", t.Value)
		case slices.ContainsFunc(tags[:i], func(earlier s3meta.Tag) bool { return earlier.Key == t.Key }):
			return "", invalidTag("Cannot provide multiple Tags with the same key", t)
		}
	}
	return s3meta.EncodeTags(tags), nil
}

// parseTagHeader is encodeTags for x-amz-tagging.
func parseTagHeader(text string) (string, error) {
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
			return "", invalidArgument("The header 'x-amz-tagging' shall be encoded as UTF-8 then URLEncoded URL query parameters without tag name duplicates.", "x-amz-tagging", text)
		}
		if tags = append(tags, s3meta.Tag{Key: key, Value: value}); len(tags) > maxObjectTags {
			break
		}
	}
	return encodeTags(tags, maxObjectTags)
}

func (c *call) readTags(limit int) (string, error) {
	var document tagging
	if err := c.readXML(&document); err != nil {
		return "", err
	}
	return encodeTags(document.Tags, limit)
}

func (c *call) replyTags(text string) error {
	w := newDocument("Tagging", 2*len(text))
	w.begin("TagSet")
	for _, t := range s3meta.DecodeTags(text) {
		w.begin("Tag")
		w.text("Key", t.Key)
		w.text("Value", t.Value)
		w.end("Tag")
	}
	w.end("TagSet")
	return c.reply(w, "Tagging")
}

func (c *call) getObjectTagging() error {
	o, err := c.stat(c.key, c.query.Get("versionId"))
	if err != nil {
		return err
	}
	c.set(versionHeader, o.VersionID)
	return c.replyTags(attribute(o.Entry, dfs.AttrTags))
}

func (c *call) putObjectTagging() error {
	tags, err := c.readTags(maxObjectTags)
	if err == nil {
		err = c.requestTags(tags)
	}
	if err != nil {
		return err
	}
	return c.tagObject(tags)
}

func (c *call) deleteObjectTagging() error {
	if err := c.tagObject(""); err != nil {
		return err
	}
	return c.noContent()
}

func (c *call) tagObject(tags string) error {
	set, err := client.NewAttributes(s3meta.Metadata{dfs.AttrTags: tags}.Stored())
	if err != nil {
		return err
	}
	return c.update(client.ObjectChange{Set: set, Remove: []string{dfs.AttrTags}})
}

func (c *call) getBucketTagging() error {
	text, err := c.setting(dfs.AttrTags, problem(http.StatusNotFound, "NoSuchTagSet", "The TagSet does not exist."))
	if err != nil {
		return err
	}
	return c.replyTags(text)
}

func (c *call) putBucketTagging() error {
	tags, err := c.readTags(maxBucketTags)
	if err == nil {
		err = c.configure(dfs.AttrTags, tags)
	}
	if err != nil {
		return err
	}
	return c.noContent()
}

func (c *call) deleteBucketTagging() error { return c.unconfigure(dfs.AttrTags) }
