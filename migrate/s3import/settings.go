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
	versioning string // "enabled" or "suspended"; "" if it never was on
	hidden     bool   // the key may not read whether there is versioning
	locked     bool   // object lock is enabled
	retention  client.DefaultRetention
	attributes s3meta.Metadata // tags, CORS rules and the time of creation
	lifecycle  []dfs.LifecycleRule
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
		needed   bool // the import fails if the key may not read it
		ofBucket bool // skipped when only a prefix is imported
		read     func(context.Context, *settings) error
	}{
		{"versioning", !b.CurrentOnly, false, b.readVersioning}, {"object lock", !b.CurrentOnly, false, b.readLock},
		{"tags", false, true, b.readTags}, {"CORS rules", false, true, b.readCORS}, {"lifecycle rules", false, true, b.readLifecycle},
		{"policy", false, true, b.readPolicy},
	} {
		if reader.ofBucket && b.Prefix != "" {
			continue
		}
		err := reader.read(ctx, s)
		// The first three cases go on: the setting was read, the bucket has none, or the store knows none of that
		// kind.
		switch code := s3client.Code(err); {
		case s3client.Status(err) == http.StatusNotFound && code != "NoSuchBucket": // Garage has no code for a missing setting
		case err == nil, code == "NotImplemented", code == "MethodNotAllowed", code == "ObjectLockConfigurationNotFoundError", s3client.Status(err) == http.StatusNotImplemented:
		case strings.HasPrefix(code, "NoSuch") && code != "NoSuchBucket":
		case code == "AccessDenied" && !reader.needed:
			b.leave("its %s, if any, which the key may not read", reader.what)
		case code == "AccessDenied":
			return nil, sourceError(fmt.Sprintf("the key may not read the %s of s3://%s; allow that, or give --current-only", reader.what, b.name), err)
		default:
			return nil, sourceError(fmt.Sprintf("the settings of s3://%s cannot be read", b.name), err)
		}
	}
	if b.Prefix == "" {
		b.nameUnimported(ctx)
	}
	if s.versioning != "" && b.CurrentOnly {
		b.leave("versioning, noncurrent versions and object locks, because of --current-only")
	}
	for _, err := range b.list(ctx, b.Prefix, !b.CurrentOnly && s.versioning != "") { // one entry is enough
		return s, sourceError("s3://"+b.name+" cannot be listed", err)
	}
	if b.Prefix != "" {
		return nil, dfs.Errorf(dfs.NotFound, "s3://%s has no key that begins with %q", b.name, b.Prefix)
	}
	return s, nil
}

func (b *bucket) readVersioning(ctx context.Context, s *settings) error {
	found, err := b.s3.GetBucketVersioning(ctx, &s3.GetBucketVersioningInput{Bucket: &b.name})
	if err == nil {
		s.versioning = strings.ToLower(string(found.Status))
	}
	s.hidden = s3client.Code(err) == "AccessDenied"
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

func (b *bucket) readLifecycle(ctx context.Context, s *settings) error {
	found, err := b.s3.GetBucketLifecycleConfiguration(ctx, &s3.GetBucketLifecycleConfigurationInput{Bucket: &b.name})
	if err != nil {
		return err
	}
	for _, r := range found.Rules {
		rule, ok := lifecycleRule(r)
		if transitions := len(r.Transitions)+len(r.NoncurrentVersionTransitions) > 0; !ok {
			b.leave("the lifecycle rule %.80q, which expires nothing that a rule here can", rule.ID)
			continue
		} else if transitions {
			b.leave("the transitions of the lifecycle rule %.80q", rule.ID)
		}
		if (s.versioning != "" || s.hidden) && b.CurrentOnly && (rule.Days > 0 || rule.Date > 0) {
			b.leave("the expiration of the lifecycle rule %.80q, which without versions would delete for good, because of --current-only", rule.ID)
			rule.Days, rule.Date = 0, 0
		}
		if s3meta.HasAction(rule) {
			s.lifecycle = append(s.lifecycle, rule)
		}
	}
	return nil
}

// lifecycleRule converts a rule of the source. ok is false if the rule has no action, or has a number that does not
// fit here, with which it could delete more than at the source.
func lifecycleRule(r types.LifecycleRule) (rule dfs.LifecycleRule, ok bool) {
	filter := cmp.Or(r.Filter, new(types.LifecycleRuleFilter))
	and, expiration := cmp.Or(filter.And, new(types.LifecycleRuleAndOperator)), cmp.Or(r.Expiration, new(types.LifecycleExpiration))
	noncurrent, abort := cmp.Or(r.NoncurrentVersionExpiration, new(types.NoncurrentVersionExpiration)), cmp.Or(r.AbortIncompleteMultipartUpload, new(types.AbortIncompleteMultipartUpload))
	tags, fits := and.Tags, true
	if filter.Tag != nil {
		tags = append(slices.Clip(tags), *filter.Tag)
	}
	number := func(n *int32) uint16 {
		fits = fits && aws.ToInt32(n) >= 0 && aws.ToInt32(n) <= math.MaxUint16
		return uint16(aws.ToInt32(n))
	}
	//lint:ignore SA1019 sources still have rules in the older form
	older := aws.ToString(r.Prefix)
	rule = dfs.LifecycleRule{
		ID: aws.ToString(r.ID), Disabled: r.Status != types.ExpirationStatusEnabled, Prefix: cmp.Or(aws.ToString(filter.Prefix), aws.ToString(and.Prefix), older),
		Tags: encodeTags(tags), SizeBelow: aws.ToInt64(cmp.Or(filter.ObjectSizeLessThan, and.ObjectSizeLessThan)),
		Days: number(expiration.Days), UploadDays: number(abort.DaysAfterInitiation), ExpiredObjectDeleteMarker: aws.ToBool(expiration.ExpiredObjectDeleteMarker),
		NoncurrentDays: number(noncurrent.NoncurrentDays), NewerNoncurrentVersions: number(noncurrent.NewerNoncurrentVersions),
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

func (b *bucket) readPolicy(ctx context.Context, _ *settings) error {
	found, err := b.s3.GetBucketPolicy(ctx, &s3.GetBucketPolicyInput{Bucket: &b.name})
	switch {
	case err == nil && b.result.FromMinIO:
		b.translatePolicy(ctx, aws.ToString(found.Policy))
	case err == nil: // a proxy can hide that it is MinIO
		b.leave("its bucket policy; review it, and set it with 'dfs bucket policy'; %s", minioPolicies)
	case b.result.FromMinIO && s3client.Code(err) == "NoSuchBucketPolicy":
		b.warnOfEarlierPolicy(ctx)
	}
	return err
}

// translatePolicy reports a MinIO bucket policy as left behind, with its equivalent for this cluster. It sets none.
func (b *bucket) translatePolicy(ctx context.Context, policy string) {
	same, warnings, err := keyimport.MinIOBucketPolicy(policy, b.name, path.Base(b.dir))
	why := strings.Join(append([]string{minioPolicies}, warnings...), "; ")
	switch {
	case err != nil:
		b.leave("its bucket policy, which cannot be translated: %v; %s", err, why)
	case same == "":
		b.leave("its bucket policy, which has no effect there; do not copy it: %s", why)
	default:
		b.leave("its bucket policy; do not copy it: %s. This one allows the same reads, and no writes; set it with 'dfs bucket policy': %s", why, same)
		return
	}
	b.warnOfEarlierPolicy(ctx)
}

// warnOfEarlierPolicy is for a bucket that gets no policy from its source. One that is here may be
// from an earlier import, and publish what is private by now.
func (b *bucket) warnOfEarlierPolicy(ctx context.Context) {
	if policy, err := s3bucket.Policy(ctx, b.cluster, b.dir); err == nil && policy != "" { // the first import finds no bucket
		b.warn("s3://%s has no bucket policy to take over, but %s has one; if that is from an earlier import, remove it with 'dfs bucket policy --clear'", b.name, b.dir)
	}
}
