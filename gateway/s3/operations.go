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

// operation is one of S3's. Without a handler it is answered with NotImplemented.
type operation struct {
	name   string // Amazon's
	method string // "" for any
	on     resource
	sub    string // the parameter of the query that selects it; "" for none
	handle func(*call) error
	flags  flags
}

var operations = []operation{
	{"GetObject", "GET", onObject, "", (*call).getObject, 0},
	{"HeadObject", "HEAD", onObject, "", (*call).getObject, 0},
	{"PutObject", "PUT", onObject, "", (*call).putObject, streams},
	{"CopyObject", "PUT", onObject, "", (*call).copyObject, copies},
	{"DeleteObject", "DELETE", onObject, "", (*call).deleteObject, noContent},
	{"PostObject", "POST", onBucket, "", (*call).postObject, streams | noContent},
	{"DeleteObjects", "POST", onBucket, "delete", (*call).deleteObjects, needsDigest},
	{"ListObjects", "GET", onBucket, "", (*call).listObjects, 0},
	{"GetObjectAttributes", "GET", onObject, "attributes", (*call).getObjectAttributes, 0},

	{"CreateMultipartUpload", "POST", onObject, "uploads", (*call).createUpload, 0},
	{"UploadPart", "PUT", onObject, "uploadId", (*call).uploadPart, streams},
	{"UploadPartCopy", "PUT", onObject, "uploadId", (*call).uploadPartCopy, copies},
	{"CompleteMultipartUpload", "POST", onObject, "uploadId", (*call).completeUpload, 0},
	{"AbortMultipartUpload", "DELETE", onObject, "uploadId", with((*call).upload, (*call).abortUpload), noContent},
	{"ListParts", "GET", onObject, "uploadId", (*call).listParts, 0},
	{"ListMultipartUploads", "GET", onBucket, "uploads", (*call).listUploads, 0},

	{"ListBuckets", "GET", onService, "", (*call).listBuckets, anyRegion},
	{"CreateBucket", "PUT", onBucket, "", (*call).createBucket, anyRegion},
	{"HeadBucket", "HEAD", onBucket, "", with((*call).bucketEntry, (*call).headBucket), anyRegion},
	{"DeleteBucket", "DELETE", onBucket, "", (*call).deleteBucket, noContent},
	{"GetBucketLocation", "GET", onBucket, "location", with((*call).bucketEntry, (*call).getBucketLocation), anyRegion},

	{"GetObjectTagging", "GET", onObject, "tagging", with((*call).version, (*call).getObjectTagging), 0},
	{"PutObjectTagging", "PUT", onObject, "tagging", withXML((*call).putObjectTagging), 0},
	{"DeleteObjectTagging", "DELETE", onObject, "tagging", func(c *call) error { return c.tagObject("") }, noContent},
	{"GetBucketTagging", "GET", onBucket, "tagging", (*call).getBucketTagging, 0},
	{"PutBucketTagging", "PUT", onBucket, "tagging", withXML((*call).putBucketTagging), noContent},
	{"DeleteBucketTagging", "DELETE", onBucket, "tagging", unset(dfs.AttrTags), noContent},

	{"GetBucketCors", "GET", onBucket, "cors", (*call).getBucketCors, 0},
	{"PutBucketCors", "PUT", onBucket, "cors", (*call).putBucketCors, 0},
	{"DeleteBucketCors", "DELETE", onBucket, "cors", unset(dfs.AttrCORS), noContent},

	{"GetBucketEncryption", "GET", onBucket, "encryption", (*call).getBucketEncryption, 0},
	{"PutBucketEncryption", "PUT", onBucket, "encryption", withXML((*call).putBucketEncryption), 0},
	{"DeleteBucketEncryption", "DELETE", onBucket, "encryption", unset(s3meta.AttrEncryption), noContent},

	{"ListObjectVersions", "GET", onBucket, "versions", (*call).listObjectVersions, 0},
	{"GetBucketVersioning", "GET", onBucket, "versioning", (*call).getBucketVersioning, 0},
	{"PutBucketVersioning", "PUT", onBucket, "versioning", withXML((*call).putBucketVersioning), 0},
	{"GetObjectLockConfiguration", "GET", onBucket, "object-lock", (*call).getObjectLockConfiguration, 0},
	{"PutObjectLockConfiguration", "PUT", onBucket, "object-lock", withXML((*call).putObjectLockConfiguration), 0},
	{"GetObjectRetention", "GET", onObject, "retention", with((*call).lockOfVersion, (*call).getObjectRetention), 0},
	{"PutObjectRetention", "PUT", onObject, "retention", withXML((*call).putObjectRetention), 0},
	{"GetObjectLegalHold", "GET", onObject, "legal-hold", with((*call).lockOfVersion, (*call).getObjectLegalHold), 0},
	{"PutObjectLegalHold", "PUT", onObject, "legal-hold", withXML((*call).putObjectLegalHold), 0},
	{"GetBucketLifecycleConfiguration", "GET", onBucket, "lifecycle", with((*call).bucketEntry, (*call).getBucketLifecycle), 0},
	{"PutBucketLifecycleConfiguration", "PUT", onBucket, "lifecycle", with((*call).bucketEntry, (*call).putBucketLifecycle), 0},
	{"DeleteBucketLifecycle", "DELETE", onBucket, "lifecycle", (*call).deleteBucketLifecycle, noContent},

	{"GetObjectAcl", "GET", onObject, "acl", with((*call).version, (*call).getObjectACL), 0},
	{"PutObjectAcl", "PUT", onObject, "acl", with((*call).requestACL, (*call).putObjectACL), 0},
	{"GetBucketAcl", "GET", onBucket, "acl", withAccess(iam.SettingACL, (*call).getBucketACL), 0},
	{"PutBucketAcl", "PUT", onBucket, "acl", with((*call).requestACL, (*call).putBucketACL), 0},
	{"GetBucketOwnershipControls", "GET", onBucket, "ownershipControls", withAccess(iam.SettingOwnership, (*call).getOwnershipControls), 0},
	{"PutBucketOwnershipControls", "PUT", onBucket, "ownershipControls", withXML((*call).putOwnershipControls), 0},
	{"DeleteBucketOwnershipControls", "DELETE", onBucket, "ownershipControls", resetAccess(iam.SettingOwnership, iam.NoOwnership), noContent},
	{"GetBucketPolicy", "GET", onBucket, "policy", withAccess(iam.SettingPolicy, (*call).getBucketPolicy), 0},
	{"PutBucketPolicy", "PUT", onBucket, "policy", (*call).putBucketPolicy, noContent},
	{"DeleteBucketPolicy", "DELETE", onBucket, "policy", resetAccess(iam.SettingPolicy, ""), noContent},
	{"GetBucketPolicyStatus", "GET", onBucket, "policyStatus", withAccess(iam.SettingPolicy, (*call).getBucketPolicyStatus), 0},
	{"GetPublicAccessBlock", "GET", onBucket, "publicAccessBlock", withAccess(iam.SettingBlock, (*call).getPublicAccessBlock), 0},
	{"PutPublicAccessBlock", "PUT", onBucket, "publicAccessBlock", withXML((*call).putPublicAccessBlock), 0},
	{"DeletePublicAccessBlock", "DELETE", onBucket, "publicAccessBlock", resetAccess(iam.SettingBlock, ""), noContent},
	{"GetBucketNotificationConfiguration", "GET", onBucket, "notification", withAccess(iam.SettingNotifications, (*call).getBucketNotification), 0},
	{"PutBucketNotificationConfiguration", "PUT", onBucket, "notification", withXML((*call).putBucketNotification), 0},
	{"ListenBucketNotification", "GET", onBucket, "events", (*call).listen, 0},
	{"ListenNotification", "GET", onService, "events", (*call).listen, anyRegion},

	{"GetBucketReplication", "GET", onBucket, "replication", lacks("ReplicationConfigurationNotFoundError", "The bucket has no replication configuration."), 0},
	{"GetBucketWebsite", "GET", onBucket, "website", lacks("NoSuchWebsiteConfiguration", "The bucket has no website configuration."), 0},
	{"GetBucketLogging", "GET", onBucket, "logging", fixed("BucketLoggingStatus", "", ""), 0},
	{"GetBucketAccelerateConfiguration", "GET", onBucket, "accelerate", fixed("AccelerateConfiguration", "", ""), 0},
	{"GetBucketRequestPayment", "GET", onBucket, "requestPayment", fixed("RequestPaymentConfiguration", "Payer", "BucketOwner"), 0},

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

// with returns a handler that first loads what the operation is about.
func with[T any](load func(*call) (T, error), handle func(*call, T) error) func(*call) error {
	return func(c *call) error {
		loaded, err := load(c)
		if err != nil {
			return err
		}
		return handle(c, loaded)
	}
}

func withXML[T any](handle func(*call, T) error) func(*call) error {
	return with(func(c *call) (document T, err error) {
		err = c.readXML(maxXML, &document)
		return document, err
	}, handle)
}

func withAccess(setting iam.Setting, handle func(*call, admin.BucketAccess) error) func(*call) error {
	return with(func(c *call) (admin.BucketAccess, error) { return c.bucket.access(setting) }, handle)
}

func resetAccess(setting iam.Setting, value string) func(*call) error {
	return func(c *call) error { return c.bucket.setAccess(setting, value) }
}

func unset(attribute string) func(*call) error {
	return func(c *call) error { return c.bucket.configure(attribute, "") }
}

// lacks returns the handler for a configuration that no bucket has here.
func lacks(code, message string) func(*call) error {
	return with((*call).bucketEntry, func(c *call, _ client.Entry) error {
		return s3err.New(http.StatusNotFound, code, message).With("BucketName", c.bucket.name)
	})
}

// fixed returns the handler for a configuration that is the same for all buckets here. It has one
// element, or none if the value is "".
func fixed(root, element, value string) func(*call) error {
	return with((*call).bucketEntry, func(c *call, _ client.Entry) error {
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

func (c *call) resource() resource {
	switch {
	case c.key != "":
		return onObject
	case c.bucket.name != "":
		return onBucket
	}
	return onService
}

// route finds the operation. A subresource that it does not know never falls through to a plain
// PUT or DELETE, which would destroy the object.
func (c *call) route() (*operation, error) {
	method, on := c.Request.Method, c.resource()
	source := c.header.Get("X-Amz-Copy-Source")
	sub := ""
	for name, values := range c.query {
		switch {
		case strings.EqualFold(name, "X-Amz-Copy-Source") && signature.IsPresigned(c.query):
			source = values[0]
		case !subresources[name]:
			if isUnservedSubresource(method, name, values[0]) {
				return nil, s3err.NotImplemented("The subresource ?" + name)
			}
		case sub != "":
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
		if op.sub == sub && op.on == on && (op.method == method || op.method == "") && (op.flags&copies != 0) == (source != "") {
			return op, nil
		}
	}
	if method == http.MethodPost && sub == "" {
		on = onService // as Amazon says it
	}
	return nil, s3err.ErrMethodNotAllowed.With("Method", method).With("ResourceType", on)
}

// isUnservedSubresource judges a parameter that selects no operation. In a read, an unknown one may only
// defeat a cache, so there S3's own are listed; with a value, as in ?part=2, they are parameters of a web page.
// A change is refused with one of S3's own, and with any other that has no value.
func isUnservedSubresource(method, name, value string) bool {
	ofS3 := slices.Contains([]string{"annotation", "default-storage-class", "part"}, name)
	switch {
	case method == http.MethodGet || method == http.MethodHead:
		return ofS3 && value == ""
	case ofS3 || name == "annotationName":
		return true
	}
	return value == "" && name != "versionId" && !signature.IsAmzName(name) && !slices.Contains(signature.SignedByV2, name)
}

// checkMisuse names the mistakes for which S3 has a better answer than MethodNotAllowed.
func (c *call) checkMisuse(sub, source string) error {
	method, on := c.Request.Method, c.resource()
	put := method == http.MethodPut && on == onObject
	switch {
	case source != "" && (!put || sub != "" && sub != "uploadId"):
		return s3err.InvalidArgument("You can only specify a copy source header for copy requests.", "x-amz-copy-source", source)
	case put && sub == "" && c.query.Has("partNumber"):
		return s3err.InvalidArgument("This operation does not accept partNumber without uploadId", "partNumber", "partNumber")
	case method == http.MethodDelete && sub == "" && c.query.Has("partNumber"): // the whole object would go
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
