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

// sourceLock returns the lock of a version, without a retention that has ended. It does not go by
// the headers of the object, which S3 leaves out silently for a key that may not read locks.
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

// lockError returns nil for the errors that only say that there is no lock. It also returns nil if the key may not
// read locks, but then counts one failure for the bucket. So the version is copied, and a later import adds its
// lock.
func (b *bucket) lockError(v s3client.Version, err error) error {
	code := s3client.Code(err)
	fromStore := code != "" && code != "NotFound" // the SDK makes up the latter, as for the page of a proxy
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
	exempt := b.locks && b.before.DefaultRetention.Mode != "" && options.Lock.Mode == ""
	if exempt {
		options.Lock.Mode = client.Governance
		options.Lock.Until = time.Unix(1, 0) // expired long ago
	}
	stored, err := b.to.Put(ctx, key, content, options)
	if err != nil || !exempt {
		return err
	}
	_, err = b.to.Update(ctx, key, client.ObjectChange{VersionID: stored.VersionID, Retention: new(client.Retention)})
	// Until the NameNodes have compared clocks, no retention counts as expired. This one binds nobody once they have.
	if errors.Is(err, client.ErrRetained) {
		return nil
	}
	return err
}

// weaker tells whether have lacks the unexpired retention, or the legal hold, of want.
func weaker(have, want client.ObjectLock) (retention, hold bool) {
	shorter := have.Until.Unix() < want.Until.Unix()
	laxer := want.Mode == client.Compliance && have.Mode != want.Mode
	return want.Until.After(time.Now()) && (shorter || laxer), want.Hold && !have.Hold
}

// strengthenLock brings a retention or a hold that came after the version was imported. It lifts none.
func (b *bucket) strengthenLock(ctx context.Context, v s3client.Version, there client.Object) error {
	want, err := b.sourceLock(ctx, v)
	if err != nil {
		return err
	}
	change := client.ObjectChange{VersionID: there.VersionID}
	retention, hold := weaker(there.Lock, want)
	if retention {
		change.Retention = &client.Retention{Mode: want.Mode, Until: want.Until}
	}
	if hold {
		change.Hold = &hold
	}
	if retention || hold {
		_, err = b.to.Update(ctx, b.key(v), change)
	}
	return err
}
