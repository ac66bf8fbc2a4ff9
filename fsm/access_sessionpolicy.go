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

// onlySessionRefuses tells whether a request fails only for lack of an allow in the session policy.
func (v View) onlySessionRefuses(q *access.Request) bool {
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
	if err == nil { // without a valid date, the upload has no retention, or can never be completed
		lock.Retention = dfs.Retention{Mode: strings.ToLower(mode), Until: until.UnixMilli()}
	}
	return lock
}

// authorizeImpliedByUpload is authorizeImplied for the start of a multipart upload. It lets the conditions of the
// session policy see the lock that the object is to get.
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
	case name == dfs.AttrACL && !strings.HasSuffix(value, ":"+iam.Private): // a private ACL is the default
		return iam.PutObjectACL
	case name == uploadLockMode:
		return iam.PutObjectRetention
	case name == uploadLockHold && value == "ON":
		return iam.PutObjectLegalHold
	}
	return ""
}

// authorizeImplied refuses the attributes of a new object if they imply an action that the session policy does not
// allow.
func (v View) authorizeImplied(attributes dfs.Attributes, bucket dfs.Path, key string) (err error) {
	if !v.Strict() {
		return nil
	}
	for name, value := range attributes.All() {
		action := impliedAction(name, value)
		if action == "" {
			continue
		}
		current := v.versionOf(&ObjectRef{Bucket: bucket, Key: key})
		q := v.objectRequest(action, dfs.RightAdd, bucket, key, current)
		q.NewTags, _ = attributes.Get(dfs.AttrTags)
		err = cmp.Or(err, v.authorizeOfSession(q))
	}
	return err
}

// authorizeImpliedByBucket refuses a new bucket if the session policy does not allow its tags or its object lock.
// Later commands enable the lock. It is checked now, because their rejection would leave a bucket without the lock.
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
