package iam

import "cmp"

// Meaning is what the state machine must know of an S3 operation. Most have the zero Meaning.
type Meaning struct {
	ObjectRead   string // for a read of an object's attributes: the action that is checked in place of GetObject
	BucketRead   string // for a read of a bucket's setting: the action that is checked in place of ListBucket
	Event        string // the event that the operation causes in place of ObjectPut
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

// Meaning returns the Meaning of the request's S3 operation.
func (c Context) Meaning() Meaning { return operations[c.Get(Operation)] }

// Event returns the name of the event for an object that the request creates.
func (c Context) Event() string { return cmp.Or(operations[c.Cause()].Event, ObjectPut) }
