package s3import

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
	"github.com/dfs-go/dfs-go/internal/s3meta"
	"github.com/dfs-go/dfs-go/migrate/keyimport"
)

// settings are those of a bucket at the source.
type settings struct {
	versioning       string // "enabled" or "suspended"; "" if it never was on
	versioningHidden bool   // the access key may not read whether there is versioning
	locked           bool   // object lock is enabled
	retention        client.DefaultRetention
	attributes       s3meta.Metadata // tags, CORS rules and the time of creation
	lifecycle        []dfs.LifecycleRule
}

// readSettings reads the bucket's settings at the source. It also checks that the bucket can be listed and that the
// prefix has a key, before anything is created here.
func (b *bucket) readSettings(ctx context.Context, created string) (*settings, error) {
	s := &settings{attributes: make(s3meta.Metadata)}
	if created != "" {
		s.attributes[s3meta.AttrCreated] = created
	}
	for _, reader := range []struct {
		what     string
		needed   bool // the import fails if the access key may not read it
		ofBucket bool // skipped when only a prefix is imported
		read     func(context.Context, *settings) error
	}{
		{what: "versioning", needed: !b.CurrentOnly, read: b.readVersioning},
		{what: "object lock", needed: !b.CurrentOnly, read: b.readLock},
		{what: "tags", ofBucket: true, read: b.readTags},
		{what: "CORS rules", ofBucket: true, read: b.readCORS},
		{what: "lifecycle rules", ofBucket: true, read: b.readLifecycle},
		{what: "policy", ofBucket: true, read: b.readPolicy},
	} {
		if reader.ofBucket && b.Prefix != "" {
			continue
		}
		err := reader.read(ctx, s)
		if err == nil || lacksSetting(err) {
			continue
		}
		switch code := s3client.Code(err); {
		case code == "AccessDenied" && !reader.needed:
			b.leaveBehind("its %s, if any, which the key may not read", reader.what)
		case code == "AccessDenied":
			return nil, sourceError(fmt.Sprintf("the key may not read the %s of s3://%s; allow that, or give --current-only", reader.what, b.name), err)
		default:
			return nil, sourceError(fmt.Sprintf("the settings of s3://%s cannot be read", b.name), err)
		}
	}
	if b.Prefix == "" {
		b.reportUnimported(ctx)
	}
	if s.versioning != "" && b.CurrentOnly {
		b.leaveBehind("versioning, noncurrent versions and object locks, because of --current-only")
	}
	versioned := !b.CurrentOnly && s.versioning != ""
	for _, err := range b.list(ctx, b.Prefix, versioned) { // one entry is enough
		return s, sourceError("s3://"+b.name+" cannot be listed", err) // the error is nil if err is
	}
	if b.Prefix != "" {
		return nil, dfs.Errorf(dfs.NotFound, "s3://%s has no key that begins with %q", b.name, b.Prefix)
	}
	return s, nil
}

// lacksSetting tells whether an error says that the bucket has no such setting, or that the store knows none of that
// kind.
func lacksSetting(err error) bool {
	code, status := s3client.Code(err), s3client.Status(err)
	notFound := status == http.StatusNotFound || strings.HasPrefix(code, "NoSuch") // Garage sends only the status
	notSet := notFound && code != "NoSuchBucket"
	unsupported := code == "NotImplemented" || code == "MethodNotAllowed" || status == http.StatusNotImplemented
	return notSet || unsupported || code == "ObjectLockConfigurationNotFoundError"
}

func (b *bucket) readVersioning(ctx context.Context, s *settings) error {
	found, err := b.s3.GetBucketVersioning(ctx, &s3.GetBucketVersioningInput{Bucket: &b.name})
	if err == nil {
		s.versioning = strings.ToLower(string(found.Status))
	}
	s.versioningHidden = s3client.Code(err) == "AccessDenied"
	return err
}

func (b *bucket) readLock(ctx context.Context, s *settings) error {
	if s.versioning == "" {
		return nil
	}
	found, err := b.s3.GetObjectLockConfiguration(ctx, &s3.GetObjectLockConfigurationInput{Bucket: &b.name})
	if err != nil || found.ObjectLockConfiguration == nil {
		return err
	}
	s.locked = found.ObjectLockConfiguration.ObjectLockEnabled == types.ObjectLockEnabledEnabled
	if rule := found.ObjectLockConfiguration.Rule; rule != nil && rule.DefaultRetention != nil {
		r := rule.DefaultRetention
		s.retention = client.DefaultRetention{Mode: strings.ToLower(string(r.Mode)), Days: int(aws.ToInt32(r.Days)), Years: int(aws.ToInt32(r.Years))}
	}
	return nil
}

func (b *bucket) readTags(ctx context.Context, s *settings) error {
	found, err := b.s3.GetBucketTagging(ctx, &s3.GetBucketTaggingInput{Bucket: &b.name})
	if err == nil && len(found.TagSet) > 0 {
		s.attributes[dfs.AttrTags] = encodeTags(found.TagSet)
	}
	return err
}

func (b *bucket) readCORS(ctx context.Context, s *settings) error {
	found, err := b.s3.GetBucketCors(ctx, &s3.GetBucketCorsInput{Bucket: &b.name})
	if err != nil || len(found.CORSRules) == 0 {
		return err
	}
	var rules []s3meta.CORSRule
	for _, r := range found.CORSRules {
		rules = append(rules, s3meta.CORSRule{ID: aws.ToString(r.ID), Origins: r.AllowedOrigins, Methods: r.AllowedMethods, Headers: r.AllowedHeaders, Exposed: r.ExposeHeaders, MaxAgeSeconds: r.MaxAgeSeconds})
	}
	s.attributes[dfs.AttrCORS] = s3meta.EncodeCORS(rules)
	return nil
}

// readLifecycle adds the bucket's lifecycle rules to s, and reports the rules and actions that are not imported.
func (b *bucket) readLifecycle(ctx context.Context, s *settings) error {
	found, err := b.s3.GetBucketLifecycleConfiguration(ctx, &s3.GetBucketLifecycleConfigurationInput{Bucket: &b.name})
	if err != nil {
		return err
	}
	for _, r := range found.Rules {
		rule, ok := lifecycleRule(r)
		if !ok {
			b.leaveBehind("the lifecycle rule %.80q, which expires nothing that a rule here can", rule.ID)
			continue
		}
		if len(r.Transitions)+len(r.NoncurrentVersionTransitions) > 0 {
			b.leaveBehind("the transitions of the lifecycle rule %.80q", rule.ID)
		}
		mayBeVersioned := s.versioning != "" || s.versioningHidden
		expiresCurrent := rule.Days > 0 || rule.Date > 0
		if b.CurrentOnly && mayBeVersioned && expiresCurrent {
			b.leaveBehind("the expiration of the lifecycle rule %.80q, which without versions would delete for good, because of --current-only", rule.ID)
			rule.Days, rule.Date = 0, 0
		}
		if s3meta.HasAction(rule) {
			s.lifecycle = append(s.lifecycle, rule)
		}
	}
	return nil
}

// lifecycleRule converts a rule of the source. ok is false if the rule has no action, or has a number that does not
// fit into a uint16. With a truncated number, the rule could delete more here than at the source.
func lifecycleRule(r types.LifecycleRule) (rule dfs.LifecycleRule, ok bool) {
	// Replace each missing section with an empty one.
	filter := cmp.Or(r.Filter, new(types.LifecycleRuleFilter))
	and := cmp.Or(filter.And, new(types.LifecycleRuleAndOperator))
	expiration := cmp.Or(r.Expiration, new(types.LifecycleExpiration))
	noncurrent := cmp.Or(r.NoncurrentVersionExpiration, new(types.NoncurrentVersionExpiration))
	abort := cmp.Or(r.AbortIncompleteMultipartUpload, new(types.AbortIncompleteMultipartUpload))
	tags := and.Tags
	if filter.Tag != nil {
		tags = append(slices.Clip(tags), *filter.Tag)
	}
	fits := true
	toUint16 := func(number *int32) uint16 {
		n := aws.ToInt32(number)
		if n < 0 || n > math.MaxUint16 {
			fits = false
		}
		return uint16(n)
	}
	//lint:ignore SA1019 sources still have rules in the older form
	legacyPrefix := aws.ToString(r.Prefix)
	rule = dfs.LifecycleRule{
		ID:                        aws.ToString(r.ID),
		Disabled:                  r.Status != types.ExpirationStatusEnabled,
		Prefix:                    cmp.Or(aws.ToString(filter.Prefix), aws.ToString(and.Prefix), legacyPrefix),
		Tags:                      encodeTags(tags),
		SizeBelow:                 aws.ToInt64(cmp.Or(filter.ObjectSizeLessThan, and.ObjectSizeLessThan)),
		Days:                      toUint16(expiration.Days),
		UploadDays:                toUint16(abort.DaysAfterInitiation),
		ExpiredObjectDeleteMarker: aws.ToBool(expiration.ExpiredObjectDeleteMarker),
		NoncurrentDays:            toUint16(noncurrent.NoncurrentDays),
		NewerNoncurrentVersions:   toUint16(noncurrent.NewerNoncurrentVersions),
	}
	if above := cmp.Or(filter.ObjectSizeGreaterThan, and.ObjectSizeGreaterThan); above != nil {
		rule.MinSize = min(*above, math.MaxInt64-1) + 1 // S3's bound is exclusive, MinSize inclusive
	}
	if expiration.Date != nil {
		rule.Date = expiration.Date.Unix()
	}
	return rule, fits && s3meta.HasAction(rule)
}

const minioPolicies = "at MinIO a bucket policy binds only callers without a key, but here also every key"

// readPolicy reports the bucket's policy as left behind. A policy is never imported.
func (b *bucket) readPolicy(ctx context.Context, _ *settings) error {
	found, err := b.s3.GetBucketPolicy(ctx, &s3.GetBucketPolicyInput{Bucket: &b.name})
	switch {
	case err == nil && b.result.FromMinIO:
		b.translatePolicy(ctx, aws.ToString(found.Policy))
	case err == nil: // a proxy can hide that it is MinIO
		b.leaveBehind("its bucket policy; review it, and set it with 'dfs bucket policy'; %s", minioPolicies)
	case b.result.FromMinIO && s3client.Code(err) == "NoSuchBucketPolicy":
		b.warnOfEarlierPolicy(ctx)
	}
	return err
}

// translatePolicy reports a MinIO bucket policy as left behind, with its equivalent for this cluster. It sets none.
func (b *bucket) translatePolicy(ctx context.Context, policy string) {
	equivalent, warnings, err := keyimport.MinIOBucketPolicy(policy, b.name, path.Base(b.dir))
	why := strings.Join(append([]string{minioPolicies}, warnings...), "; ")
	switch {
	case err != nil:
		b.leaveBehind("its bucket policy, which cannot be translated: %v; %s", err, why)
	case equivalent == "":
		b.leaveBehind("its bucket policy, which has no effect there; do not copy it: %s", why)
	default:
		b.leaveBehind("its bucket policy; do not copy it: %s. This one allows the same reads, and no writes; set it with 'dfs bucket policy': %s", why, equivalent)
		return // the equivalent will replace any earlier policy
	}
	b.warnOfEarlierPolicy(ctx)
}

// warnOfEarlierPolicy warns if the target has a policy although the source yields none. That policy may stem from an
// earlier import, and publish what is private by now. Errors are ignored, since the target need not exist yet.
func (b *bucket) warnOfEarlierPolicy(ctx context.Context) {
	if policy, err := s3bucket.Policy(ctx, b.cluster, b.dir); err == nil && policy != "" {
		b.warn("s3://%s has no bucket policy to take over, but %s has one; if that is from an earlier import, remove it with 'dfs bucket policy --clear'", b.name, b.dir)
	}
}
