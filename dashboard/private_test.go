package dashboard_test

import (
	"io"
	"net/url"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/dashboard"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// It goes by the table of routes, so it tries a new one too.
func TestNoPageGivesWhatIsPrivate(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{})
		p := s.cluster.Plant()
		ask := func(key, route, name string) string {
			query := url.Values{"path": {name}, "text": {"diag"}, "length": {"100"}, "to": {"/s3/plain/mine"}, "source": {name}}
			if parts := strings.SplitN(name, "/", 4); len(parts) == 4 && (strings.Contains(route, "object") || strings.Contains(route, "versions")) {
				query = url.Values{"path": {"/s3/" + parts[2]}, "key": {parts[3]}, "prefix": {parts[3] + "/"}}
			}
			content, err := io.ReadAll(s.send(route+"?"+query.Encode(), nil, "Authorization: Bearer "+key).Body)
			must(t, err)
			return string(content)
		}
		for route, name := range map[string]string{"GET list": "/s3/plain/study/ward", "GET search": "/s3", "GET content": "/s3/plain/study/diary", "GET objects": "/s3/plain/study/ward"} {
			if response := ask(p.Nurse, route, name); !p.Leaks(response) {
				t.Errorf("a leak through %s would be overlooked: %s", route, response)
			}
		}
		for _, route := range dashboard.RouteNames() {
			names := p.Hidden()
			switch {
			case route == "GET live", route == "POST logout":
				continue
			case strings.HasPrefix(route, "GET"):
				names = p.Paths
			}
			for _, name := range names {
				p.Check(route+" "+name, ask(p.Bob, route, name))
			}
		}
		s.expect(200, `{"private":[`, "POST download/folder?path=/s3/plain/study", nil, "Authorization: Bearer "+p.Bob)
		rest := decode[link](s, "POST download/folder?path=/s3/plain/study&partial=true", nil, "Authorization: Bearer "+p.Bob)
		p.Check("the rest of a folder", string(s.expect(200, "study.zip", "GET "+rest.URL, nil)))
	})
}
