package s3

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/signature"
)

// A header or a parameter that asks for protection, a condition or another resource is either honored or refused,
// because ignoring it would mislead the client. Other unknown headers and parameters are ignored, as at Amazon.
// TestEveryFeatureOfTheSDKIsServedOrRefused compares these tables with the model of the AWS SDK.

var (
	creatingOps = []string{"PutObject", "PostObject", "CopyObject", "CreateMultipartUpload"}
	changingOps = append(slices.Clip(creatingOps), "CompleteMultipartUpload", "DeleteObject",
		"PutObjectTagging", "DeleteObjectTagging", "PutObjectAcl", "PutObjectRetention", "PutObjectLegalHold")
	// A client may send the conditions of a multipart copy also with its first request.
	copyingOps = []string{"CopyObject", "UploadPartCopy", "CreateMultipartUpload"}
)

// bindingHeaders are the headers that must not be ignored, each with the writing operations that honor it. Any
// other writing operation is refused if it has such a header.
var bindingHeaders = map[string][]string{
	"If-Match":                          changingOps,
	"If-None-Match":                     append(slices.Clip(changingOps), "CreateBucket"),
	"If-Unmodified-Since":               append(slices.Clip(changingOps), "DeleteObjects"),
	"X-Amz-If-Match-Last-Modified-Time": changingOps,
	"X-Amz-If-Match-Size":               changingOps,
	"X-Amz-If-Match-Initiated-Time":     {"AbortMultipartUpload"},

	"X-Amz-Copy-Source-If-Match":            copyingOps,
	"X-Amz-Copy-Source-If-None-Match":       copyingOps,
	"X-Amz-Copy-Source-If-Modified-Since":   copyingOps,
	"X-Amz-Copy-Source-If-Unmodified-Since": copyingOps,
	"X-Amz-Copy-Source-Range":               {"UploadPartCopy", "CopyObject"},

	"X-Amz-Object-Lock-Mode":              creatingOps,
	"X-Amz-Object-Lock-Retain-Until-Date": creatingOps,
	"X-Amz-Object-Lock-Legal-Hold":        creatingOps,
}

// unsupportedHeaders change what a request means, at Amazon or MinIO.
var unsupportedHeaders = map[string]bool{
	"X-Amz-Write-Offset-Bytes": true, "X-Amz-Rename-Source": true, "X-Amz-Meta-Snowball-Auto-Extract": true,
	"X-Minio-Force-Delete": true, "X-Minio-Force-Create": true, "X-Minio-Extract": true, "X-Minio-Fanout-List": true,
	"X-Minio-Source-Mtime": true, "X-Minio-Source-Etag": true, "X-Minio-Source-Deletemarker": true, "X-Minio-Source-Replication-Request": true,
}

// isLockOrCondition recognizes a header of S3 for object lock or a condition by the pattern of its name, so that it
// also covers headers that Amazon adds later.
func isLockOrCondition(name string) bool {
	if !strings.HasPrefix(name, "X-Amz-") || strings.HasPrefix(name, "X-Amz-Meta-") {
		return false
	}
	return strings.HasPrefix(name, "X-Amz-Object-Lock-") || strings.Contains(name, "-If-")
}

// refusesHeader tells whether a header asks for something that the operation would not do.
func (op *operation) refusesHeader(name, value string) bool {
	servedBy, known := bindingHeaders[name]
	switch {
	case unsupportedHeaders[name]:
		return value != "false"
	case name == "Content-Range": // the part would replace the whole object
		return op.name == "PutObject" && isPartial(value)
	case value == "", value == "OFF" && strings.HasSuffix(name, "-Hold"): // the header asks for nothing
		return false
	case !known:
		return isLockOrCondition(name) && value != "false"
	case op.method == http.MethodGet, op.method == http.MethodHead: // the table restricts only writes
		return false
	case op.sub == "uploadId" && slices.Contains(servedBy, "CreateMultipartUpload"):
		// Clients repeat the headers of CreateMultipartUpload in the later requests of the upload.
		return false
	}
	return !slices.Contains(servedBy, op.name)
}

// isPartial tells whether a Content-Range names less than the whole of something.
func isPartial(contentRange string) bool {
	var first, last, size int64
	parsed, _ := fmt.Sscanf(contentRange, "bytes %d-%d/%d", &first, &last, &size) // the size may be "*"
	beginsLate := parsed >= 2 && first > 0
	endsEarly := parsed == 3 && last+1 < size
	return beginsLate || endsEarly
}

// checkFeatures refuses a request whose operation, headers or parameters ask for something that is not implemented.
func (c *request) checkFeatures() error {
	if c.op.handle == nil {
		return s3err.ErrNotImplemented.With("additionalMessage", c.op.name+" is not supported by DFS-Go")
	}
	for name, values := range c.header {
		switch {
		case name == "X-Amz-Storage-Class" && !slices.Contains([]string{"", storageClass, "REDUCED_REDUNDANCY"}, values[0]):
			return s3err.ErrInvalidStorageClass
		case c.op.refusesHeader(name, strings.Join(values, ",")):
			return s3err.NotImplemented("The header " + name + " in " + c.op.name)
		}
	}
	return c.checkParameters()
}

// checkParameters refuses a query that asks for more than the operation does. Amazon reads every x-amz-
// parameter as a header, but this gateway does so only in a presigned URL. Elsewhere it refuses such a parameter if
// ignoring it would mislead the client.
func (c *request) checkParameters() error {
	if id := c.query.Get("x-id"); isUnservedRead(id) {
		return s3err.NotImplemented(id)
	}
	for parameter, values := range c.query {
		if !signature.IsAmzName(parameter) {
			continue
		}
		name := http.CanonicalHeaderKey(parameter)
		mustNotIgnore := isLockOrCondition(name) || unsupportedHeaders[name] ||
			strings.HasPrefix(name, encryptionHeader) || strings.HasPrefix(name, "X-Amz-Copy-Source")
		ignored := values[0] != "" && c.header[name] == nil
		if mustNotIgnore && ignored {
			return s3err.NotImplemented("The parameter " + parameter + " outside a presigned URL")
		}
	}
	return nil
}

// isUnservedRead tells whether the parameter x-id, by which SDKs name the operation, names an unknown read. Without
// x-id, the read of a new subresource would look like a plain GET with a parameter that only defeats a cache.
func isUnservedRead(id string) bool {
	isRead := strings.HasPrefix(id, "Get") || strings.HasPrefix(id, "List")
	if !isRead || id == "ListObjectsV2" { // the entry ListObjects serves both versions
		return false
	}
	return !slices.ContainsFunc(operations, func(op operation) bool { return op.name == id })
}
