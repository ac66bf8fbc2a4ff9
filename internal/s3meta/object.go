package s3meta

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"iter"
	"maps"
	"mime"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Attributes of an object, besides dfs.AttrETag, dfs.AttrTags and dfs.AttrACL. When a file is
// edited, the NameNodes drop the ETag and all that begin with "content-" or "checksum-".
const (
	AttrType        = "content-type"
	AttrEncoding    = "content-encoding"
	AttrDisposition = "content-disposition"
	AttrLanguage    = "content-language"
	AttrCache       = "cache-control"
	AttrExpires     = "expires"
	AttrRedirect    = "s3-redirect"
	AttrParts       = "content-parts"          // see Metadata.SetPartSizes
	AttrPartSums    = "content-part-checksums" // see Metadata.SetPartChecksums
	AttrUpload      = "content-upload"         // the ID of the multipart upload that made the object

	UserPrefix = "x-amz-meta-" // followed by the name in lower case
	// longUserPrefix stores user metadata whose name is too long for an attribute. The hash of the name follows the
	// prefix, and the attribute's value is "name:value".
	longUserPrefix = "s3-meta-"
)

// DefaultType is the content type of an object that was given none. It is not stored.
const DefaultType = "binary/octet-stream"

// Headers maps attributes to the HTTP headers that they store.
var Headers = map[string]string{
	AttrType: "Content-Type", AttrEncoding: "Content-Encoding", AttrDisposition: "Content-Disposition", AttrLanguage: "Content-Language",
	AttrCache: "Cache-Control", AttrExpires: "Expires", AttrRedirect: "X-Amz-Website-Redirect-Location",
}

// Attributes is a dfs.Attributes or a client.Attributes.
type Attributes interface {
	Get(name string) (string, bool)
	All() iter.Seq2[string, string]
}

// Metadata collects the attributes of an object, a bucket or a multipart upload.
type Metadata map[string]string

// Given returns what the writer of an object chose: headers, user metadata, tags and the ACL.
func Given(attributes Attributes) Metadata {
	m := make(Metadata)
	for name, value := range attributes.All() {
		if name == dfs.AttrTags || name == dfs.AttrACL || IsUser(name) || Headers[name] != "" {
			m[name] = value
		}
	}
	return m
}

// SetUser adds user metadata. The name comes without UserPrefix.
func (m Metadata) SetUser(name, value string) {
	name = strings.ToLower(name)
	if len(UserPrefix)+len(name) <= dfs.MaxNameLength {
		m[UserPrefix+name] = value
	} else {
		m[fmt.Sprintf("%s%x", longUserPrefix, sha256.Sum256([]byte(name)))] = name + ":" + value
	}
}

// Stored returns the attributes to store. It deletes from m a content type of DefaultType, and every empty value that
// is not user metadata.
func (m Metadata) Stored() map[string]string {
	maps.DeleteFunc(m, func(name, value string) bool {
		if value == "" {
			return !IsUser(name)
		}
		return name == AttrType && value == DefaultType
	})
	return m
}

// IsUser tells whether an attribute stores user metadata.
func IsUser(attribute string) bool {
	return strings.HasPrefix(attribute, UserPrefix) || strings.HasPrefix(attribute, longUserPrefix)
}

// UserHeader returns the x-amz-meta- header, in lower case, that an attribute stores.
func UserHeader(attribute, stored string) (name, value string, ok bool) {
	if strings.HasPrefix(attribute, longUserPrefix) {
		name, value, ok = strings.Cut(stored, ":")
		return UserPrefix + name, value, ok
	}
	return attribute, stored, strings.HasPrefix(attribute, UserPrefix)
}

// ContentType returns the content type of a file. If none is stored and the file was not written through S3, the
// type is guessed from the extension of its name.
func ContentType(name string, attributes Attributes) string {
	stored, _ := attributes.Get(AttrType)
	if stored != "" {
		return stored
	}
	// A file that was not written through S3 has no ETag attribute, or only the version ETag that a restore has kept.
	etag, hasETag := attributes.Get(dfs.AttrETag)
	if !hasETag || dfs.IsVersionETag(etag) {
		return cmp.Or(mime.TypeByExtension(path.Ext(name)), DefaultType)
	}
	return DefaultType
}

// ForEvent returns the attributes that a notification needs. The Raft state machine stores the result, and all its
// replicas must agree, so a change to this selection needs a new feature level.
func ForEvent(attributes dfs.Attributes) (kept dfs.Attributes) {
	for name, value := range attributes.All() {
		if name == dfs.AttrETag || IsUser(name) || Headers[name] != "" {
			kept += dfs.Attributes(name + "\x00" + value + "\x00") // the encoding of dfs.Attributes
		}
	}
	return kept
}

// Tag is a tag of an object or a bucket.
type Tag struct{ Key, Value string }

// EncodeTags returns the value of dfs.AttrTags.
func EncodeTags(tags []Tag) string {
	values := make(url.Values)
	for _, tag := range tags {
		values.Set(tag.Key, tag.Value)
	}
	return values.Encode()
}

// DecodeTags returns the tags in the order of their keys.
func DecodeTags(text string) (tags []Tag) {
	values, _ := url.ParseQuery(text) // malformed pairs are left out
	for _, key := range slices.Sorted(maps.Keys(values)) {
		tags = append(tags, Tag{key, values.Get(key)})
	}
	return tags
}
