package s3

import (
	"net/http"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/signature"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// resource is what a URL names.
type resource string

const (
	onService resource = "SERVICE"
	onBucket  resource = "BUCKET"
	onObject  resource = "OBJECT"
)

type flags uint8

const (
	needsDigest flags = 1 << iota // Content-MD5 or a checksum of the body is required
	streams                       // the body is the content of an object
	copies                        // the request has x-amz-copy-source
	noContent                     // success is 204
	anyRegion                     // clients send it to learn the region, signed for us-east-1
)

// operation is an operation of S3. An operation without a handler gets the response NotImplemented.
type operation struct {
	name   string // Amazon's
	method string // "" for any
	on     resource
	sub    string // the parameter of the query that selects it; "" for none
	handle func(*request) error
	flags  flags
}

// operations is the routing table. The first entry that matches a request serves it; see route.
var operations = []operation{
	{"GetObject", "GET", onObject, "", (*request).getObject, 0},
	{"HeadObject", "HEAD", onObject, "", (*request).getObject, 0},
	{"PutObject", "PUT", onObject, "", (*request).putObject, streams},
	{"CopyObject", "PUT", onObject, "", (*request).copyObject, copies},
	{"DeleteObject", "DELETE", onObject, "", (*request).deleteObject, noContent},
	{"PostObject", "POST", onBucket, "", (*request).postObject, streams | noContent},
	{"DeleteObjects", "POST", onBucket, "delete", (*request).deleteObjects, needsDigest},
	{"ListObjects", "GET", onBucket, "", (*request).listObjects, 0},
	{"GetObjectAttributes", "GET", onObject, "attributes", (*request).getObjectAttributes, 0},

	{"CreateMultipartUpload", "POST", onObject, "uploads", (*request).createUpload, 0},
	{"UploadPart", "PUT", onObject, "uploadId", (*request).uploadPart, streams},
	{"UploadPartCopy", "PUT", onObject, "uploadId", (*request).uploadPartCopy, copies},
	{"CompleteMultipartUpload", "POST", onObject, "uploadId", (*request).completeUpload, 0},
	{"AbortMultipartUpload", "DELETE", onObject, "uploadId", with((*request).findUpload, (*request).abortUpload), noContent},
	{"ListParts", "GET", onObject, "uploadId", (*request).listParts, 0},
	{"ListMultipartUploads", "GET", onBucket, "uploads", (*request).listUploads, 0},

	{"ListBuckets", "GET", onService, "", (*request).listBuckets, anyRegion},
	{"CreateBucket", "PUT", onBucket, "", (*request).createBucket, anyRegion},
	{"HeadBucket", "HEAD", onBucket, "", with((*request).bucketEntry, (*request).headBucket), anyRegion},
	{"DeleteBucket", "DELETE", onBucket, "", (*request).deleteBucket, noContent},
	{"GetBucketLocation", "GET", onBucket, "location", with((*request).bucketEntry, (*request).getBucketLocation), anyRegion},

	{"GetObjectTagging", "GET", onObject, "tagging", with((*request).statVersion, (*request).getObjectTagging), 0},
	{"PutObjectTagging", "PUT", onObject, "tagging", withXML((*request).putObjectTagging), 0},
	{"DeleteObjectTagging", "DELETE", onObject, "tagging", func(c *request) error { return c.tagObject("") }, noContent},
	{"GetBucketTagging", "GET", onBucket, "tagging", (*request).getBucketTagging, 0},
	{"PutBucketTagging", "PUT", onBucket, "tagging", withXML((*request).putBucketTagging), noContent},
	{"DeleteBucketTagging", "DELETE", onBucket, "tagging", removeAttribute(dfs.AttrTags), noContent},

	{"GetBucketCors", "GET", onBucket, "cors", (*request).getBucketCors, 0},
	{"PutBucketCors", "PUT", onBucket, "cors", (*request).putBucketCors, 0},
	{"DeleteBucketCors", "DELETE", onBucket, "cors", removeAttribute(dfs.AttrCORS), noContent},

	{"GetBucketEncryption", "GET", onBucket, "encryption", (*request).getBucketEncryption, 0},
	{"PutBucketEncryption", "PUT", onBucket, "encryption", withXML((*request).putBucketEncryption), 0},
	{"DeleteBucketEncryption", "DELETE", onBucket, "encryption", removeAttribute(s3meta.AttrEncryption), noContent},

	{"ListObjectVersions", "GET", onBucket, "versions", (*request).listObjectVersions, 0},
	{"GetBucketVersioning", "GET", onBucket, "versioning", (*request).getBucketVersioning, 0},
	{"PutBucketVersioning", "PUT", onBucket, "versioning", withXML((*request).putBucketVersioning), 0},
	{"GetObjectLockConfiguration", "GET", onBucket, "object-lock", (*request).getObjectLockConfiguration, 0},
	{"PutObjectLockConfiguration", "PUT", onBucket, "object-lock", withXML((*request).putObjectLockConfiguration), 0},
	{"GetObjectRetention", "GET", onObject, "retention", with((*request).lockOfVersion, (*request).getObjectRetention), 0},
	{"PutObjectRetention", "PUT", onObject, "retention", withXML((*request).putObjectRetention), 0},
	{"GetObjectLegalHold", "GET", onObject, "legal-hold", with((*request).lockOfVersion, (*request).getObjectLegalHold), 0},
	{"PutObjectLegalHold", "PUT", onObject, "legal-hold", withXML((*request).putObjectLegalHold), 0},
	{"GetBucketLifecycleConfiguration", "GET", onBucket, "lifecycle", with((*request).bucketEntry, (*request).getBucketLifecycle), 0},
	{"PutBucketLifecycleConfiguration", "PUT", onBucket, "lifecycle", with((*request).bucketEntry, (*request).putBucketLifecycle), 0},
	{"DeleteBucketLifecycle", "DELETE", onBucket, "lifecycle", (*request).deleteBucketLifecycle, noContent},

	{"GetObjectAcl", "GET", onObject, "acl", with((*request).statVersion, (*request).getObjectACL), 0},
	{"PutObjectAcl", "PUT", onObject, "acl", with((*request).requestACL, (*request).putObjectACL), 0},
	{"GetBucketAcl", "GET", onBucket, "acl", withAccess(iam.SettingACL, (*request).getBucketACL), 0},
	{"PutBucketAcl", "PUT", onBucket, "acl", with((*request).requestACL, (*request).putBucketACL), 0},
	{"GetBucketOwnershipControls", "GET", onBucket, "ownershipControls", withAccess(iam.SettingOwnership, (*request).getOwnershipControls), 0},
	{"PutBucketOwnershipControls", "PUT", onBucket, "ownershipControls", withXML((*request).putOwnershipControls), 0},
	{"DeleteBucketOwnershipControls", "DELETE", onBucket, "ownershipControls", resetAccess(iam.SettingOwnership, iam.NoOwnership), noContent},
	{"GetBucketPolicy", "GET", onBucket, "policy", withAccess(iam.SettingPolicy, (*request).getBucketPolicy), 0},
	{"PutBucketPolicy", "PUT", onBucket, "policy", (*request).putBucketPolicy, noContent},
	{"DeleteBucketPolicy", "DELETE", onBucket, "policy", resetAccess(iam.SettingPolicy, ""), noContent},
	{"GetBucketPolicyStatus", "GET", onBucket, "policyStatus", withAccess(iam.SettingPolicy, (*request).getBucketPolicyStatus), 0},
	{"GetPublicAccessBlock", "GET", onBucket, "publicAccessBlock", withAccess(iam.SettingBlock, (*request).getPublicAccessBlock), 0},
	{"PutPublicAccessBlock", "PUT", onBucket, "publicAccessBlock", withXML((*request).putPublicAccessBlock), 0},
	{"DeletePublicAccessBlock", "DELETE", onBucket, "publicAccessBlock", resetAccess(iam.SettingBlock, ""), noContent},
	{"GetBucketNotificationConfiguration", "GET", onBucket, "notification", withAccess(iam.SettingNotifications, (*request).getBucketNotification), 0},
	{"PutBucketNotificationConfiguration", "PUT", onBucket, "notification", withXML((*request).putBucketNotification), 0},
	{"ListenBucketNotification", "GET", onBucket, "events", (*request).listen, 0},
	{"ListenNotification", "GET", onService, "events", (*request).listen, anyRegion},

	{"GetBucketReplication", "GET", onBucket, "replication", neverConfigured("ReplicationConfigurationNotFoundError", "The bucket has no replication configuration."), 0},
	{"GetBucketWebsite", "GET", onBucket, "website", neverConfigured("NoSuchWebsiteConfiguration", "The bucket has no website configuration."), 0},
	{"GetBucketLogging", "GET", onBucket, "logging", fixedConfig("BucketLoggingStatus", "", ""), 0},
	{"GetBucketAccelerateConfiguration", "GET", onBucket, "accelerate", fixedConfig("AccelerateConfiguration", "", ""), 0},
	{"GetBucketRequestPayment", "GET", onBucket, "requestPayment", fixedConfig("RequestPaymentConfiguration", "Payer", "BucketOwner"), 0},

	{"BucketAbac", "", onBucket, "abac", nil, 0},
	{"BucketAccelerateConfiguration", "", onBucket, "accelerate", nil, 0},
	{"BucketAnalyticsConfiguration", "", onBucket, "analytics", nil, 0},
	{"BucketIntelligentTieringConfiguration", "", onBucket, "intelligent-tiering", nil, 0},
	{"BucketInventoryConfiguration", "", onBucket, "inventory", nil, 0},
	{"BucketLogging", "", onBucket, "logging", nil, 0},
	{"BucketMetadataConfiguration", "", onBucket, "metadataConfiguration", nil, 0},
	{"BucketMetadataTableConfiguration", "", onBucket, "metadataTable", nil, 0},
	{"BucketMetricsConfiguration", "", onBucket, "metrics", nil, 0},
	{"BucketReplication", "", onBucket, "replication", nil, 0},
	{"BucketRequestPayment", "", onBucket, "requestPayment", nil, 0},
	{"BucketWebsite", "", onBucket, "website", nil, 0},
	{"CreateSession", "", onBucket, "session", nil, 0},
	{"GetObjectTorrent", "", onObject, "torrent", nil, 0},
	{"RenameObject", "", onObject, "renameObject", nil, 0},
	{"RestoreObject", "", onObject, "restore", nil, 0},
	{"SelectObjectContent", "", onObject, "select", nil, 0},
	{"UpdateObjectEncryption", "PUT", onObject, "encryption", nil, 0},

	// These are MinIO's.
	{"GetObjectLambda", "", onObject, "lambdaArn", nil, 0},
	{"BucketReplicationCheck", "", onBucket, "replication-check", nil, 0},
	{"BucketReplicationMetrics", "", onBucket, "replication-metrics", nil, 0},
	{"BucketReplicationResetStatus", "", onBucket, "replication-reset-status", nil, 0},
}

// with returns a handler that calls load, and passes the result to handle.
func with[T any](load func(*request) (T, error), handle func(*request, T) error) func(*request) error {
	return func(c *request) error {
		loaded, err := load(c)
		if err != nil {
			return err
		}
		return handle(c, loaded)
	}
}

// withXML returns a handler that decodes the body as an XML document, and passes it to handle.
func withXML[T any](handle func(*request, T) error) func(*request) error {
	return with(func(c *request) (document T, err error) {
		err = c.readXML(maxXML, &document)
		return document, err
	}, handle)
}

// withAccess returns a handler that reads an access setting of the bucket, and passes it to handle.
func withAccess(setting iam.Setting, handle func(*request, admin.BucketAccess) error) func(*request) error {
	return with(func(c *request) (admin.BucketAccess, error) { return c.bucket.access(setting) }, handle)
}

// resetAccess returns a handler that gives an access setting of the bucket the value that means "not set".
func resetAccess(setting iam.Setting, value string) func(*request) error {
	return func(c *request) error { return c.bucket.setAccess(setting, value) }
}

// removeAttribute returns a handler that removes an attribute of the bucket.
func removeAttribute(attribute string) func(*request) error {
	return func(c *request) error { return c.bucket.configure(attribute, "") }
}

// neverConfigured returns the handler for a configuration that no bucket has here.
func neverConfigured(code, message string) func(*request) error {
	return with((*request).bucketEntry, func(c *request, _ client.Entry) error {
		return s3err.New(http.StatusNotFound, code, message).With("BucketName", c.bucket.name)
	})
}

// fixedConfig returns the handler for a configuration that is the same for all buckets here. Its document
// has one element below the root, or none if the value is "".
func fixedConfig(root, element, value string) func(*request) error {
	return with((*request).bucketEntry, func(c *request, _ client.Entry) error {
		w := s3xml.NewDocument(root, 256)
		w.Optional(element, value)
		return c.out.reply(w, root)
	})
}

// subresources are the parameters that select an operation.
var subresources = func() map[string]bool {
	all := make(map[string]bool)
	for _, op := range operations {
		all[op.sub] = op.sub != ""
	}
	return all
}()

func (c *request) resource() resource {
	switch {
	case c.key != "":
		return onObject
	case c.bucket.name != "":
		return onBucket
	}
	return onService
}

// route finds the operation of the request. It refuses an unknown subresource: served as a plain PUT or DELETE, the
// request would destroy the object.
func (c *request) route() (*operation, error) {
	method, on := c.Request.Method, c.resource()
	source := c.header.Get("X-Amz-Copy-Source") // not "" for a copy
	sub := ""
	for name, values := range c.query {
		switch {
		case strings.EqualFold(name, "X-Amz-Copy-Source") && signature.IsPresigned(c.query):
			source = values[0]
		case !subresources[name]:
			if isUnservedSubresource(method, name, values[0]) {
				return nil, s3err.NotImplemented("The subresource ?" + name)
			}
		case sub != "": // a second subresource
			return nil, s3err.InvalidArgument("Conflicting query string parameters: "+min(sub, name)+", "+max(sub, name), "ResourceType", name)
		default:
			sub = name
		}
	}
	if err := c.checkMisuse(sub, source); err != nil {
		return nil, err
	}
	for i := range operations {
		op := &operations[i]
		if op.sub != sub || op.on != on {
			continue
		}
		methodMatches := op.method == method || op.method == ""
		isCopy := op.flags&copies != 0
		if methodMatches && isCopy == (source != "") {
			return op, nil
		}
	}
	if method == http.MethodPost && sub == "" {
		on = onService // Amazon's error names this resource type, whatever the URL names
	}
	return nil, s3err.ErrMethodNotAllowed.With("Method", method).With("ResourceType", on)
}

// isUnservedSubresource tells whether a query parameter that selects no known operation must be refused.
//
// In a read, an unknown parameter may only be there to defeat a cache. So only S3's own subresources are refused,
// and only without a value: ?part is refused, while ?part=2 is taken for a parameter of a web page.
//
// A change is refused with any of S3's own subresources, and with any unknown parameter that has no value.
func isUnservedSubresource(method, name, value string) bool {
	ofS3 := slices.Contains([]string{"annotation", "default-storage-class", "part"}, name)
	switch {
	case method == http.MethodGet || method == http.MethodHead:
		return ofS3 && value == ""
	case ofS3 || name == "annotationName":
		return true
	}
	if value != "" {
		return false
	}
	known := name == "versionId" || signature.IsAmzName(name) || slices.Contains(signature.SignedByV2, name)
	return !known
}

// checkMisuse names the mistakes for which S3 has a better error than MethodNotAllowed.
func (c *request) checkMisuse(sub, source string) error {
	method, on := c.Request.Method, c.resource()
	put := method == http.MethodPut && on == onObject
	mayCopy := put && (sub == "" || sub == "uploadId")
	switch {
	case source != "" && !mayCopy:
		return s3err.InvalidArgument("You can only specify a copy source header for copy requests.", "x-amz-copy-source", source)
	case put && sub == "" && c.query.Has("partNumber"):
		return s3err.InvalidArgument("This operation does not accept partNumber without uploadId", "partNumber", "partNumber")
	case method == http.MethodDelete && sub == "" && c.query.Has("partNumber"): // it would delete the whole object
		return s3err.NotImplemented("The subresource ?partNumber")
	case put && sub == "uploadId" && !c.query.Has("partNumber"):
		return s3err.ErrMethodNotAllowed.With("Method", method).With("ResourceType", "UPLOAD").WithHeader("Allow", "DELETE, POST, GET")
	case method == http.MethodGet && on == onObject && sub == "uploads":
		return s3err.InvalidRequest("Key is not expected for the GET method ?uploads subresource")
	case method == http.MethodGet && on == onObject && sub == "versions":
		return s3err.InvalidRequest("There is no such thing as the ?versions sub-resource for a key")
	}
	return nil
}
