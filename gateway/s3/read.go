package s3

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

func typeOf(e client.Entry) string {
	if e.IsDir() {
		return cmp.Or(attribute(e, s3meta.AttrType), "application/x-directory")
	}
	return s3meta.ContentType(e.Path, e.Attributes)
}

func (c *call) getObject() error {
	want, err := c.parseRead()
	if err != nil {
		return err
	}
	o, err := c.open(c.key, c.query.Get("versionId"))
	if err != nil {
		return err
	}
	s, err := c.describe(o.Object, want)
	if err != nil {
		return err
	}
	if s.length == 0 {
		return nil
	}
	return c.Send(s.status(), o.file, s.offset, s.length)
}

func (c *call) headObject() error {
	want, err := c.parseRead()
	if err != nil {
		return err
	}
	e, err := c.stat(c.key, c.query.Get("versionId"))
	if err != nil {
		return err
	}
	s, err := c.describe(e, want)
	if err == nil {
		c.WriteHeader(s.status())
	}
	return err
}

// read is what GetObject or HeadObject asks for.
type read struct {
	ranges    string
	part      int // 0 for none
	checksum  bool
	overrides []field // of headers
}

func (c *call) parseRead() (want read, err error) {
	mode := c.header.Get("X-Amz-Checksum-Mode")
	if want.checksum = strings.EqualFold(mode, "ENABLED"); mode != "" && !want.checksum {
		return want, invalidHeader("x-amz-checksum-mode")
	}
	for parameter, values := range c.query {
		if name, ok := strings.CutPrefix(parameter, "response-"); ok && s3meta.Headers[name] != "" && name != s3meta.AttrRedirect {
			want.overrides = append(want.overrides, field{s3meta.Headers[name], values[0]})
		}
	}
	if len(want.overrides) > 0 && c.anonymous() {
		return want, invalidRequest("Request specific response headers cannot be used for anonymous GET requests.")
	}
	if want.ranges = c.header.Get("Range"); !c.query.Has("partNumber") {
		return want, nil
	}
	if want.part, err = c.partNumber(); err == nil && want.ranges != "" {
		err = invalidRequest("Cannot specify both Range header and partNumber query parameter")
	}
	return want, err
}

// describe judges the conditions of a read, sets the headers of its response, and returns the bytes to send.
func (c *call) describe(o client.Object, want read) (s span, err error) {
	e := o.Entry
	if err := c.checkRead(e, ""); err != nil {
		return s, err
	}
	etag, modified := gateway.ETag(e), modifiedAt(e).UTC().Format(http.TimeFormat)
	if known := c.header.Get("If-Range"); known != "" && known != etag && known != modified {
		want.ranges = ""
	}
	if want.part == 0 {
		s, err = parseRange(want.ranges, e.Size)
	} else {
		s, err = spanOfPart(e, want.part)
	}
	if err != nil {
		return s, err
	}
	c.tellMetadata(e)
	c.tellLock(o.Lock)
	c.set(versionHeader, o.VersionID)
	c.tellEncryption()
	c.set("Accept-Ranges", "bytes")
	c.set("Content-Length", strconv.FormatInt(s.length, 10))
	c.set("Content-Type", typeOf(e))
	c.set("ETag", etag)
	c.set("Last-Modified", modified)
	c.set("x-amz-storage-class", storageClass)
	if s.partial {
		c.set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", s.offset, s.offset+s.length-1, e.Size))
	}
	if s.parts > 0 {
		c.set("x-amz-mp-parts-count", strconv.Itoa(s.parts))
	}
	if want.checksum {
		c.tellChecksumOf(e, want.part, s)
	}
	for _, h := range want.overrides {
		c.set(h.name, h.value)
	}
	return s, nil
}

// tellChecksumOf gives the checksum of what is sent, if there is one.
func (c *call) tellChecksumOf(e client.Entry, part int, s span) {
	if sums := s3meta.PartChecksums(e.Attributes, s.parts); sums != nil {
		c.set(sums[part-1].Header(), sums[part-1].Value)
		c.set("x-amz-checksum-type", s3meta.ChecksumOf(e.Attributes).Type())
	} else if s.length == e.Size {
		c.tellChecksum(s3meta.ChecksumOf(e.Attributes))
	}
}

// storageClass is that of every object.
const storageClass = "STANDARD"

func (c *call) getObjectAttributes() error {
	list := strings.Join(c.header["X-Amz-Object-Attributes"], ",")
	wanted := strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
	if len(wanted) == 0 {
		_, lacking := c.statBucket(c.bucket)
		return cmp.Or[error](lacking, invalidRequest("The x-amz-object-attributes header specifying the attributes to be retrieved is either missing or empty"))
	}
	for _, name := range wanted {
		if !slices.Contains([]string{"ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"}, name) {
			return invalidArgument("Invalid attribute name specified.", "x-amz-object-attributes", name)
		}
	}
	limit, bad := number("x-amz-max-parts", c.header.Get("X-Amz-Max-Parts"), maxPage)
	after, worse := number("x-amz-part-number-marker", c.header.Get("X-Amz-Part-Number-Marker"), 0)
	if err := cmp.Or(bad, worse); err != nil {
		return err
	}
	o, err := c.stat(c.key, c.query.Get("versionId"))
	if err != nil {
		return err
	}
	e := o.Entry
	if err := c.checkRead(e, ""); err != nil {
		return err
	}
	c.set(versionHeader, o.VersionID)
	w := newDocument("GetObjectAttributesResponse", 256)
	if slices.Contains(wanted, "ETag") {
		w.text("ETag", unquote(gateway.ETag(e)))
	}
	if sum := s3meta.ChecksumOf(e.Attributes); slices.Contains(wanted, "Checksum") && sum.Value != "" {
		w.begin("Checksum")
		value, _, _ := strings.Cut(sum.Value, "-") // here S3 leaves the number of parts out
		w.checksum(s3meta.Checksum{Algorithm: sum.Algorithm, Value: value})
		w.text("ChecksumType", sum.Type())
		w.end("Checksum")
	}
	if slices.Contains(wanted, "ObjectParts") {
		w.objectParts(e, after, min(limit, maxPage))
	}
	if slices.Contains(wanted, "StorageClass") {
		w.text("StorageClass", storageClass)
	}
	if slices.Contains(wanted, "ObjectSize") {
		w.number("ObjectSize", e.Size)
	}
	c.set("Last-Modified", modifiedAt(e).UTC().Format(http.TimeFormat))
	return c.reply(w, "GetObjectAttributesResponse")
}

func (w *xmlWriter) objectParts(e client.Entry, after, limit int) {
	sizes := s3meta.PartSizes(e.Attributes, e.Size)
	if sizes == nil {
		return
	}
	sums, end := s3meta.PartChecksums(e.Attributes, len(sizes)), min(after+limit, len(sizes))
	w.begin("ObjectParts")
	w.number("PartsCount", int64(len(sizes)))
	w.number("PartNumberMarker", int64(after))
	w.number("NextPartNumberMarker", int64(end))
	w.number("MaxParts", int64(limit))
	w.flag("IsTruncated", end < len(sizes))
	for i := after; i < end; i++ {
		w.begin("Part")
		w.number("PartNumber", int64(i+1))
		w.number("Size", sizes[i])
		if sums != nil {
			w.checksum(sums[i])
		}
		w.end("Part")
	}
	w.end("ObjectParts")
}
