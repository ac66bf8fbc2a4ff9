package members

import (
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
)

func TestUpdateForgetsOnlyWhenAllMembersHaveURLs(t *testing.T) {
	for _, test := range []struct {
		name                string
		known, listed, want []string
	}{
		{"a member was replaced", []string{"a", "b", "c"}, []string{"a", "b", "d"}, []string{"a", "b", "d"}},
		{"the group has shrunk", []string{"a", "b", "c"}, []string{"b"}, []string{"b"}},
		{"the leader replays its log", []string{"a", "b", "c"}, []string{"", "", "c"}, []string{"c", "a", "b"}},
		{"that leader is new", []string{"a", "b", "c"}, []string{"", "", "d"}, []string{"d", "a", "b", "c"}},
		{"nothing was known", nil, []string{"", "b", ""}, []string{"b"}},
	} {
		var group admin.Group
		for _, url := range test.listed {
			group.Members = append(group.Members, admin.Member{URL: url})
		}
		if got := Update(test.known, group); !slices.Equal(got, test.want) {
			t.Errorf("%s: %v; want %v", test.name, got, test.want)
		}
	}
}
