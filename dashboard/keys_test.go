package dashboard_test

import (
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestTheLastAdminKeyCannotLockItselfOut(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{NameNodes: 1, DataNodes: 1})
		boss, deputy := s.key("boss", "admin", "metrics"), s.key("deputy", "admin")
		s.expect(200, "", "POST keys/disable?id=deputy", nil, deputy)
		for _, line := range []string{"POST keys/disable?id=boss", "POST keys/remove?id=boss", "POST keys/revoke?id=boss&grant=admin"} {
			s.expect(412, "last working key", line, nil, boss)
		}
		s.expect(200, `"last_admin":true`, "GET keys?text=boss", nil, boss)
		s.expect(200, "", "POST keys/revoke?id=boss&grant=metrics", nil, boss)
		s.expect(200, "", "POST keys/enable?id=deputy", nil, boss)
		s.expect(200, "", "POST keys/remove?id=boss", nil, boss)
		_, err := admin.New(s.operator).RemoveKey(t.Context(), "deputy", false) // the secret can make another
		must(t, err)
	})
}

func TestARenewalEndsImportedPairs(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{NameNodes: 1, DataNodes: 1})
		ctx, operator := t.Context(), admin.New(s.operator)
		owner, stranger := s.key("owner", "own:/s3"), s.key("stranger", "own:/other")
		s.expect(200, "", "POST keys?id=app&grant=read:/s3", nil, owner)
		for key, id := range map[string]string{"app": "AKIAAPP", "owner": "AKIAOWNER"} {
			_, err := operator.ImportKey(ctx, admin.KeyImport{ID: key, Credentials: []admin.SecretCredential{{ID: id, Secret: "a secret of the old store"}}})
			must(t, err)
		}
		s.expect(404, "", "POST keys/renew?id=owner", nil, stranger)
		s.expect(200, "have ended too, 1 in all: AKIAAPP", "POST keys/renew?id=app", nil, owner)
		if left, err := operator.Credentials(ctx); err != nil || len(left) != 1 || left[0].ID != "AKIAOWNER" {
			t.Errorf("the credentials are %+v, %v", left, err)
		}
	})
}
