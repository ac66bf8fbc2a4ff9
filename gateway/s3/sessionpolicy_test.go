package s3

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// narrow returns a caller whose session policy allows actions on everything.
func (c *caller) narrow(actions ...string) *caller {
	c.t.Helper()
	var all []string
	for _, action := range actions {
		all = append(all, fmt.Sprintf(`"Effect":"Allow","Action":"s3:%s","Resource":"arn:aws:s3:::*"`, action))
	}
	return c.assume("AssumeRole", "Policy", string(statements(all...)))
}

func TestSessionPolicyMustAllowImpliedActions(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		const denied = "403 AccessDenied"
		root := b.user("root", "admin")
		root.want("200", "PUT", "/logs", nil, "X-Amz-Object-Ownership", "ObjectWriter", "X-Amz-Bucket-Object-Lock-Enabled", "true")
		version := root.want("200", "PUT", "/logs/source", []byte("x")).Header.Get("X-Amz-Version-Id")
		plain := root.narrow("PutObject", "GetObject")
		plain.want("200", "PUT", "/logs/k", nil, "X-Amz-Acl", "private")
		plain.multipart("/logs/k", []byte("x"))

		for _, test := range []struct {
			action        string
			headers, form []string
		}{
			{"PutObjectAcl", []string{"X-Amz-Acl", "public-read"}, []string{"acl", "public-read"}},
			{"PutObjectAcl", []string{"X-Amz-Grant-Read", "id=alice"}, nil},
			{"PutObjectTagging", []string{"X-Amz-Tagging", "a=b"}, []string{"tagging", someTags}},
			{"PutObjectLegalHold", []string{holdHeader, "ON"}, []string{"x-amz-object-lock-legal-hold", "ON"}},
			{"PutObjectRetention", []string{modeHeader, "GOVERNANCE", untilHeader, "2099-01-01T00:00:00Z"}, nil},
		} {
			for c, want := range map[*caller]string{plain: denied, root.narrow("PutObject", "GetObject", test.action): "200"} {
				c.want(want, "PUT", "/logs/k", nil, append(test.headers, "Content-MD5", sum("md5", nil))...)
				c.want(want, "PUT", "/logs/copy", nil, append(test.headers, "X-Amz-Copy-Source", "logs/source", "X-Amz-Tagging-Directive", "REPLACE")...)
				c.want(want, "POST", "/logs/k?uploads", nil, test.headers...)
				if test.form == nil {
					continue
				}
				if a := c.postForm("logs", "posted", nil, append(test.form, "success_action_status", "200")...); a.Result() != want {
					t.Errorf("a form with %q: %s; want %s", test.form, a, want)
				}
			}
		}

		maker := root.narrow("CreateBucket", "PutBucketOwnershipControls")
		maker.want(denied, "PUT", "/new", nil, "X-Amz-Object-Ownership", "ObjectWriter", "X-Amz-Acl", "public-read")
		maker.want(denied, "PUT", "/new", nil, "X-Amz-Bucket-Object-Lock-Enabled", "true")
		maker.want(denied, "PUT", "/new", []byte("<CreateBucketConfiguration><Tags><Tag><Key>a</Key><Value>b</Value></Tag></Tags></CreateBucketConfiguration>"))
		root.want("404 NoSuchBucket", "GET", "/new", nil)
		root.narrow("CreateBucket", "PutBucketVersioning", "PutBucketObjectLockConfiguration").want("200", "PUT", "/new", nil, "X-Amz-Bucket-Object-Lock-Enabled", "true")

		// Where the key has its grant makes no difference.
		root.want("204", "PUT", "/logs?policy", statements(`"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::logs/pub/*"`))
		list := []byte("<Delete><Object><Key>k</Key></Object><Object><Key>source</Key><VersionId>" + version + "</VersionId></Object></Delete>")
		for _, key := range []*caller{root, b.user("above", "write:/s3"), b.user("exact", "write:/s3/logs")} {
			c := key.narrow("GetObject", "DeleteObject")
			for _, target := range []string{"/", "/logs?location", "/logs?versioning", "/logs?tagging"} {
				c.want(denied, "GET", target, nil)
			}
			if a := c.Do(t.Context(), "HEAD", "/logs", nil); a.Status != 403 {
				t.Errorf("HeadBucket of %s: %s", key.Name, a)
			}
			if a := c.want(denied, "GET", "/logs/source?versionId="+version, nil); !bytes.Contains(a.Body, []byte("session policy of this credential does not allow s3:GetObjectVersion")) {
				t.Error(a)
			}
			if a := c.want("200", "POST", "/logs?delete", list, "Content-MD5", sum("md5", list)); a.Field("DeleteMarker") != "true" || a.Field("Code") != "AccessDenied" {
				t.Error(a)
			}
			if a := key.narrow("ListAllMyBuckets").want("200", "GET", "/", nil); !bytes.Contains(a.Body, []byte("<Name>logs</Name>")) {
				t.Error(a)
			}
		}
	})
}
