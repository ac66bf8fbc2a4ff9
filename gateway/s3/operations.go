package s3

import (
	"net/http"
	"slices"
	"strings"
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
	{"HeadObject", "HEAD", onObject, "", (*call).headObject, 0},
	{"PutObject", "PUT", onObject, "", (*call).putObject, streams},
	{"CopyObject", "PUT", onObject, "", (*call).copyObject, copies},
	{"DeleteObject", "DELETE", onObject, "", (*call).deleteObject, 0},
	{"PostObject", "POST", onBucket, "", (*call).postObject, streams},
	{"DeleteObjects", "POST", onBucket, "delete", (*call).deleteObjects, needsDigest},
	{"ListObjects", "GET", onBucket, "", (*call).listObjects, 0},
	{"GetObjectAttributes", "GET", onObject, "attributes", (*call).getObjectAttributes, 0},

	{"CreateMultipartUpload", "POST", onObject, "uploads", (*call).createUpload, 0},
	{"UploadPart", "PUT", onObject, "uploadId", (*call).uploadPart, streams},
	{"UploadPartCopy", "PUT", onObject, "uploadId", (*call).uploadPartCopy, copies},
	{"CompleteMultipartUpload", "POST", onObject, "uploadId", (*call).completeUpload, 0},
	{"AbortMultipartUpload", "DELETE", onObject, "uploadId", (*call).abortUpload, 0},
	{"ListParts", "GET", onObject, "uploadId", (*call).listParts, 0},
	{"ListMultipartUploads", "GET", onBucket, "uploads", (*call).listUploads, 0},

	{"ListBuckets", "GET", onService, "", (*call).listBuckets, anyRegion},
	{"CreateBucket", "PUT", onBucket, "", (*call).createBucket, anyRegion},
	{"HeadBucket", "HEAD", onBucket, "", (*call).headBucket, anyRegion},
	{"DeleteBucket", "DELETE", onBucket, "", (*call).deleteBucket, 0},
	{"GetBucketLocation", "GET", onBucket, "location", (*call).getBucketLocation, anyRegion},

	{"GetObjectTagging", "GET", onObject, "tagging", (*call).getObjectTagging, 0},
	{"PutObjectTagging", "PUT", onObject, "tagging", (*call).putObjectTagging, 0},
	{"DeleteObjectTagging", "DELETE", onObject, "tagging", (*call).deleteObjectTagging, 0},
	{"GetBucketTagging", "GET", onBucket, "tagging", (*call).getBucketTagging, 0},
	{"PutBucketTagging", "PUT", onBucket, "tagging", (*call).putBucketTagging, 0},
	{"DeleteBucketTagging", "DELETE", onBucket, "tagging", (*call).deleteBucketTagging, 0},

	{"GetBucketCors", "GET", onBucket, "cors", (*call).getBucketCors, 0},
	{"PutBucketCors", "PUT", onBucket, "cors", (*call).putBucketCors, 0},
	{"DeleteBucketCors", "DELETE", onBucket, "cors", (*call).deleteBucketCors, 0},

	{"GetBucketEncryption", "GET", onBucket, "encryption", (*call).getBucketEncryption, 0},
	{"PutBucketEncryption", "PUT", onBucket, "encryption", (*call).putBucketEncryption, 0},
	{"DeleteBucketEncryption", "DELETE", onBucket, "encryption", (*call).deleteBucketEncryption, 0},

	{"ListObjectVersions", "GET", onBucket, "versions", (*call).listObjectVersions, 0},
	{"GetBucketVersioning", "GET", onBucket, "versioning", (*call).getBucketVersioning, 0},
	{"PutBucketVersioning", "PUT", onBucket, "versioning", (*call).putBucketVersioning, 0},
	{"GetObjectLockConfiguration", "GET", onBucket, "object-lock", (*call).getObjectLockConfiguration, 0},
	{"PutObjectLockConfiguration", "PUT", onBucket, "object-lock", (*call).putObjectLockConfiguration, 0},
	{"GetObjectRetention", "GET", onObject, "retention", (*call).getObjectRetention, 0},
	{"PutObjectRetention", "PUT", onObject, "retention", (*call).putObjectRetention, 0},
	{"GetObjectLegalHold", "GET", onObject, "legal-hold", (*call).getObjectLegalHold, 0},
	{"PutObjectLegalHold", "PUT", onObject, "legal-hold", (*call).putObjectLegalHold, 0},
	{"GetBucketLifecycleConfiguration", "GET", onBucket, "lifecycle", (*call).getBucketLifecycle, 0},
	{"PutBucketLifecycleConfiguration", "PUT", onBucket, "lifecycle", (*call).putBucketLifecycle, 0},
	{"DeleteBucketLifecycle", "DELETE", onBucket, "lifecycle", (*call).deleteBucketLifecycle, 0},

	{"GetObjectAcl", "GET", onObject, "acl", (*call).getObjectACL, 0},
	{"PutObjectAcl", "PUT", onObject, "acl", (*call).putObjectACL, 0},
	{"GetBucketAcl", "GET", onBucket, "acl", (*call).getBucketACL, 0},
	{"PutBucketAcl", "PUT", onBucket, "acl", (*call).putBucketACL, 0},
	{"GetBucketOwnershipControls", "GET", onBucket, "ownershipControls", (*call).getOwnershipControls, 0},
	{"PutBucketOwnershipControls", "PUT", onBucket, "ownershipControls", (*call).putOwnershipControls, 0},
	{"DeleteBucketOwnershipControls", "DELETE", onBucket, "ownershipControls", (*call).deleteOwnershipControls, 0},
	{"GetBucketPolicy", "GET", onBucket, "policy", (*call).getBucketPolicy, 0},
	{"PutBucketPolicy", "PUT", onBucket, "policy", (*call).putBucketPolicy, 0},
	{"DeleteBucketPolicy", "DELETE", onBucket, "policy", (*call).deleteBucketPolicy, 0},
	{"GetBucketPolicyStatus", "GET", onBucket, "policyStatus", (*call).getBucketPolicyStatus, 0},
	{"GetPublicAccessBlock", "GET", onBucket, "publicAccessBlock", (*call).getPublicAccessBlock, 0},
	{"PutPublicAccessBlock", "PUT", onBucket, "publicAccessBlock", (*call).putPublicAccessBlock, 0},
	{"DeletePublicAccessBlock", "DELETE", onBucket, "publicAccessBlock", (*call).deletePublicAccessBlock, 0},
	{"GetBucketNotificationConfiguration", "GET", onBucket, "notification", (*call).getBucketNotification, 0},
	{"PutBucketNotificationConfiguration", "PUT", onBucket, "notification", (*call).putBucketNotification, 0},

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
	{"ListenBucketNotification", "", onBucket, "events", nil, 0},
	{"GetObjectTorrent", "", onObject, "torrent", nil, 0},
	{"RenameObject", "", onObject, "renameObject", nil, 0},
	{"RestoreObject", "", onObject, "restore", nil, 0},
	{"SelectObjectContent", "", onObject, "select", nil, 0},
	{"UpdateObjectEncryption", "PUT", onObject, "encryption", nil, 0},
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
	case c.bucket != "":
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
		case strings.EqualFold(name, "X-Amz-Copy-Source") && c.isPresigned():
			source = values[0]
		case !subresources[name]:
			if values[0] == "" && method != http.MethodGet && method != http.MethodHead && name != "versionId" && !isAmzName(name) && !slices.Contains(signedByV2, name) {
				return nil, notImplemented("The subresource ?" + name)
			}
		case sub != "":
			return nil, invalidArgument("Conflicting query string parameters: "+min(sub, name)+", "+max(sub, name), "ResourceType", name)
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
	return nil, errMethodNotAllowed.with("Method", method).with("ResourceType", on)
}

// checkMisuse names the mistakes for which S3 has a better answer than MethodNotAllowed.
func (c *call) checkMisuse(sub, source string) error {
	method, on := c.Request.Method, c.resource()
	put := method == http.MethodPut && on == onObject
	switch {
	case source != "" && (!put || sub != "" && sub != "uploadId"):
		return invalidArgument("You can only specify a copy source header for copy requests.", "x-amz-copy-source", source)
	case put && sub == "" && c.query.Has("partNumber"):
		return invalidArgument("This operation does not accept partNumber without uploadId", "partNumber", "partNumber")
	case put && sub == "uploadId" && !c.query.Has("partNumber"):
		return errMethodNotAllowed.with("Method", method).with("ResourceType", "UPLOAD").withHeader("Allow", "DELETE, POST, GET")
	case method == http.MethodGet && on == onObject && sub == "uploads":
		return invalidRequest("Key is not expected for the GET method ?uploads subresource")
	case method == http.MethodGet && on == onObject && sub == "versions":
		return invalidRequest("There is no such thing as the ?versions sub-resource for a key")
	case on == onService && (c.query.Has("Action") || method == http.MethodPost && strings.HasPrefix(c.header.Get("Content-Type"), "application/x-www-form-urlencoded")):
		return notImplemented("STS, IAM or a login by OIDC")
	}
	return nil
}
