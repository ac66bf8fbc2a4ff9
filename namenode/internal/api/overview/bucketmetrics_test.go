package overview

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestTheFullestAndLargestBucketsAreShown(t *testing.T) {
	const buckets = 3 * maxShownBuckets
	var census bucketCensus
	for _, size := range rand.New(rand.NewPCG(1, 2)).Perm(buckets) {
		bucket := tree.BucketUsage{Name: fmt.Sprint(size), Bytes: int64(size), Charged: dfs.Usage{Bytes: int64(size), Files: 9}}
		switch size {
		case 1:
			bucket.Quota.Files = 10
		case 2:
			bucket.Quota.Files = 100
		}
		census.add(bucket)
	}
	if census.count != buckets || len(census.shown) != maxShownBuckets || census.shown[0].Name != "1" {
		t.Fatalf("%d of %d buckets are shown, the first is %+v", len(census.shown), census.count, census.shown[0])
	}
	for i, bucket := range census.shown[1:] {
		if want := int64(buckets - 1 - i); bucket.Bytes != want {
			t.Fatalf("place %d has a bucket of %d bytes; want %d", i+1, bucket.Bytes, want)
		}
	}
}
