package opstest

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestObjectsCanBePublicWhereACLsCount(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := noSites(t).serve(t)
		app, stranger := s.as("app", s.bed.Key("app", "own:/s3")), s.as("", "")
		s.put(app, "/box", "", "X-Amz-Object-Ownership", "ObjectWriter")
		s.put(app, "/box/a", "a", "X-Amz-Acl", "public-read")
		for _, step := range []struct {
			setting, value string
			public         bool
		}{
			{"public-access-block", "0100", false},
			{"public-access-block", "1011", true},
			{"ownership", "BucketOwnerEnforced", false},
		} {
			s.must(admin.New(s.near).SetBucketAccess(t.Context(), "/s3/box", step.setting, step.value))
			reads := stranger.Do(t.Context(), http.MethodGet, "/box/a", nil).Status == http.StatusOK
			shown := s.dfs(0, "", "bucket", "show", "box")
			if reads != step.public || strings.Contains(shown, "objects can be public") != step.public {
				t.Errorf("%+v: a stranger reads: %t\n%s", step, reads, shown)
			}
			if step.public {
				s.dfs(0, "can be public by their ACLs", "bucket", "policy", "box", "--clear")
			}
		}
	})
}
