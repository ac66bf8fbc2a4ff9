package client_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// An older NameNode lacks the route, or refuses the fields of a check by key.
func TestChecksByKeyFallBackToGrants(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		for _, refusal := range []dfs.Code{dfs.NotFound, dfs.Invalid} {
			f := newFakeCluster(t, 1)
			f.setBefore(func(w http.ResponseWriter, r *http.Request) bool {
				switch r.URL.Path {
				case protocol.Preflight.Path():
					protocol.WriteError(w, dfs.Errorf(refusal, "not understood"))
				case protocol.Whoami.Path():
					protocol.WriteJSON(w, http.StatusOK, protocol.WhoamiReply{Key: &protocol.Key{ID: "k", Grants: []string{"read:/b", "write:/b/in"}}})
				default:
					return true
				}
				return false
			})
			p := f.client().Preflight(t.Context())
			if err := errors.Join(p.GetObject("/b", "x", ""), p.ListVersions("/b", ""), p.PutObject("/b", "in/x", true), p.DeleteObject("/b", "in//x", client.DeleteObjectOptions{})); err != nil || !p.Approximate() {
				t.Errorf("after %s: %v; approximate: %v", refusal, err, p.Approximate())
			}
			for i, err := range []error{
				p.PutObject("/b", "x", false), p.DeleteObject("/b", "in/x", client.DeleteObjectOptions{BypassGovernance: true}), p.ChangeBucket("/b", client.BucketSetPolicy),
			} {
				if !errors.Is(err, client.ErrForbidden) {
					t.Errorf("after %s, check %d: %v", refusal, i, err)
				}
			}
		}
	})
}
