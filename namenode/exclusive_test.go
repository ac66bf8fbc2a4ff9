package namenode_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestExclusiveSessionsAreChecked(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		f := newFleet(single(t), "dn1")
		refused := func(code dfs.Code, says string, route protocol.Route, body any, headers ...string) {
			t.Helper()
			_, failure := f.n.call(http.MethodPost, route.Pattern, body, nil, headers...)
			if failure.Code != code || !strings.Contains(failure.Message, says) {
				t.Errorf("%s %v %v: %+v", route.Pattern, body, headers, failure)
			}
		}
		const lease, mkdir = `{"path":"/","seconds":30,"exclusive":true}`, `{"path":"/d"}`
		refused(dfs.Fenced, "mount again", protocol.Mkdir, mkdir, protocol.HeaderSession, "7;exclusive")
		refused(dfs.Invalid, "not a session", protocol.Mkdir, mkdir, protocol.HeaderSession, "7;exclusiv")
		refused(dfs.Invalid, "needs a path", protocol.TakeLease, `{"seconds":30,"exclusive":true}`)
		var held protocol.Token
		f.n.must(http.MethodPost, protocol.TakeLease.Pattern, lease, &held)
		f.n.must(http.MethodPost, protocol.Mkdir.Pattern, mkdir, nil, protocol.HeaderSession, dfs.Session{Token: held.Token, Exclusive: true}.String())
	})
}
