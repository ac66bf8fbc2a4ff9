package s3

import (
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// Policies judge what a request does, however it is worded.

const importedSecret = "a-secret-of-the-test"

// withPolicy makes a key without grants, or replaces its policy.
func (b *bed) withPolicy(name string, policy ...string) *caller {
	t := b.caller.t
	key := admin.KeyImport{ID: name, Create: true, Policy: new(string(statements(policy...))), Credentials: []admin.SecretCredential{{ID: name, Secret: importedSecret}}}
	_, err := admin.New(b.Operator).ImportKey(t.Context(), key)
	check(t, err)
	return newCaller(t, b.URL, name, importedSecret)
}

// rule returns a statement about all resources.
func rule(effect, action string, conditions ...string) string {
	return `"Effect":"` + effect + `","Action":"s3:` + action + `","Resource":"*","Condition":{` + strings.Join(conditions, ",") + `}`
}

func TestAWriteOncePolicyAllowsNoOverwrite(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		b.want("200", "PUT", "/box/source", []byte("second"))
		const creates = `"Bool":{"s3:ObjectCreationOperation":"true"}`
		for _, c := range []*caller{
			b.withPolicy("allowed", rule("Allow", "GetObject"), rule("Allow", "PutObject", `"Null":{"s3:if-none-match":"false"}`),
				rule("Allow", "PutObject", `"Bool":{"s3:ObjectCreationOperation":"false"}`)),
			b.withPolicy("denied", rule("Allow", "*"), rule("Deny", "PutObject", `"Null":{"s3:if-none-match":"true"}`, creates)),
		} {
			target := "/box/" + c.Name
			c.want("200", "PUT", target, []byte("first"), "If-None-Match", "*")
			c.want("412 PreconditionFailed", "PUT", target, []byte("second"), "If-None-Match", "*")
			for _, list := range []string{`"0"`, `0, 1`, `W/"0"`, ","} {
				c.want("403 AccessDenied", "PUT", target, []byte("second"), "If-None-Match", list)
				c.want("403 AccessDenied", "PUT", target, random(100<<10), "If-None-Match", list)
				c.want("403 AccessDenied", "PUT", target, nil, "If-None-Match", list, "X-Amz-Copy-Source", "/box/source")
				upload := c.begin(target, "If-None-Match", "*")
				c.want("403 AccessDenied", "POST", upload, gateways.Completion(c.part(upload, 1, []byte("second"))), "If-None-Match", list)
			}
			b.holds(target, []byte("first"))
			c.want("200", "PUT", target+"-new", nil, "If-None-Match", `"0"`)
		}
	})
}

func TestAPutOfNoTagsIsAPut(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		for _, test := range []struct {
			policy      []string
			put, delete string
		}{
			{[]string{rule("Allow", "*"), rule("Deny", "PutObjectTagging")}, "403 AccessDenied", "204"},
			{[]string{rule("Allow", "*"), rule("Deny", "DeleteObjectTagging")}, "403 AccessDenied", "403 AccessDenied"},
			{[]string{rule("Allow", "PutObjectTagging")}, "200", "403 AccessDenied"},
			{[]string{rule("Allow", "DeleteObjectTagging")}, "403 AccessDenied", "204"},
			{[]string{rule("Allow", "*Tagging", `"StringEquals":{"s3:RequestObjectTag/class":"plain"}`)}, "403 AccessDenied", "403 AccessDenied"},
		} {
			b.want("200", "PUT", "/box/k", nil, "X-Amz-Tagging", "class=secret")
			c := b.withPolicy("app", test.policy...)
			c.want(test.put, "PUT", "/box/k?tagging", []byte("<Tagging><TagSet></TagSet></Tagging>"), "X-Amz-Tagging", "class=plain")
			c.want(test.delete, "DELETE", "/box/k?tagging", nil, "X-Amz-Tagging", "class=plain")
		}
	})
}

func TestACopyIsJudgedByTheTagsThatItGets(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const source, tags, directive = "X-Amz-Copy-Source", "X-Amz-Tagging", "X-Amz-Tagging-Directive"
		b := newBed(t, inproc.Config{})
		for _, class := range []string{"plain", "secret"} {
			b.want("200", "PUT", "/box/"+class, []byte("x"), tags, "class="+class)
		}
		b.want("200", "PUT", "/box/untagged", nil)
		only := b.withPolicy("only", rule("Allow", "GetObject"), rule("Allow", "PutObjectTagging"), rule("Allow", "PutObject", `"StringEquals":{"s3:RequestObjectTag/class":"plain"}`))
		never := b.withPolicy("never", rule("Allow", "*"), rule("Deny", "PutObject", `"StringEquals":{"s3:RequestObjectTag/class":"secret"}`))
		for _, c := range []*caller{only, never} {
			c.want("403 AccessDenied", "PUT", "/box/copy", nil, source, "/box/secret")
			c.want("403 AccessDenied", "PUT", "/box/copy", nil, source, "/box/secret", tags, "class=plain")
			c.want("403 AccessDenied", "PUT", "/box/copy", nil, source, "/box/plain", tags, "class=secret", directive, "REPLACE")
			c.want("200", "PUT", "/box/copy", nil, source, "/box/secret", tags, "class=plain", directive, "REPLACE")
			c.want("200", "PUT", "/box/copy", nil, source, "/box/plain")
		}
		only.want("403 AccessDenied", "PUT", "/box/copy", nil, source, "/box/untagged", tags, "class=plain")
		never.want("200", "PUT", "/box/secret", nil, source, "/box/secret", "X-Amz-Metadata-Directive", "REPLACE")
		only.want("403 AccessDenied", "PUT", "/box/secret", nil, source, "/box/secret", "X-Amz-Metadata-Directive", "REPLACE", tags, "class=plain")
		only.want("200", "PUT", "/box/plain", nil, source, "/box/plain", "X-Amz-Metadata-Directive", "REPLACE", tags, "class=plain")
	})
}

func TestADenyOfEachReadOfAnObjectIsApplied(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		b.want("200", "PUT", "/locked", nil, "X-Amz-Bucket-Object-Lock-Enabled", "true")
		until := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
		version := b.want("200", "PUT", "/locked/k", []byte("x"), holdHeader, "ON", modeHeader, "GOVERNANCE", untilHeader, until).Header.Get(versionHeader)
		reads := map[string]string{"GetObjectAttributes": "attributes", "GetObjectLegalHold": "legal-hold", "GetObjectRetention": "retention", "GetObjectTagging": "tagging", "GetObjectAcl": "acl"}
		for denied := range reads {
			c := b.withPolicy("app", rule("Allow", "*"), rule("Deny", denied))
			for _, target := range []string{"/locked/k?", "/locked/k?versionId=" + version + "&"} {
				for action, subresource := range reads {
					a := c.Do(t.Context(), "GET", target+subresource, nil, "X-Amz-Object-Attributes", "ETag")
					if a.Status != map[bool]int{true: 403, false: 200}[action == denied] {
						t.Errorf("%s under a deny of %s: %s", target+subresource, denied, a)
					}
				}
				for _, method := range []string{"GET", "HEAD"} {
					h := c.want("200", method, target+"x=1", nil).Header
					if (h.Get(holdHeader) == "") != (denied == "GetObjectLegalHold") || (h.Get(untilHeader) == "") != (denied == "GetObjectRetention") {
						t.Errorf("%s under a deny of %s: %v", method, denied, h)
					}
				}
			}
		}
		b.withPolicy("reader", rule("Allow", "GetObject")).want("200", "GET", "/locked/k?attributes", nil, "X-Amz-Object-Attributes", "ETag")
	})
}
