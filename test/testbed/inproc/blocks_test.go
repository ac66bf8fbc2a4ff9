package inproc_test

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestABlockCoversGrantsToEverybody(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 2)
		ctx, operator := t.Context(), admin.New(c)
		inproc.Put(t, c, "/s3/closed/salaries", []byte("4200"))
		inproc.Put(t, c, "/s3/open/menu", []byte("lunch"))
		_, err := operator.Grant(ctx, admin.Anonymous, "read:/s3", "read:/s3/.snapshot/first")
		must(t, err, c.TakeSnapshot(ctx, "/s3", "first"))
		bobsKey, reader := inproc.NewKey(t, c, "bob", "write:/bob"), inproc.ClientWith(t, cluster, inproc.NewKey(t, c, "reader", "read:/s3", "write:/reader"))
		bob := inproc.ClientWith(t, cluster, bobsKey)
		for _, block := range []string{"1110", "0001"} {
			must(t, operator.SetBucketAccess(ctx, "/s3/closed", "public-access-block", block))
			public := block == "1110"
			for _, target := range []string{
				"/files?path=/s3/closed/salaries", "/list?path=/s3/closed", "/tree?path=/s3", "/objects?path=/s3", "/list?path=/s3/.snapshot/first/closed",
			} {
				for _, v := range []visitor{{}, {bearer: bobsKey}} {
					if _, said := v.call(t, "GET", cluster.URLs()[0]+target, ""); (strings.Contains(said, "salaries") && !strings.Contains(said, `"message"`)) != public {
						t.Errorf("with the block %s, %s says %.300s", block, target, said)
					}
				}
			}
			if err := bob.CopyAll(ctx, "/s3", "/bob/"+block, client.Placing{}); (err == nil) != public {
				t.Errorf("with the block %s, a copy of all buckets ends with %v", block, err)
			}
			inproc.Expect(t, inproc.ClientWith(t, cluster, ""), "/s3/open/menu", []byte("lunch"))
			must(t, bob.CopyAll(ctx, "/s3/open", "/bob/open"+block, client.Placing{}), reader.CopyAll(ctx, "/s3", "/reader/"+block, client.Placing{}))
			inproc.Expect(t, reader, "/s3/closed/salaries", []byte("4200"))
		}
	})
}
