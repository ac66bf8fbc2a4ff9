package s3

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestAnACLNeedsItsOwnAction(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{NameNodes: 1, DataNodes: 2})
		b.want("200", "PUT", "/team", nil, "X-Amz-Object-Ownership", "ObjectWriter")
		keys := map[string]*caller{"granted": b.user("granted", "write:/s3/team")}
		for _, name := range []string{"putter", "sharer", "listed"} {
			keys[name] = b.user(name, "write:/s3/team/own")
		}
		b.want("200", "PUT", "/team?acl", nil, "X-Amz-Grant-Write", `id="listed"`)
		b.want("204", "PUT", "/team?policy", statements(
			`"Effect":"Allow","Principal":{"AWS":["putter","sharer"]},"Action":["s3:PutObject","s3:GetObject","s3:DeleteObject"],"Resource":"arn:aws:s3:::team/*"`,
			`"Effect":"Allow","Principal":{"AWS":"sharer"},"Action":"s3:PutObjectAcl","Resource":"arn:aws:s3:::team/*","Condition":{"StringEquals":{"s3:x-amz-acl":"public-read"}}`))
		public, stranger, content := []string{"X-Amz-Acl", "public-read"}, newCaller(t, b.URL, "", ""), []byte("a")
		for name, c := range keys {
			result, formResult := "200", "204"
			if name == "putter" {
				result, formResult = "403 AccessDenied", "403 AccessDenied"
			}
			own, target := "/team/own/"+name, "/team/"+name
			c.want("200", "PUT", own+"/file", content)
			for _, harmless := range []string{"private", "bucket-owner-full-control"} {
				c.want("200", "PUT", target+"/put", content, "X-Amz-Acl", harmless)
			}
			c.want(result, "PUT", target+"/put?acl", nil, public...) // as the owner of the object
			c.want(result, "PUT", target+"/put", content, public...)
			c.want(result, "PUT", target+"/large", random(100<<10), public...)
			c.want(result, "PUT", target+"/copy", nil, append(public, "X-Amz-Copy-Source", own+"/file")...)
			c.want(result, "POST", target+"/parts?uploads", nil, public...)
			if a := c.postForm("team", name+"/form", content, "acl", "public-read"); a.Result() != formResult {
				t.Errorf("a form of %s: %s; want %s", name, a, formResult)
			}
			if result == "200" {
				c.multipart(target+"/parts", content, public...)
			}
			for _, key := range []string{"/put", "/large", "/copy", "/parts", "/form"} {
				stranger.want(result, "GET", target+key, nil)
			}
		}
		for _, name := range []string{"putter", "sharer"} {
			keys[name].want("403 AccessDenied", "PUT", "/team/shared", content, "X-Amz-Grant-Read", `id="listed"`)
			keys[name].want("403 AccessDenied", "POST", "/team/shared?uploads", nil, "X-Amz-Acl", "authenticated-read")
		}

		for name, code := range map[string]dfs.Code{"putter": dfs.Forbidden, "granted": ""} {
			own, target := "/team/own/"+name, "/s3/team/"+name
			keys[name].want("200", "PUT", own+"/public/a", content, public...)
			keys[name].want("200", "PUT", own+"/b", content, public...)
			keys[name].want("200", "PUT", own+"/plain/a", content)
			direct := inproc.ClientWith(t, b.Cluster, keys[name].Key)
			attributes, err := client.NewAttributes(map[string]string{dfs.AttrACL: ":public-read"})
			check(t, err)
			for what, err := range map[string]error{
				"a move of a tree":     direct.Rename(t.Context(), "/s3"+own+"/public", target+"/public"),
				"a move of a file":     direct.Rename(t.Context(), "/s3"+own+"/b", target+"/b"),
				"a change by its path": direct.SetAttributes(t.Context(), target+"/put", client.AttributeChange{Set: attributes}),
			} {
				if dfs.CodeOf(err) != code {
					t.Errorf("%s by %s: %v; want %q", what, name, err, code)
				}
			}
			check(t, direct.Rename(t.Context(), "/s3"+own+"/plain", target+"/plain"))
		}
	})
}

func TestALockNeedsItsOwnAction(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{NameNodes: 1, DataNodes: 2})
		b.want("200", "PUT", "/vault", nil, "X-Amz-Bucket-Object-Lock-Enabled", "true")
		putter, content := b.withPolicy("putter", rule("Allow", "PutObject"), rule("Allow", "GetObject")), []byte("a")
		putter.want("200", "PUT", "/vault/plain", content)
		for _, lock := range [][]string{
			{modeHeader, "COMPLIANCE", untilHeader, time.Now().UTC().AddDate(0, 0, 1).Format(time.RFC3339)},
			{"X-Amz-Object-Lock-Legal-Hold", "ON"},
		} {
			putter.want("403 AccessDenied", "PUT", "/vault/k", content, lock...)
			putter.want("403 AccessDenied", "PUT", "/vault/k", nil, append(lock, "X-Amz-Copy-Source", "/vault/plain")...)
			upload := putter.begin("/vault/k", lock...)
			putter.want("403 AccessDenied", "POST", upload, gateways.Completion(putter.part(upload, 1, content)))
			putter.postForm("vault", "k", content, lock...)
			b.want("404 NoSuchKey", "GET", "/vault/k", nil)
		}
	})
}
