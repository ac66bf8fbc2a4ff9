package overview

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

const (
	// maxShownBuckets bounds the series in Prometheus, since any key with a grant may make buckets.
	maxShownBuckets = 500
	// fillingQuota is the share of its quota from which a bucket is shown before larger ones. It is
	// below the share at which the alert DFSBucketQuotaNearlyFull fires.
	fillingQuota = 0.8
)

// bucketCensus is the number of buckets, and those of them that get metrics.
type bucketCensus struct {
	count int
	shown []tree.BucketUsage
}

// countBuckets counts the buckets in s3-root, and picks those that get metrics.
func countBuckets(state *fsm.State) (census bucketCensus) {
	values, _ := state.Config()
	root, err := dfs.ParsePath(clusterconfig.Table(values).Resolve(clusterconfig.S3Root).Value)
	if err != nil { // no gateway can serve such a root
		return census
	}
	for bucket := range state.BucketUsages(root) {
		if s3meta.IsBucketName(bucket.Name) {
			census.add(bucket)
		}
	}
	return census
}

// add counts a bucket, and keeps it if it is among the first maxShownBuckets by interest.
func (c *bucketCensus) add(bucket tree.BucketUsage) {
	c.count++
	at, _ := slices.BinarySearchFunc(c.shown, bucket, byInterest)
	if at < maxShownBuckets {
		c.shown = slices.Insert(c.shown, at, bucket)
		c.shown = c.shown[:min(len(c.shown), maxShownBuckets)]
	}
}

// byInterest puts first the buckets that use more than fillingQuota of their quota, the fullest first. The others
// follow by size, the largest first.
func byInterest(a, b tree.BucketUsage) int {
	shareA := max(quotaShare(a), fillingQuota) // all shares up to fillingQuota count as equal
	shareB := max(quotaShare(b), fillingQuota)
	return cmp.Or(cmp.Compare(shareB, shareA), cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name))
}

// quotaShare returns how much of its tightest limit a bucket uses, and 0 if it has no quota.
func quotaShare(b tree.BucketUsage) float64 {
	share := func(used, limit int64) float64 {
		if limit == 0 {
			return 0
		}
		return float64(used) / float64(limit)
	}
	return max(share(b.Charged.Bytes, b.Quota.Bytes), share(b.Charged.Raw, b.Quota.Raw), share(b.Charged.Files, b.Quota.Files))
}

func bucketGauges() []gauge[bucketCensus] {
	// each makes a gauge with one series for each shown bucket for which the value exists.
	each := func(value func(tree.BucketUsage) (_ float64, exists bool)) func(bucketCensus, show) {
		return func(c bucketCensus, show show) {
			for _, b := range c.shown {
				if v, exists := value(b); exists {
					show(v, b.Name)
				}
			}
		}
	}
	return []gauge[bucketCensus]{
		{describe("dfs_cluster_buckets", "Buckets in s3-root. At most 500 have metrics of their own: those with nearly full quotas, and then the largest."),
			func(c bucketCensus, show show) { show(float64(c.count)) }},
		{describe("dfs_bucket_bytes", "Bytes in the bucket, with noncurrent versions and unfinished uploads, without replicas.", "bucket"),
			each(func(b tree.BucketUsage) (float64, bool) { return float64(b.Bytes), true })},
		{describe("dfs_bucket_objects", "Current objects in the bucket, without folders.", "bucket"),
			each(func(b tree.BucketUsage) (float64, bool) { return float64(b.Objects), true })},
		{describe("dfs_bucket_noncurrent_versions", "Noncurrent versions and delete markers in the bucket.", "bucket"),
			each(func(b tree.BucketUsage) (float64, bool) { return float64(b.Versions), true })},
		{describe("dfs_bucket_quota_bytes", "The bucket's quota on bytes; missing without one.", "bucket"),
			each(func(b tree.BucketUsage) (float64, bool) { return float64(b.Quota.Bytes), b.Quota.Bytes > 0 })},
		{describe("dfs_bucket_quota_used_ratio", "Share of the bucket's tightest quota that is used, of bytes, raw bytes or files; missing without a quota.", "bucket"),
			each(func(b tree.BucketUsage) (float64, bool) { return quotaShare(b), b.Quota != dfs.Quota{} })},
	}
}
