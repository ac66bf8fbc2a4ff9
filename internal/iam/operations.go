package iam

import "cmp"

// Meaning is what the state machine must know of an S3 operation. Most have the zero Meaning.
type Meaning struct {
	ObjectRead   string // the action that it needs in place of GetObject: it reads only attributes
	BucketRead   string // likewise, in place of ListBucket
	Event        string // that it causes in place of ObjectPut
	ListsBuckets bool
	ListsUploads bool
}

var operations = map[string]Meaning{
	"GetObjectTagging":                 {ObjectRead: "s3:GetObjectTagging"},
	"GetObjectAcl":                     {ObjectRead: "s3:GetObjectAcl"},
	"GetObjectRetention":               {ObjectRead: "s3:GetObjectRetention"},
	"GetObjectLegalHold":               {ObjectRead: "s3:GetObjectLegalHold"},
	"GetBucketTagging":                 {BucketRead: "s3:GetBucketTagging"},
	"GetBucketCors":                    {BucketRead: "s3:GetBucketCORS"},
	"GetBucketLocation":                {BucketRead: "s3:GetBucketLocation"},
	"GetBucketLifecycleConfiguration":  {BucketRead: "s3:GetLifecycleConfiguration"},
	"GetBucketEncryption":              {BucketRead: "s3:GetEncryptionConfiguration"},
	"GetBucketVersioning":              {BucketRead: "s3:GetBucketVersioning"},
	"GetObjectLockConfiguration":       {BucketRead: "s3:GetBucketObjectLockConfiguration"},
	"GetBucketReplication":             {BucketRead: "s3:GetReplicationConfiguration"},
	"GetBucketWebsite":                 {BucketRead: "s3:GetBucketWebsite"},
	"GetBucketLogging":                 {BucketRead: "s3:GetBucketLogging"},
	"GetBucketAccelerateConfiguration": {BucketRead: "s3:GetAccelerateConfiguration"},
	"GetBucketRequestPayment":          {BucketRead: "s3:GetBucketRequestPayment"},
	"PostObject":                       {Event: ObjectPosted},
	"CopyObject":                       {Event: ObjectCopied},
	"CompleteMultipartUpload":          {Event: ObjectCompleted},
	"ListBuckets":                      {ListsBuckets: true},
	"ListMultipartUploads":             {ListsUploads: true},
}

// Meaning returns that of the request's operation.
func (c Context) Meaning() Meaning { return operations[c.Get(Operation)] }

// Event returns the name that listeners hear for an object that the request makes.
func (c Context) Event() string { return cmp.Or(operations[c.Cause()].Event, ObjectPut) }
