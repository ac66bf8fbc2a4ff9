package s3

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// maxPartChunk bounds the chunk size of a part, in bytes, and thereby the size of an object to 2 TiB.
const maxPartChunk = 16 << 20

// upload is the directory of a multipart upload. Its name is the ID, its attributes are those of
// the object to come, and its files are the parts.
type upload struct{ client.Entry }

func (u upload) algorithm() s3meta.Algorithm {
	algorithm, _ := s3meta.ParseAlgorithm(attribute(u.Entry, s3meta.AttrChecksumAlgorithm)) // "" if it names none
	return algorithm
}

// kind returns the checksum type of the object to come: s3meta.Composite, s3meta.FullObject, or "" for none.
func (u upload) kind() string { return attribute(u.Entry, s3meta.AttrChecksumType) }

// part returns where the part with this number is stored. The anchor requires the upload's directory to exist, so a
// late part cannot bring back an upload that has ended.
func (u upload) part(number int) commit {
	return commit{path: fmt.Sprintf("%s/%05d", u.Path, number), Overwrite: true, Anchor: 1}
}

// explainGone turns "not found" into NoSuchUpload.
func (u upload) explainGone(err error) error {
	if errors.Is(err, client.ErrNotFound) {
		return s3err.ErrNoSuchUpload.With("UploadId", u.Name)
	}
	return err
}

// uploads returns the directory that holds the bucket's multipart uploads.
func (b bucket) uploads() string { return b.dir + "/" + dfs.MultipartDir }

// findUpload returns the multipart upload that the URL names. An upload to another key counts as missing.
func (c *request) findUpload() (upload, error) {
	id := c.query.Get("uploadId")
	gone := s3err.ErrNoSuchUpload.With("UploadId", id)
	if !dfs.IsRandomHex(id) {
		return upload{}, gone
	}
	e, err := c.user.Lstat(c.Context, c.bucket.uploads()+"/"+id)
	switch {
	case err == nil && attribute(e, dfs.AttrUploadKey) == c.key:
		return upload{e}, nil
	case err == nil, missing(err):
		return upload{}, gone
	case errors.Is(err, client.ErrForbidden):
		// A caller who may write the key may also see the uploads to it. For such a caller, the upload is gone.
		return upload{}, cmp.Or[error](c.checkPut(), gone)
	}
	return upload{}, err
}

func partNumber(query url.Values) (int, error) {
	text := query.Get("partNumber")
	number, err := strconv.Atoi(text)
	if err != nil || number < 1 || number > s3meta.MaxParts {
		return 0, s3err.InvalidArgument("Part number must be an integer between 1 and 10000, inclusive.", "partNumber", text)
	}
	return number, nil
}

// uploadChecksum returns the checksum algorithm and the checksum type of a new upload, or "" twice for none.
func uploadChecksum(h http.Header) (s3meta.Algorithm, string, error) {
	algorithm, algorithmErr := algorithmIn(h, "X-Amz-Checksum-Algorithm")
	kind, kindErr := checksumKind(h)
	if err := cmp.Or(algorithmErr, kindErr); err != nil {
		return "", "", err
	}
	switch {
	case algorithm == "" && kind == "":
		return "", "", nil
	case algorithm == "":
		return "", "", s3err.InvalidRequest("The x-amz-checksum-type header can only be used with the x-amz-checksum-algorithm header.")
	case kind == s3meta.FullObject && !algorithm.IsCRC(), kind == s3meta.Composite && algorithm == s3meta.CRC64NVME:
		return "", "", s3err.InvalidRequest("The " + kind + " checksum type cannot be used with the " + algorithm.Lower() + " checksum algorithm.")
	case algorithm == s3meta.CRC64NVME:
		return algorithm, s3meta.FullObject, nil
	}
	return algorithm, cmp.Or(kind, s3meta.Composite), nil
}

// createUpload makes the directory of an upload. Its attributes keep the metadata, the lock and the conditions of the
// request, which CompleteMultipartUpload applies.
func (c *request) createUpload() error {
	m, metadataErr := c.newMetadata()
	lock, lockErr := newLock(c.header)
	algorithm, kind, checksumErr := uploadChecksum(c.header)
	if err := cmp.Or(metadataErr, lockErr, checksumErr); err != nil {
		return err
	}
	if lock != (client.ObjectLock{}) {
		if err := c.requireObjectLock(); err != nil {
			return err
		}
		for _, name := range []string{modeHeader, untilHeader, holdHeader} {
			m[name] = c.header.Get(name)
		}
	}
	now := time.Now()
	m[dfs.AttrUploadKey] = c.key
	m[dfs.AttrInitiator] = nameOf(c.user)
	m[s3meta.AttrCreated] = dfs.FormatTime(now)
	m[s3meta.AttrChecksumAlgorithm] = string(algorithm)
	m[s3meta.AttrChecksumType] = kind
	want := c.conditions()
	for name, value := range want.byHeader() {
		m[name] = *value
	}
	attributes, err := client.NewAttributes(m.Stored())
	if err != nil {
		return err
	}
	id := fmt.Sprintf("%016x%.16s", now.UnixNano(), dfs.RandomHex()) // the time comes first, because S3 lists uploads by age
	// Anchor 2 requires the bucket, two levels up, to exist.
	if err := c.user.MkdirWith(c.Context, c.bucket.uploads()+"/"+id, client.MkdirOptions{Parents: true, Anchor: 2, Attributes: attributes}); err != nil {
		return c.bucket.explainNotFound(err)
	}
	c.out.set("x-amz-checksum-algorithm", string(algorithm))
	c.out.set("x-amz-checksum-type", kind)
	c.tellEncryption()
	w := s3xml.NewDocument("InitiateMultipartUploadResult", 256)
	w.Text("Bucket", c.bucket.name)
	w.Text("Key", c.key)
	w.Text("UploadId", id)
	return c.out.reply(w, "InitiateMultipartUploadResult")
}

func (c *request) uploadPart() error {
	number, numberErr := partNumber(c.query)
	promised, checksumErr := c.promisedChecksum()
	if err := cmp.Or(numberErr, checksumErr); err != nil {
		return err
	}
	u, err := c.findUpload()
	if err != nil {
		return err
	}
	// A part must promise the algorithm of its upload. It may promise none, unless the checksum is composite.
	wanted := u.algorithm()
	differs := wanted != "" && wanted != promised.Algorithm
	mayOmit := promised.Algorithm == "" && u.kind() != s3meta.Composite
	if differs && !mayOmit {
		return s3err.InvalidRequest(fmt.Sprintf("Checksum Type mismatch occurred, expected checksum Type: %s, actual checksum Type: %s", wanted, cmp.Or(promised.Algorithm, "null")))
	}
	body, err := c.content(promised, u.algorithm())
	if err != nil {
		return err
	}
	// The chunks must be so large that the most parts that S3 allows have no more chunks than one file may.
	const chunksPerPart = dfs.MaxChunksPerFile / s3meta.MaxParts
	minChunk := min(body.size/chunksPerPart+1, maxPartChunk)
	if _, err := c.receive(u.part(number), body, s3meta.Metadata{}, minChunk); err != nil {
		return u.explainGone(err)
	}
	c.out.set("ETag", body.etag())
	if promised.Algorithm != "" || u.algorithm() != "" {
		c.out.set(body.checksum.Header(), body.checksum.Value)
	}
	c.tellEncryption()
	return nil
}

func (c *request) abortUpload(u upload) error {
	if at, ok := pastDate(c.header, "X-Amz-If-Match-Initiated-Time"); ok && at.Unix() != s3bucket.Created(u.Entry).Unix() {
		return s3err.PreconditionFailed("If-Match-Initiated-Time")
	}
	return u.explainGone(c.user.Delete(c.Context, u.Path, client.DeleteOptions{Permanent: true, Recursive: true, Prune: true}))
}

// writeUpload writes the elements that ListParts and ListMultipartUploads both have for an upload.
func writeUpload(w *s3xml.Writer, u upload, bucketOwner string) {
	owner := ownerIn(attribute(u.Entry, dfs.AttrACL), bucketOwner)
	w.Text("UploadId", u.Name)
	w.Account("Initiator", owner)
	w.Account("Owner", owner)
	w.Text("StorageClass", storageClass)
	w.Optional("ChecksumAlgorithm", string(u.algorithm()))
	w.Optional("ChecksumType", u.kind())
}

func (c *request) listParts() error {
	after, markerErr := parseCount("part-number-marker", c.query.Get("part-number-marker"), 0)
	limit, limitErr := pageSize(c.query, "max-parts")
	if err := cmp.Or(markerErr, limitErr); err != nil {
		return err
	}
	u, err := c.findUpload()
	if err != nil {
		return err
	}
	_, owner, err := c.bucket.aclOf(u.Entry)
	if err != nil {
		return err
	}
	w := s3xml.NewDocument("ListPartsResult", 1<<10)
	w.Text("Bucket", c.bucket.name)
	w.Text("Key", c.key)
	writeUpload(&w, u, owner)
	w.Number("PartNumberMarker", int64(after))
	w.Number("MaxParts", int64(limit))
	last, truncated := 0, false
	afterName := fmt.Sprintf("%05d", min(after, s3meta.MaxParts)) // as upload.part names the files
	for e, err := range c.user.Walk(c.Context, u.Path, client.WalkOptions{After: afterName}) {
		if err := cmp.Or(err, c.Account.Take(c.Context, listedBytes)); err != nil {
			return u.explainGone(err)
		}
		number, err := strconv.Atoi(e.Name)
		if err != nil {
			continue // not a part: another protocol has put it there
		}
		if limit == 0 {
			truncated = last > 0 // an empty page has no marker to continue from
			break
		}
		w.Begin("Part")
		w.Number("PartNumber", int64(number))
		w.Time("LastModified", e.MTime)
		w.Text("ETag", gateway.ETag(e))
		w.Number("Size", e.Size)
		if u.algorithm() != "" {
			w.Checksum(s3meta.ChecksumOf(e.Attributes))
		}
		w.End("Part")
		last = number
		limit--
	}
	w.Number("NextPartNumberMarker", int64(last))
	w.Flag("IsTruncated", truncated)
	return c.out.reply(w, "ListPartsResult")
}

// listedUpload is an upload under its key, or a common prefix, which has no ID.
type listedUpload struct {
	key, id string
	upload  upload
}

func (c *request) listUploads() error {
	l, err := c.protocol.parseListing(c.query, "max-uploads")
	if err != nil {
		return err
	}
	marker := listedUpload{key: c.query.Get("key-marker"), id: c.query.Get("upload-id-marker")}
	if marker.key != "" && marker.id != "" && !dfs.IsRandomHex(marker.id) {
		return s3err.InvalidArgument("Invalid uploadId marker", "upload-id-marker", marker.id)
	}
	if _, err := c.bucket.entry(); err != nil {
		return err
	}
	hasAny := func(probe listing) (bool, error) {
		first, err := c.bucket.firstUploads(probe, listedUpload{})
		return len(first) > 0, err
	}
	after, err := c.protocol.marker(l, marker.key, hasAny)
	if err != nil {
		return err
	}
	first, err := c.bucket.firstUploads(l, listedUpload{key: after, id: marker.id})
	if err != nil {
		return err
	}
	truncated := len(first) > l.limit && l.limit > 0
	first = first[:min(len(first), l.limit)]
	w := s3xml.NewDocument("ListMultipartUploadsResult", 512*len(first))
	w.Text("Bucket", c.bucket.name)
	l.writeParameters(&w)
	w.Text("KeyMarker", l.encode(marker.key))
	w.Text("UploadIdMarker", marker.id)
	var next listedUpload
	if truncated {
		next = first[len(first)-1]
	}
	w.Text("NextKeyMarker", l.encode(next.key))
	w.Text("NextUploadIdMarker", next.id)
	w.Number("MaxUploads", int64(l.limit))
	w.Flag("IsTruncated", truncated)
	owner, err := c.bucket.owner()
	if err != nil {
		return err
	}
	var prefixes []string
	for _, u := range first {
		if u.id == "" {
			prefixes = append(prefixes, u.key)
			continue
		}
		w.Begin("Upload")
		w.Text("Key", l.encode(u.key))
		writeUpload(&w, u.upload, owner)
		w.Time("Initiated", s3bucket.Created(u.upload.Entry))
		w.End("Upload")
	}
	l.writePrefixes(&w, prefixes)
	return c.out.reply(w, "ListMultipartUploadsResult")
}

// firstUploads returns the first l.limit+1 uploads and common prefixes after the marker, ordered by key and ID.
// Uploads are stored by ID, so it has to scan all that the caller may list. The extra entry shows that the page is
// truncated.
func (b bucket) firstUploads(l listing, marker listedUpload) (first []listedUpload, _ error) {
	order := func(x, y listedUpload) int { return cmp.Or(cmp.Compare(x.key, y.key), cmp.Compare(x.id, y.id)) }
	marker.id = cmp.Or(marker.id, "\xff") // above every ID, so a marker without an ID skips all uploads to its key
	found := false                        // some upload has the prefix
	for e, err := range b.user.List(b.Context, b.uploads()) {
		if err != nil && !missing(err) && !errors.Is(err, client.ErrForbidden) {
			return nil, err
		}
		u := listedUpload{attribute(e, dfs.AttrUploadKey), e.Name, upload{e}}
		if u.key == "" || !strings.HasPrefix(u.key, l.prefix) {
			continue
		}
		found = true
		if common := dfs.CommonPrefix(u.key, l.prefix, l.delimiter); common != "" {
			u = listedUpload{key: common}
		}
		at, duplicate := slices.BinarySearchFunc(first, u, order)
		if !duplicate && order(u, marker) > 0 {
			first = slices.Insert(first, at, u)
			first = first[:min(len(first), l.limit+1)]
		}
	}
	if found {
		return first, nil
	}
	// A forbidden listing must not look empty. So list objects with a limit of 0, only to get the error. The facts
	// name this request's operation, so the NameNodes check the right to list uploads.
	_, err := b.list(listing{prefix: l.prefix, delimiter: l.delimiter}, client.ListObjectsOptions{})
	return nil, err
}
