package dashboard_test

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestOnlyAnAdministratorActsOnTheCluster(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{NameNodes: 1, DataNodes: 3})
		watcher, boss := s.key("watcher", "metrics"), s.key("boss", "admin")
		for _, line := range []string{
			"POST server/maintenance?name=dn1&seconds=60", "POST server/maintenance/end?name=dn1", "POST server/keep?name=dn1",
			"POST disks/add?name=dn1&dir=/absent", "POST disks/remove?name=dn1&dir=/absent",
			"POST settings?key=trash-expiry&value=1h", "POST settings/unset?key=trash-expiry", "GET tokens", "POST tokens/revoke?id=0123456789abcdef",
		} {
			s.expect(403, "admin", line, nil, watcher)
		}
		for _, test := range []struct {
			line   string
			status int
			text   string
		}{
			{"POST server/maintenance?name=dn1&seconds=60", 200, ""},
			{"POST server/maintenance?name=dn1", 400, "to 7"},
			{"POST server/maintenance?name=dn1&seconds=18446744134", 400, "to 7"}, // a minute, as a Duration that overflows
			{"POST server/maintenance?name=dn9&seconds=60", 404, "dn9"},
			{"POST disks/add?name=../leader&dir=/absent", 400, "../leader"},
			{"POST server/remove?name=dn1&lose=-1", 400, "whole number"},
			{"POST server/remove?name=dn1", 200, "not run by 'dfs server'"},
			{"POST settings?key=trash-expiry&value=30d", 200, `"cluster":"30d"`},
			{"GET settings/effect?key=trash-expiry&value=1m", 200, `for 1 minute","loss":"what has been in the trash for longer than 1 minute is deleted for good"`},
			{"GET settings/effect?key=trash-expiry", 200, "longer than 1 day"},
			{"GET settings/effect?key=trash-expiry&value=90d", 200, `"loss":""`},
			{"GET settings/effect?key=trash-expiry&value=soon", 400, "trash-expiry"},
			{"POST settings?key=trash-expiry", 400, "trash-expiry"},
			{"POST settings?key=nonsense&value=1", 400, "nonsense"},
		} {
			s.expect(test.status, test.text, test.line, nil, boss)
		}
	})
}

// A token yields the secret, so an administrator's key alone must not make one.
func TestATokenNeedsTheSecret(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{NameNodes: 1, DataNodes: 1})
		watcher, boss := s.key("watcher", "metrics"), s.key("boss", "admin")
		const line = "PUT tokens?seconds=60"
		secret := s.cluster.Credential()
		for _, wrong := range []string{"", strings.TrimPrefix(boss, "Authorization: Bearer "), credential.NewSecret().Text()} {
			s.expect(403, "not the secret", line, strings.NewReader(wrong), boss)
		}
		s.expect(403, "admin", line, strings.NewReader(secret), watcher)
		s.expect(400, "30 days", "PUT tokens?seconds=0", strings.NewReader(secret), boss)
		s.expect(200, `"token":"dfs-`, line, strings.NewReader("\ufeff"+secret+" \r\n"), boss)
		if list := string(s.expect(200, "", "GET tokens", nil, boss)); strings.Count(list, `"id"`) != 1 || strings.Contains(list, `"token"`) {
			t.Errorf("the tokens are %s", list)
		}
	})
}
