package opstest

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestKeyShowPrintsAShortSecret(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		key := s.farKey("boss", "admin").Key
		show := func(flags ...string) string {
			return s.dfs(0, "", append([]string{"--cluster", "far", "admin", "key", "show", "boss"}, flags...)...)
		}
		if got := show("--s3"); got != "AWS_ACCESS_KEY_ID=boss\nAWS_SECRET_ACCESS_KEY="+key+"\n" {
			t.Errorf("without --short: %s", got)
		}
		_, short, _ := strings.Cut(strings.TrimSpace(show("--s3", "--short")), "AWS_SECRET_ACCESS_KEY=")
		if len(short) != 40 {
			t.Fatalf("the short secret is %q", short)
		}
		s.must(gateways.Caller(t, s.farS3, "boss", short).Do(t.Context(), "PUT", "/box", nil).OK())
		for flags, want := range map[string]string{"--s3 --short": short, "--env --short": short, "--env": key} {
			var printed map[string]any
			s.must(json.Unmarshal([]byte(show(append(strings.Fields(flags), "--json")...)), &printed))
			if printed["secret_access_key"] != want {
				t.Errorf("%s prints %v", flags, printed)
			}
		}
		env := show("--env", "--short", "--endpoint", s.farS3)
		if !strings.Contains(env, "DFS_KEY="+key+"\n") || !strings.Contains(env, "AWS_SECRET_ACCESS_KEY="+short+"\n") {
			t.Errorf("--env --short prints %s", env)
		}
		s.dfs(2, "without --s3 or --env", "--cluster", "far", "admin", "key", "show", "boss", "--short")
	})
}
