package security

import (
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestWhichGroupsAreMarkedAsShared(t *testing.T) {
	groups := []string{"production"}
	for name, test := range map[string]struct {
		workload bool
		groups   []string
		token    *access.IssuedFor
		shared   bool
	}{
		"a job of level 8":                {true, groups, nil, true},
		"a job of level 8 without groups": {true, nil, nil, false},
		"a job of level 9":                {true, groups, &access.IssuedFor{Workload: true, Groups: groups}, false},
		"a person":                        {false, groups, nil, false},
	} {
		user := &dfs.FederatedUser{Groups: test.groups, Workload: test.workload}
		if got := shownRights(&access.Temporary{Token: test.token}, &access.Key{User: user}); got.SharedGroups != test.shared {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
