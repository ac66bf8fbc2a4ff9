package s3

import (
	"fmt"
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestWhatMakesABucketPublic(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{NameNodes: 1, DataNodes: 2})
		operator, stranger := admin.New(b.Operator), newCaller(t, b.URL, "", "")
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		for i, test := range []struct{ grant, setting, value, block string }{
			{grant: "/s3/b0x", block: "0001"},
			{grant: "/s3/b1x/dir", block: "0001"},
			{setting: "acl", value: ":public-read", block: "0100"},
			{setting: "policy", value: string(statements(`"Effect":"Allow","Principal":"*","Action":"s3:ListBucket","Resource":"arn:aws:s3:::b3x"`)), block: "0001"},
			{grant: "/", block: "1111"},
		} {
			bucket := fmt.Sprintf("/b%dx", i)
			want := func(public bool, result string) {
				t.Helper()
				if got := b.want("200", "GET", bucket+"?policyStatus", nil).Field("IsPublic"); got != fmt.Sprint(public) {
					t.Errorf("%+v: IsPublic is %q", test, got)
				}
				stranger.want(result, "GET", bucket+"?prefix=dir/", nil)
			}
			b.want("200", "PUT", bucket, nil)
			b.want("200", "PUT", bucket+"/dir/a", []byte("a"))
			want(false, "403 AccessDenied")
			if test.grant != "" {
				b.publish(test.grant)
			} else {
				check(operator.SetBucketAccess(t.Context(), "/s3"+bucket, test.setting, test.value))
			}
			want(true, "200")
			check(operator.SetBucketAccess(t.Context(), "/s3"+bucket, "public-access-block", test.block))
			want(false, "403 AccessDenied")
			stranger.want("403 AccessDenied", "GET", bucket+"/dir/a", nil)
		}
	})
}
