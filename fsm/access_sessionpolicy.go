package fsm

import (
	"cmp"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// A request can imply further actions: a PutObject with tags implies PutObjectTagging. The session policy of a
// temporary credential must allow each of them. This file checks that; see access.Rights.Strict.

func sessionRejection(action string, path dfs.Path) error {
	return dfs.Errorf(dfs.Forbidden, "the session policy of this credential does not allow %s on %s", cmp.Or(action, "this"), path)
}

// narrowed tells whether a request fails only for lack of an allow in the session policy.
func (v View) narrowed(q *access.Request) bool {
	return v.OutsideSession(q) && !v.Denies(q) && v.WithoutSession().Allows(q)
}

// authorizeOfSession refuses a request that the caller's session policy, if it has one, does not allow.
func (v View) authorizeOfSession(q *access.Request) error {
	if v.Strict() && !v.SessionPermits(q) {
		return sessionRejection(q.Action, q.Path)
	}
	return nil
}

// The attributes in which a multipart upload keeps the lock that its object is to get.
const (
	uploadLockMode  = "x-amz-object-lock-mode"
	uploadLockUntil = "x-amz-object-lock-retain-until-date"
	uploadLockHold  = "x-amz-object-lock-legal-hold"
)

// lockOfUpload reads the object lock from the attributes of a multipart upload, for the conditions of a policy.
func lockOfUpload(attributes dfs.Attributes) *dfs.ObjectLock {
	mode, _ := attributes.Get(uploadLockMode)
	date, _ := attributes.Get(uploadLockUntil)
	hold, _ := attributes.Get(uploadLockHold)
	lock := &dfs.ObjectLock{Hold: hold == "ON"}
	until, err := time.Parse(time.RFC3339Nano, date)
	if err == nil { // else it has no retention, or cannot be completed
		lock.Retention = dfs.Retention{Mode: strings.ToLower(mode), Until: until.UnixMilli()}
	}
	return lock
}

// authorizeImpliedByUpload is authorizeImplied for the start of a multipart upload.
func (v View) authorizeImpliedByUpload(attributes dfs.Attributes, bucket dfs.Path, key string) error {
	if v.Strict() {
		v.Rights = v.WithLock(lockOfUpload(attributes))
	}
	return v.authorizeImplied(attributes, bucket, key)
}

// impliedAction returns the action that an attribute of a new object or multipart upload stands for, or "".
func impliedAction(name, value string) string {
	switch {
	case value == "":
		return ""
	case name == dfs.AttrTags:
		return iam.PutObjectTagging
	case name == dfs.AttrACL && !strings.HasSuffix(value, ":"+iam.Private): // the default
		return iam.PutObjectACL
	case name == uploadLockMode:
		return iam.PutObjectRetention
	case name == uploadLockHold && value == "ON":
		return iam.PutObjectLegalHold
	}
	return ""
}

// authorizeImplied is for the attributes that come with an object.
func (v View) authorizeImplied(attributes dfs.Attributes, bucket dfs.Path, key string) (err error) {
	if !v.Strict() {
		return nil
	}
	for name, value := range attributes.All() {
		action := impliedAction(name, value)
		if action == "" {
			continue
		}
		q := v.objectRequest(action, dfs.RightAdd, bucket, key, v.versionOf(&ObjectRef{Bucket: bucket, Key: key}))
		q.NewTags, _ = attributes.Get(dfs.AttrTags)
		err = cmp.Or(err, v.authorizeOfSession(q))
	}
	return err
}

// authorizeImpliedByBucket is for the tags of a new bucket, and for its object lock. Later commands
// enable that, and their rejection would leave a bucket without it.
func (v View) authorizeImpliedByBucket(c *CreateBucket) (err error) {
	var actions []string
	tags, _ := c.Attributes.Get(dfs.AttrTags)
	if tags != "" {
		actions = append(actions, iam.PutBucketTagging)
	}
	if v.Context().Get(iam.BucketLock) != "" {
		actions = append(actions, iam.PutBucketVersioning, iam.PutBucketObjectLockConfiguration)
	}
	for _, action := range actions {
		err = cmp.Or(err, v.authorizeOfSession(v.request(action, dfs.RightWrite, c.Path, "")))
	}
	return err
}
