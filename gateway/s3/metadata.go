package s3

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// Names of attributes. When another face changes a file, the NameNodes drop attrETag and those
// that begin with "content-" or "checksum-".
const (
	attrETag        = dfs.AttrETag // without quotes
	attrType        = "content-type"
	attrEncoding    = "content-encoding"
	attrDisposition = "content-disposition"
	attrLanguage    = "content-language"
	attrCache       = "cache-control"
	attrExpires     = "expires"
	attrRedirect    = "s3-redirect"
	attrTags        = dfs.AttrTags             // like the query of a URL
	attrUser        = "x-amz-meta-"            // and a name
	attrLongUser    = "s3-meta-"               // and the hash of a name that is too long for that; the value begins with name and colon
	attrChecksum    = "checksum-"              // and an algorithm
	attrParts       = "content-parts"          // their sizes; see partSizes
	attrPartSums    = "content-part-checksums" // with spaces between
	attrUpload      = "content-upload"         // the ID of the multipart upload that made it

	attrCreated    = "s3-created"            // of a bucket or an upload
	attrCORS       = dfs.AttrCORS            // of a bucket, as XML
	attrEncryption = "s3-encryption"         // of a bucket
	attrAlgorithm  = "s3-checksum-algorithm" // of an upload
	attrKind       = "s3-checksum-type"      // likewise
)

// defaultType is not stored.
const defaultType = "binary/octet-stream"

// maxUserMetadata is the bytes of all names and values, as at Amazon.
const maxUserMetadata = 2 << 10

// headers are those that are kept with an object, by attribute.
var headers = map[string]string{
	attrType: "Content-Type", attrEncoding: "Content-Encoding", attrDisposition: "Content-Disposition", attrLanguage: "Content-Language",
	attrCache: "Cache-Control", attrExpires: "Expires", attrRedirect: "X-Amz-Website-Redirect-Location",
}

// metadata is attributes on their way to an object.
type metadata map[string]string

// newMetadata returns what the request gives for an object.
func (c *call) newMetadata() (metadata, error) {
	m, size := make(metadata), 0
	for name, header := range headers {
		if value := strings.Join(c.header[header], ","); value != "" {
			m[name] = value
		}
	}
	for header, values := range c.header {
		if !strings.HasPrefix(header, "X-Amz-Meta-") {
			continue
		}
		name, value := strings.ToLower(header), strings.Join(values, ",")
		short := name[len(attrUser):]
		if size += len(short) + len(value); len(name) <= dfs.MaxNameLength {
			m[name] = value
		} else {
			m[fmt.Sprintf("%s%x", attrLongUser, sha256.Sum256([]byte(short)))] = short + ":" + value
		}
	}
	if size > maxUserMetadata {
		return nil, problem(http.StatusBadRequest, "MetadataTooLarge", "Your metadata headers exceed the maximum allowed metadata size").with("Size", size).with("MaxSizeAllowed", maxUserMetadata)
	}
	if to := m[attrRedirect]; to != "" && !strings.HasPrefix(to, "/") && !strings.HasPrefix(to, "http://") && !strings.HasPrefix(to, "https://") {
		return nil, problem(http.StatusBadRequest, "InvalidRedirectLocation", "The website redirect location must have a prefix of 'http://' or 'https://' or '/'.")
	}
	if m[attrType] == defaultType {
		delete(m, attrType)
	}
	if strings.Contains(m[attrEncoding], "aws-chunked") { // that is of the request
		kept := slices.DeleteFunc(strings.Split(m[attrEncoding], ","), func(one string) bool { return strings.TrimSpace(one) == "aws-chunked" })
		m[attrEncoding] = strings.TrimSpace(strings.Join(kept, ","))
	}
	tags, err := parseTagHeader(c.header.Get("X-Amz-Tagging"))
	if m[attrTags] = tags; err == nil {
		err = c.addACL(m)
	}
	if err == nil {
		_, err = m.pack() // before the body comes
	}
	return m, err
}

// tellMetadata gives the response what newMetadata has found.
func (c *call) tellMetadata(e client.Entry) {
	for name, value := range e.Attributes.All() {
		if long, rest, ok := strings.Cut(value, ":"); ok && strings.HasPrefix(name, attrLongUser) {
			name, value = attrUser+long, rest
		}
		switch {
		case strings.HasPrefix(name, attrUser):
			c.setAlways(name, value) // in lower case, since SDKs hand the name on as it is
			c.expose(name)
		case name == attrTags:
			c.set("x-amz-tagging-count", strconv.Itoa(len(decodeTags(value))))
		case name == dfs.AttrMTime: // says that the writer has chosen Last-Modified
			c.set(dfs.HeaderMTime, value)
		case headers[name] != "":
			c.set(headers[name], value)
		}
	}
}

// isGiven tells whether newMetadata can have made an attribute.
func isGiven(name string) bool {
	return name == attrTags || name == iam.AttrACL || strings.HasPrefix(name, attrUser) || strings.HasPrefix(name, attrLongUser) || headers[name] != ""
}

// metadataOf returns what was given for an object.
func metadataOf(e client.Entry) metadata {
	m := maps.Collect(e.Attributes.All())
	maps.DeleteFunc(m, func(name, _ string) bool { return !isGiven(name) })
	return m
}

// pack drops what is empty, unless the user has named it.
func (m metadata) pack() (client.Attributes, error) {
	maps.DeleteFunc(m, func(name, value string) bool { return value == "" && !strings.HasPrefix(name, attrUser) })
	return client.NewAttributes(m)
}

func attribute(e client.Entry, name string) string {
	value, _ := e.Attributes.Get(name)
	return value
}

// annotate sets one attribute; "" removes it.
func (c *call) annotate(e client.Entry, name, value string) error {
	set, err := metadata{name: value}.pack()
	if err != nil {
		return err
	}
	return c.user.SetAttributes(c.Context, e.Path, client.AttributeChange{Set: set, Remove: []string{name}, Inode: e.Inode})
}

// createdAt stays when another face sets the time of a directory.
func createdAt(e client.Entry) time.Time {
	if at, err := time.Parse(time.RFC3339Nano, attribute(e, attrCreated)); err == nil {
		return at
	}
	return e.MTime
}

// modifiedAt is in whole seconds, like the times that it is compared with.
func modifiedAt(e client.Entry) time.Time { return e.MTime.Truncate(time.Second) }

const (
	maxParts     = 10000
	maxPartsText = 16 << 10 // bytes of attrParts, and of attrPartSums
)

// formatSizes writes runs, like "12x8388608 1x77". Parts too uneven for 16 KiB are not kept, and
// the object then reads as one part.
func formatSizes(sizes []int64) string {
	var runs []string
	for i, first := 1, 0; i <= len(sizes); i++ {
		if i == len(sizes) || sizes[i] != sizes[first] {
			runs, first = append(runs, fmt.Sprintf("%dx%d", i-first, sizes[first])), i
		}
	}
	if text := strings.Join(runs, " "); len(text) <= maxPartsText {
		return text
	}
	return ""
}

// partSizes undoes formatSizes. It returns nil unless they add up to total.
func partSizes(text string, total int64) (sizes []int64) {
	for run := range strings.FieldsSeq(text) {
		var count int
		var size int64
		if _, err := fmt.Sscanf(run, "%dx%d", &count, &size); err != nil || count < 1 || count > maxParts-len(sizes) || size < 0 || size > total/int64(count) {
			return nil
		}
		sizes, total = append(sizes, slices.Repeat([]int64{size}, count)...), total-int64(count)*size
	}
	if total != 0 {
		return nil
	}
	return sizes
}

// partChecksums returns those of the count parts of an object, or nil if they were not kept.
func partChecksums(e client.Entry, count int) (sums []checksum) {
	algorithm := checksumOf(e).algorithm
	for value := range strings.FieldsSeq(attribute(e, attrPartSums)) {
		sums = append(sums, checksum{algorithm, value})
	}
	if len(sums) != count || algorithm == "" {
		return nil
	}
	return sums
}
