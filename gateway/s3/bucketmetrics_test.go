package s3

import (
	"maps"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestMetricsOfBuckets(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b, ctx := newBed(t, inproc.Config{}), t.Context()
		expect := func(want map[string]string) {
			t.Helper()
			got := make(map[string]string)
			virtual.Eventually(t, "the leader has metrics of the cluster", func() bool {
				text, _ := admin.New(b.Operator).Metrics(ctx, b.URLs()[0]) // it may be starting
				for line := range strings.Lines(text) {
					if name, value, _ := strings.Cut(strings.TrimSpace(line), " "); strings.HasPrefix(name, "dfs_bucket_") || name == "dfs_cluster_buckets" {
						got[strings.NewReplacer("dfs_bucket_", "", `{bucket="`, " ", `"}`, "").Replace(name)] = value
					}
				}
				return len(got) > 0
			})
			if !maps.Equal(got, want) {
				t.Fatalf("the metrics are\n%v; want\n%v", got, want)
			}
		}
		b.want("200", "PUT", "/box?versioning", []byte(enabled))
		first := b.want("200", "PUT", "/box/a/replaced", random(100)).Header.Get("X-Amz-Version-Id")
		b.want("200", "PUT", "/box/a/replaced", random(20))
		b.want("200", "PUT", "/box/deleted", random(3))
		b.want("204", "DELETE", "/box/deleted", nil)
		b.want("200", "PUT", "/box/empty", nil)
		b.want("200", "PUT", "/box/empty", nil)
		b.want("200", "PUT", "/box/folder/", nil)
		b.part(b.begin("/box/unfinished"), 1, random(777))
		check(t, b.Operator.SetQuota(ctx, "/s3/box", client.Quota{Bytes: 1000}))

		inproc.Put(t, b.Operator, "/s3/Not_a_bucket/file", random(1))
		inproc.Put(t, b.Operator, "/s3/files/kept", random(5))
		inproc.Put(t, b.Operator, "/s3/files/trashed", random(5))
		check(t, b.Operator.SetQuota(ctx, "/s3/files", client.Quota{Files: 4}))
		check(t, b.Operator.Delete(ctx, "/s3/files/trashed", client.DeleteOptions{}))
		want := map[string]string{
			"dfs_cluster_buckets": "2",
			"bytes box":           "900", "objects box": "2", "noncurrent_versions box": "4", "quota_bytes box": "1000", "quota_used_ratio box": "0.9",
			"bytes files": "5", "objects files": "1", "noncurrent_versions files": "0", "quota_used_ratio files": "0.25",
		}
		expect(want)

		b.want("204", "DELETE", "/box/a/replaced?versionId="+first, nil)
		maps.Copy(want, map[string]string{"bytes box": "800", "noncurrent_versions box": "3", "quota_used_ratio box": "0.8"})
		expect(want)
	})
}
