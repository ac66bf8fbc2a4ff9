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
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

func contentTypeOf(e client.Entry) string {
	if e.IsDir() {
		return cmp.Or(attribute(e, s3meta.AttrType), "application/x-directory")
	}
	return s3meta.ContentType(e.Path, e.Attributes)
}

// getObject also serves HeadObject.
func (c *request) getObject() error {
	want, err := c.parseRead()
	if err != nil {
		return err
	}
	var o object
	if c.Request.Method == http.MethodHead {
		o.Object, err = c.statVersion()
	} else {
		o, err = c.bucket.open(c.key, c.query.Get("versionId"), func(e client.Entry) (span, error) { return c.spanOf(e, want) })
	}
	if err != nil {
		return err
	}
	s, err := c.spanOf(o.Entry, want) // also after open, which reports neither the range nor its error
	if err != nil {
		return err
	}
	c.tellObject(o.Object, want, s)
	if s.length == 0 || o.file == nil { // empty, a directory, or HEAD
		c.WriteHeader(s.status())
		return nil
	}
	return c.Send(s.status(), o.file, s.offset, s.length)
}

// read is what GetObject or HeadObject asks for.
type read struct {
	ranges    string        // the Range header; "" for everything
	part      int           // 0 for none
	checksum  bool          // the response is to have the checksum
	overrides []s3err.Field // response headers that the query sets, like response-content-type
}

func (c *request) parseRead() (want read, err error) {
	mode := c.header.Get("X-Amz-Checksum-Mode")
	want.checksum = strings.EqualFold(mode, "ENABLED")
	if mode != "" && !want.checksum {
		return want, s3err.InvalidHeader("x-amz-checksum-mode")
	}
	for parameter, values := range c.query {
		name, isOverride := strings.CutPrefix(parameter, "response-")
		overridable := s3meta.Headers[name] != "" && name != s3meta.AttrRedirect
		if isOverride && overridable {
			want.overrides = append(want.overrides, s3err.Field{Name: s3meta.Headers[name], Value: values[0]})
		}
	}
	if len(want.overrides) > 0 && c.anonymous() {
		return want, s3err.InvalidRequest("Request specific response headers cannot be used for anonymous GET requests.")
	}
	want.ranges = c.header.Get("Range")
	if !c.query.Has("partNumber") {
		return want, nil
	}
	want.part, err = partNumber(c.query)
	if err == nil && want.ranges != "" {
		err = s3err.InvalidRequest("Cannot specify both Range header and partNumber query parameter")
	}
	return want, err
}

func lastModified(e client.Entry) string { return modifiedAt(e).UTC().Format(http.TimeFormat) }

// spanOf checks the conditions of a read, and returns the bytes of the object that it asks for.
func (c *request) spanOf(e client.Entry, want read) (span, error) {
	if err := checkRead(c.header, e, ""); err != nil {
		return span{}, err
	}
	if want.part != 0 {
		return spanOfPart(e, want.part)
	}
	if known := c.header.Get("If-Range"); known != "" && known != gateway.ETag(e) && known != lastModified(e) {
		want.ranges = "" // the object has changed, so all of it is sent
	}
	return parseRange(want.ranges, e.Size)
}

// tellObject sets the headers of the response to a read that sends the bytes s of an object.
func (c *request) tellObject(o client.Object, want read, s span) {
	e := o.Entry
	c.out.tellMetadata(e)
	c.out.tellLock(o.Lock)
	if !c.query.Has("versionId") || o.Latest {
		c.tellExpiration(e)
	}
	c.out.tellVersion(o.VersionID)
	c.tellEncryption()
	c.out.set("Accept-Ranges", "bytes")
	c.out.set("Content-Length", strconv.FormatInt(s.length, 10))
	c.out.set("Content-Type", contentTypeOf(e))
	c.out.set("ETag", gateway.ETag(e))
	c.out.set("Last-Modified", lastModified(e))
	c.out.set("x-amz-storage-class", storageClass)
	if s.partial {
		c.out.set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", s.offset, s.offset+s.length-1, e.Size))
	}
	if s.parts > 0 {
		c.out.set("x-amz-mp-parts-count", strconv.Itoa(s.parts))
	}
	if want.checksum {
		c.out.tellChecksumOf(e, want.part, s)
	}
	for _, h := range want.overrides {
		c.out.set(h.Name, h.Value)
	}
}

// tellChecksumOf sets the checksum headers if the response has a whole part or the whole object, and a checksum of
// that is stored. Unless a part was asked for, s.parts is 0, for which there are no checksums of parts.
func (out *response) tellChecksumOf(e client.Entry, part int, s span) {
	if sums := s3meta.PartChecksums(e.Attributes, s.parts); sums != nil {
		out.set(sums[part-1].Header(), sums[part-1].Value)
		out.set("x-amz-checksum-type", s3meta.ChecksumOf(e.Attributes).Type())
	} else if s.length == e.Size {
		out.tellChecksum(s3meta.ChecksumOf(e.Attributes))
	}
}

// storageClass is the storage class of every object.
const storageClass = "STANDARD"

func (c *request) getObjectAttributes() error {
	list := strings.Join(c.header["X-Amz-Object-Attributes"], ",")
	wanted := strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
	if len(wanted) == 0 {
		_, bucketErr := c.bucket.entry() // NoSuchBucket takes precedence
		return cmp.Or[error](bucketErr, s3err.InvalidRequest("The x-amz-object-attributes header specifying the attributes to be retrieved is either missing or empty"))
	}
	for _, name := range wanted {
		if !slices.Contains([]string{"ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"}, name) {
			return s3err.InvalidArgument("Invalid attribute name specified.", "x-amz-object-attributes", name)
		}
	}
	limit, limitErr := parseCount("x-amz-max-parts", c.header.Get("X-Amz-Max-Parts"), maxPage)
	after, markerErr := parseCount("x-amz-part-number-marker", c.header.Get("X-Amz-Part-Number-Marker"), 0)
	if err := cmp.Or(limitErr, markerErr); err != nil {
		return err
	}
	o, err := c.statVersion()
	if err != nil {
		return err
	}
	e := o.Entry
	if err := checkRead(c.header, e, ""); err != nil {
		return err
	}
	c.out.tellVersion(o.VersionID)
	w := s3xml.NewDocument("GetObjectAttributesResponse", 256)
	if slices.Contains(wanted, "ETag") {
		w.Text("ETag", unquote(gateway.ETag(e)))
	}
	if sum := s3meta.ChecksumOf(e.Attributes); slices.Contains(wanted, "Checksum") && sum.Value != "" {
		w.Begin("Checksum")
		value, _, _ := strings.Cut(sum.Value, "-") // here S3 leaves the number of parts out
		w.Checksum(s3meta.Checksum{Algorithm: sum.Algorithm, Value: value})
		w.Text("ChecksumType", sum.Type())
		w.End("Checksum")
	}
	if slices.Contains(wanted, "ObjectParts") {
		writeObjectParts(&w, e, after, min(limit, maxPage))
	}
	if slices.Contains(wanted, "StorageClass") {
		w.Text("StorageClass", storageClass)
	}
	if slices.Contains(wanted, "ObjectSize") {
		w.Number("ObjectSize", e.Size)
	}
	c.out.set("Last-Modified", lastModified(e))
	return c.out.reply(w, "GetObjectAttributesResponse")
}

func writeObjectParts(w *s3xml.Writer, e client.Entry, after, limit int) {
	sizes := s3meta.PartSizes(e.Attributes, e.Size)
	if sizes == nil {
		return
	}
	sums := s3meta.PartChecksums(e.Attributes, len(sizes))
	end := min(after+limit, len(sizes))
	w.Begin("ObjectParts")
	w.Number("PartsCount", int64(len(sizes)))
	w.Number("PartNumberMarker", int64(after))
	w.Number("NextPartNumberMarker", int64(end))
	w.Number("MaxParts", int64(limit))
	w.Flag("IsTruncated", end < len(sizes))
	for i := after; i < end; i++ {
		w.Begin("Part")
		w.Number("PartNumber", int64(i+1))
		w.Number("Size", sizes[i])
		if sums != nil {
			w.Checksum(sums[i])
		}
		w.End("Part")
	}
	w.End("ObjectParts")
}
