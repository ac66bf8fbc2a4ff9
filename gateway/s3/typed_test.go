package s3

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// The NameNode refuses them too, so the dashboard, the command line and the library are covered.
func TestMistypedRulesAreRefusedByEveryWayIn(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		ctx, operator := t.Context(), admin.New(b.Operator)
		const statement = `"Effect":"Deny","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::box"`
		ofBucket, ofKey := `{"Statement":{"Principal":"*",`+statement+`}}`, `{"Statement":{`+statement+`}}`
		b.refuses("400 MalformedPolicy", "in statement 1", "PUT", "/box?policy", []byte(ofBucket))
		setRules := func(text string) error {
			set, err := client.NewAttributes(map[string]string{dfs.AttrLifecycle: text})
			check(t, err)
			return b.Operator.SetAttributes(ctx, "/s3/box", client.AttributeChange{Set: set})
		}
		_, errKey := operator.ImportKey(ctx, admin.KeyImport{ID: "alice", Buckets: "/s3", Policy: &ofKey})
		for _, c := range []struct {
			err   error
			cause string
		}{
			{operator.SetBucketAccess(ctx, "/s3/box", "policy", ofBucket), "s3:DeleteObject is about objects"},
			{errKey, "s3:DeleteObject is about objects"},
			{operator.SetBucketAccess(ctx, "/s3/box", "notifications", `[{"prefix":"a/","prefix":""}]`), "prefix"},
			{setRules(`{"inode":1,"rules":[{"prefx":"logs/","days":1}]}`), "prefx"},
			{setRules(`{"inode":1,"rules":[{"prefix":"logs/","prefix":"","days":1}]}`), "prefix"},
		} {
			if dfs.CodeOf(c.err) != dfs.Invalid || !strings.Contains(c.err.Error(), c.cause) {
				t.Errorf("%v; want %q", c.err, c.cause)
			}
		}
	})
}
