package s3

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// maxUserMetadata is the bytes of all names and values, as at Amazon.
const maxUserMetadata = 2 << 10

// newMetadata collects the metadata, the tags and the ACL of a new object from the headers of the request.
func (c *request) newMetadata() (s3meta.Metadata, error) {
	m, size := make(s3meta.Metadata), 0
	for name, header := range s3meta.Headers {
		if value := strings.Join(c.header[header], ","); value != "" {
			m[name] = value
		}
	}
	for header, values := range c.header {
		if name, ok := strings.CutPrefix(header, "X-Amz-Meta-"); ok {
			value := strings.Join(values, ",")
			m.SetUser(name, value)
			size += len(name) + len(value)
		}
	}
	if size > maxUserMetadata {
		return nil, s3err.New(http.StatusBadRequest, "MetadataTooLarge", "Your metadata headers exceed the maximum allowed metadata size").With("Size", size).With("MaxSizeAllowed", maxUserMetadata)
	}
	to := m[s3meta.AttrRedirect]
	absolute := strings.HasPrefix(to, "/") || strings.HasPrefix(to, "http://") || strings.HasPrefix(to, "https://")
	if to != "" && !absolute {
		return nil, s3err.New(http.StatusBadRequest, "InvalidRedirectLocation", "The website redirect location must have a prefix of 'http://' or 'https://' or '/'.")
	}
	if strings.Contains(m[s3meta.AttrEncoding], "aws-chunked") { // this encoding belongs to the request, not to the object
		encodings := strings.Split(m[s3meta.AttrEncoding], ",")
		kept := slices.DeleteFunc(encodings, func(one string) bool { return strings.TrimSpace(one) == "aws-chunked" })
		m[s3meta.AttrEncoding] = strings.TrimSpace(strings.Join(kept, ","))
	}
	tags, err := s3xml.ParseTagHeader(c.header.Get("X-Amz-Tagging"))
	m[dfs.AttrTags] = tags
	c.addACL(m)
	if err == nil {
		_, err = client.NewAttributes(m.Stored()) // validate now, before the body is read
	}
	return m, err
}

// tellMetadata sets the headers of the response from the metadata that is stored with an object.
func (out *response) tellMetadata(e client.Entry) {
	for name, value := range e.Attributes.All() {
		switch header, text, isUser := s3meta.UserHeader(name, value); {
		case isUser:
			out.setAlways(header, text) // in lower case, since SDKs hand the name on as it is
			out.expose(header)
		case name == dfs.AttrTags:
			out.set("x-amz-tagging-count", strconv.Itoa(len(s3meta.DecodeTags(value))))
		case name == dfs.AttrMTime: // says that the writer has chosen Last-Modified
			out.set(dfs.HeaderMTime, value)
		case s3meta.Headers[name] != "":
			out.set(s3meta.Headers[name], value)
		}
	}
}

// attribute returns an attribute of an entry, or "" if it is not set.
func attribute(e client.Entry, name string) string {
	value, _ := e.Attributes.Get(name)
	return value
}

// setAttribute sets one attribute of an entry; "" removes it.
func (b bucket) setAttribute(e client.Entry, name, value string) error {
	set, err := client.NewAttributes(s3meta.Metadata{name: value}.Stored())
	if err != nil {
		return err
	}
	// Remove applies before Set, and Set is empty for "".
	return b.user.SetAttributes(b.Context, e.Path, client.AttributeChange{Set: set, Remove: []string{name}, Inode: e.Inode})
}

// modifiedAt returns the time of modification in whole seconds, like the HTTP dates that it is compared with.
func modifiedAt(e client.Entry) time.Time { return e.MTime.Truncate(time.Second) }
