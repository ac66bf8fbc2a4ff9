package operator

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
)

// TestJoinWaitsForAWorkingMember: what keeps join from being done.
func TestJoinWaitsForAWorkingMember(t *testing.T) {
	for _, c := range []struct {
		member admin.Member
		says   string // "" when it is done
	}{
		{admin.Member{ID: "nn4", Role: admin.RoleVoter, Version: "0.2.0"}, ""},
		{admin.Member{ID: "nn4", Role: admin.RoleLeader, Version: "0.2.0"}, ""},
		{admin.Member{ID: "nn4", Role: admin.RoleVoter, Version: "0.2.0", Problem: "its clock is 2s ahead of that of nn1"}, ""},
		{admin.Member{ID: "nn4", Role: admin.RoleVoter, Problem: "nn1 cannot reach it"}, "cannot reach it"},
		{admin.Member{ID: "nn4", Role: admin.RoleNonvoter, Version: "0.2.0"}, "not a voter"},
		{admin.Member{ID: "nn5", Role: admin.RoleVoter}, "no longer in the Raft group"},
	} {
		got := lacks(admin.Group{Members: []admin.Member{c.member}}, "nn4")
		if (got == "") != (c.says == "") || !strings.Contains(got, c.says) {
			t.Errorf("%+v: %q", c.member, got)
		}
	}
}
