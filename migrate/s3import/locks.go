package s3import

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
)

// sourceLock returns the legal hold and the unexpired retention of a version at the source. It requests both, and
// does not use the object's headers, which S3 leaves out silently if the access key may not read locks.
func (b *bucket) sourceLock(ctx context.Context, v s3client.Version) (lock client.ObjectLock, _ error) {
	if !b.locks {
		return lock, nil
	}
	found, err := b.s3.GetObjectRetention(ctx, &s3.GetObjectRetentionInput{Bucket: &b.name, Key: &v.Key, VersionId: optional(v.ID)})
	if err == nil && found.Retention != nil && aws.ToTime(found.Retention.RetainUntilDate).After(time.Now()) {
		lock.Mode = strings.ToLower(string(found.Retention.Mode))
		lock.Until = found.Retention.RetainUntilDate.Truncate(time.Millisecond).UTC()
	}
	if err := b.lockError(v, err); err != nil {
		return lock, err
	}
	hold, err := b.s3.GetObjectLegalHold(ctx, &s3.GetObjectLegalHoldInput{Bucket: &b.name, Key: &v.Key, VersionId: optional(v.ID)})
	lock.Hold = err == nil && hold.LegalHold != nil && hold.LegalHold.Status == types.ObjectLockLegalHoldStatusOn
	return lock, b.lockError(v, err)
}

// lockError is objectError for a request for a lock, but returns nil if the error only says that there is no lock.
// It also returns nil if the access key may not read locks, and reports that as one failure for the whole bucket.
// The version is then copied without its lock, which a later import adds.
func (b *bucket) lockError(v s3client.Version, err error) error {
	code := s3client.Code(err)
	// The SDK makes up the code NotFound for a 404 without an S3 error, such as the error page of a proxy.
	fromStore := code != "" && code != "NotFound"
	switch status := s3client.Status(err); {
	case status == http.StatusForbidden:
		b.locksDenied.Do(func() {
			b.fail(dfs.Errorf(dfs.Forbidden, "the key may not read retention or legal holds in s3://%s, such as those of %.200q; allow it s3:GetObjectRetention and s3:GetObjectLegalHold, and import again", b.name, v.Key))
		})
		return nil
	case status == http.StatusNotFound && fromStore, code == "NoSuchObjectLockConfiguration":
		return nil
	}
	return objectError(err)
}

// put stores a version with exactly the lock in options. A version without a retention would get the bucket's
// default one, which nobody could remove in compliance mode. To prevent that, put gives it a retention that expired
// in 1970, and removes that afterwards.
func (b *bucket) put(ctx context.Context, key string, content failureRecorder, options client.PutObjectOptions) error {
	avoidsDefault := b.locks && b.before.DefaultRetention.Mode != "" && options.Lock.Mode == ""
	if avoidsDefault {
		options.Lock.Mode = client.Governance
		options.Lock.Until = time.Unix(1, 0) // expired long ago
	}
	stored, err := b.target.Put(ctx, key, content, options)
	if err != nil || !avoidsDefault {
		return err
	}
	removal := client.ObjectChange{VersionID: stored.VersionID, Retention: new(client.Retention)}
	_, err = b.target.Update(ctx, key, removal)
	// The removal is refused until the NameNodes have compared clocks, because no retention counts as expired before
	// that. The retention can stay: it has no effect afterwards.
	if errors.Is(err, client.ErrRetained) {
		return nil
	}
	return err
}

// weaker tells whether have lacks the unexpired retention, or the legal hold, of want.
func weaker(have, want client.ObjectLock) (retention, hold bool) {
	shorter := have.Until.Unix() < want.Until.Unix()
	laxer := want.Mode == client.Compliance && have.Mode != want.Mode
	retention = want.Until.After(time.Now()) && (shorter || laxer)
	hold = want.Hold && !have.Hold
	return retention, hold
}

// strengthenLock gives local, the copy of v, a retention or a legal hold that v got after it was imported. It never
// lifts a lock.
func (b *bucket) strengthenLock(ctx context.Context, v s3client.Version, local client.Object) error {
	want, err := b.sourceLock(ctx, v)
	if err != nil {
		return err
	}
	change := client.ObjectChange{VersionID: local.VersionID}
	retention, hold := weaker(local.Lock, want)
	if retention {
		change.Retention = &client.Retention{Mode: want.Mode, Until: want.Until}
	}
	if hold {
		change.Hold = &hold
	}
	if retention || hold {
		_, err = b.target.Update(ctx, b.key(v), change)
	}
	return err
}
