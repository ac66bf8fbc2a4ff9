package s3

import (
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// Where a tag publishes an object, a key must not bring it by any way of making one.
func TestTagsNeedTheirOwnAction(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{NameNodes: 1, DataNodes: 2})
		b.want("200", "PUT", "/box", nil)
		keys := map[string]*caller{"putter": b.user("putter", "write:/s3/box/own"), "tagger": b.user("tagger", "write:/s3/box/own"), "granted": b.user("granted", "write:/s3/box")}
		b.want("204", "PUT", "/box?policy", statements(
			`"Effect":"Allow","Principal":{"AWS":["putter","tagger"]},"Action":["s3:PutObject","s3:GetObject","s3:DeleteObject"],"Resource":"arn:aws:s3:::box/*"`,
			`"Effect":"Allow","Principal":{"AWS":"tagger"},"Action":"s3:PutObjectTagging","Resource":"arn:aws:s3:::box/*","Condition":{"Null":{"s3:ObjectCreationOperation":"false"}}`))
		tagged := []string{"X-Amz-Tagging", "approved=yes"}
		for name, c := range keys {
			result, code := "200", dfs.Code("")
			if name == "putter" {
				result, code = "403 AccessDenied", dfs.Forbidden
			}
			own, target := "/box/own/"+name, "/box/"+name
			c.want("200", "PUT", own+"/tagged/a", []byte("a"), tagged...)
			c.want("200", "PUT", own+"/plain/a", []byte("a"))
			c.want("200", "PUT", own+"/file", []byte("a"), tagged...)
			c.want("200", "PUT", target+"/put", []byte("a"))
			c.want(result, "PUT", target+"/put", []byte("a"), tagged...)
			c.want(result, "POST", target+"/parts?uploads", nil, tagged...)
			c.want(result, "PUT", target+"/copy", nil, "X-Amz-Copy-Source", own+"/file")
			if code == "" {
				c.multipart(target+"/large", []byte("a"), tagged...)
			}

			direct := inproc.ClientWith(t, b.Cluster, c.Key)
			for what, err := range map[string]error{
				"a copy of a tree": direct.CopyAll(t.Context(), "/s3"+own+"/tagged", "/s3"+target+"/copied", client.Placing{}),
				"a move of a tree": direct.Rename(t.Context(), "/s3"+own+"/tagged", "/s3"+target+"/tagged"),
				"a move of a file": direct.Rename(t.Context(), "/s3"+own+"/file", "/s3"+target+"/file"),
			} {
				if dfs.CodeOf(err) != code {
					t.Errorf("%s by %s: %v; want %q", what, name, err, code)
				}
			}
			if err := direct.Rename(t.Context(), "/s3"+own+"/plain", "/s3"+target+"/plain"); err != nil {
				t.Errorf("%s moves a tree without tags: %v", name, err)
			}
		}
		keys["tagger"].want("403 AccessDenied", "PUT", "/box/tagger/put?tagging", []byte("<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>"))
	})
}
