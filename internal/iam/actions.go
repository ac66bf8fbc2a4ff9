package iam

import (
	"slices"
	"strings"
)

// The actions that the state machine names itself.
const (
	GetObject           = "s3:GetObject"
	GetObjectVersion    = "s3:GetObjectVersion"
	PutObject           = "s3:PutObject"
	DeleteObject        = "s3:DeleteObject"
	PutObjectTagging    = "s3:PutObjectTagging"
	DeleteObjectTagging = "s3:DeleteObjectTagging"
	PutObjectACL        = "s3:PutObjectAcl"
	ListBucket          = "s3:ListBucket"
	ListBucketVersions  = "s3:ListBucketVersions"
	ListUploads         = "s3:ListBucketMultipartUploads"
	ListAllMyBuckets    = "s3:ListAllMyBuckets"
	CreateBucket        = "s3:CreateBucket"
	DeleteBucket        = "s3:DeleteBucket"

	AbortMultipartUpload             = "s3:AbortMultipartUpload"
	BypassGovernanceRetention        = "s3:BypassGovernanceRetention"
	DeleteBucketPolicy               = "s3:DeleteBucketPolicy"
	DeleteObjectVersion              = "s3:DeleteObjectVersion"
	GetBucketVersioning              = "s3:GetBucketVersioning"
	ListMultipartUploadParts         = "s3:ListMultipartUploadParts"
	ListenBucketNotification         = "s3:ListenBucketNotification"
	PutBucketCORS                    = "s3:PutBucketCORS"
	PutBucketObjectLockConfiguration = "s3:PutBucketObjectLockConfiguration"
	PutBucketTagging                 = "s3:PutBucketTagging"
	PutBucketVersioning              = "s3:PutBucketVersioning"
	PutEncryptionConfiguration       = "s3:PutEncryptionConfiguration"
	PutLifecycleConfiguration        = "s3:PutLifecycleConfiguration"
	PutObjectLegalHold               = "s3:PutObjectLegalHold"
	PutObjectRetention               = "s3:PutObjectRetention"
)

// A policy may name all of these, also those for which there is no operation here.
const (
	objectActions = `AbortMultipartUpload BypassGovernanceRetention DeleteObject DeleteObjectTagging DeleteObjectVersion DeleteObjectVersionTagging
		GetObject GetObjectAcl GetObjectAttributes GetObjectLegalHold GetObjectRetention GetObjectTagging GetObjectTorrent GetObjectVersion
		GetObjectVersionAcl GetObjectVersionAttributes GetObjectVersionForReplication GetObjectVersionTagging GetObjectVersionTorrent
		ListMultipartUploadParts ObjectOwnerOverrideToBucketOwner PutObject PutObjectAcl PutObjectLegalHold PutObjectRetention PutObjectTagging
		PutObjectVersionAcl PutObjectVersionTagging ReplicateDelete ReplicateObject ReplicateTags RestoreObject`
	bucketActions = `CreateBucket DeleteBucket DeleteBucketPolicy DeleteBucketWebsite GetAccelerateConfiguration GetAnalyticsConfiguration
		GetBucketAcl GetBucketCORS GetBucketLocation GetBucketLogging GetBucketNotification GetBucketObjectLockConfiguration
		GetBucketOwnershipControls GetBucketPolicy GetBucketPolicyStatus GetBucketPublicAccessBlock GetBucketRequestPayment GetBucketTagging
		GetBucketVersioning GetBucketWebsite GetEncryptionConfiguration GetInventoryConfiguration GetLifecycleConfiguration
		GetMetricsConfiguration GetReplicationConfiguration ListAllMyBuckets ListBucket ListBucketMultipartUploads ListBucketVersions
		ListenBucketNotification PutAccelerateConfiguration PutAnalyticsConfiguration PutBucketAcl PutBucketCORS PutBucketLogging
		PutBucketNotification PutBucketObjectLockConfiguration PutBucketOwnershipControls PutBucketPolicy PutBucketPublicAccessBlock
		PutBucketRequestPayment PutBucketTagging PutBucketVersioning PutBucketWebsite PutEncryptionConfiguration PutInventoryConfiguration
		PutLifecycleConfiguration PutMetricsConfiguration PutReplicationConfiguration`
)

// actions has the names of all actions; the index of a name is the action's number. Number 0 is a placeholder for
// operations that have no action in S3, so that patterns like "*" and "s3:*" cover them too.
var actions = func() []string {
	all := []string{"s3:"}
	for name := range strings.FieldsSeq(objectActions + " " + bucketActions) {
		all = append(all, "s3:"+name)
	}
	return all
}()

// actionNumbers is the inverse of actions. An unknown name gives 0, the placeholder.
var actionNumbers = func() map[string]int {
	numbers := make(map[string]int)
	for i, name := range actions {
		numbers[name] = i
	}
	return numbers
}()

// lowerActions is actions in lower case.
var lowerActions = strings.Fields(foldASCII(strings.Join(actions, " ")))

// firstBucketAction divides the numbers of actions: all lower ones are on objects, the others on buckets.
var firstBucketAction = slices.Index(actions, CreateBucket)

// OnBucket tells whether the resource of an action is a bucket, not an object.
func OnBucket(action string) bool { return actionNumbers[action] >= firstBucketAction }

// Lists tells whether an action is a listing, and so has a prefix and a delimiter.
func Lists(action string) bool {
	return action == ListBucket || action == ListBucketVersions || action == ListUploads
}

// KnownAction tells whether a pattern matches at least one action.
func KnownAction(pattern string) bool { return actionsLike(pattern) != actionSet{} }

// actionSet has a bit for each action, by its index in actions.
type actionSet [2]uint64

func (s *actionSet) add(number int)     { s[number/64] |= 1 << (number % 64) }
func (s actionSet) has(number int) bool { return s[number/64]&(1<<(number%64)) != 0 }

// actionsLike returns the actions that match a pattern like "s3:Get*", ignoring case.
func actionsLike(pattern string) (set actionSet) {
	pattern = foldASCII(pattern)
	for i, name := range lowerActions {
		if like(pattern, name) && pattern != "s3:" { // "s3:" is only the placeholder of number 0
			set.add(i)
		}
	}
	return set
}

// withVersions adds the Versioned form of each action, such as GetObjectVersion for GetObject. It is applied to
// denies: otherwise a caller who may not read or delete an object could name its current version instead.
func (s actionSet) withVersions() actionSet {
	for i, name := range actions {
		if versioned, ok := actionNumbers[Versioned(name)]; ok && s.has(i) {
			s.add(versioned)
		}
	}
	return s
}

// Versioned returns the counterpart of an action for versions, such as GetObjectVersion for GetObject. An action
// without a counterpart is returned unchanged.
func Versioned(action string) string {
	if action == ListBucket {
		return ListBucketVersions
	}
	if versioned := strings.Replace(action, "Object", "ObjectVersion", 1); actionNumbers[versioned] != 0 {
		return versioned
	}
	return action
}

// Covers tells whether one of the patterns matches an action.
func Covers(patterns []string, action string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matched := actionsLike(pattern)
		return matched.has(actionNumbers[action])
	})
}
