package health_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/health"
)

func TestServerListJoinsTheRoles(t *testing.T) {
	reports := func(nameNode string) health.Vitals { return health.Vitals{Server: &health.Server{NameNode: nameNode}} }
	status := health.Status{
		DataNodes: []health.DataNode{
			{ID: "adopted", URL: "http://one:9000", Vitals: reports("nn1")},
			{ID: "beside", URL: "http://one:9002", Vitals: reports("")},
			{ID: "old", URL: "http://one:9004"},
			{ID: "silent", URL: "http://[fd00::2]:9000"},
			{ID: "twin1", URL: "http://three:9000"},
			{ID: "twin2", URL: "http://three:9002"},
		},
		NameNodes: []health.NameNode{
			{ID: "nn1", URL: "https://one:8000", Role: "leader"},
			{ID: "nn2", URL: "https://[fd00::2]:8000", Role: "nonvoter"},
			{ID: "nn3", URL: "https://three:8000", Role: "voter"},
			{ID: "old", URL: "https://one:8004", Role: "voter"},
		},
	}
	var got []string
	for _, s := range status.ServerList() {
		nameNode := "-"
		if s.NameNode != nil {
			nameNode = s.NameNode.ID
		}
		got = append(got, fmt.Sprintf("%s %s %s %t", s.Name, s.Host, nameNode, s.Votes()))
	}
	want := []string{
		"adopted one nn1 true", "beside one - false", "nn3 three nn3 true", "old one old true",
		"silent fd00::2 nn2 false", "twin1 three - false", "twin2 three - false",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
