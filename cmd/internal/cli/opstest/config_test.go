package opstest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestAdminConfig(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSite(t)
		s.dfs(0, "how long items in the trash", "admin", "config", "ls")
		s.dfs(0, "trash-expiry is 30d", "admin", "config", "set", "trash-expiry", "720h")
		s.dfs(0, `"source":"cluster"`, "admin", "config", "get", "trash-expiry", "--json")
		s.dfs(2, "needs a unit", "admin", "config", "set", "trash-expiry", "7")
		s.dfs(2, "is empty", "admin", "config", "set", "trash-expiry", "")
		s.dfs(2, "setting of each machine", "admin", "config", "get", "rack")
		s.dfs(1, "longer than suspect-after", "admin", "config", "set", "down-after", "3s")
		s.dfs(0, "30d", "admin", "config", "get", "trash-expiry")
		s.dfs(0, "trash-expiry is 1d, the default", "admin", "config", "unset", "trash-expiry")

		s.dfs(0, "", "touch", "/file")
		s.dfs(0, "", "rm", "/file")
		if out := s.dfs(0, "longer than 1 minute is deleted for good (1 file, 0 B)", "admin", "config", "set", "trash-expiry", "1m"); out != "trash-expiry is 1m\n" {
			t.Errorf("a script reads %q", out)
		}
		s.dfs(0, "to take the change back: dfs admin config set trash-expiry 30d", "admin", "config", "set", "trash-expiry", "1m")
		s.dfs(0, "30d until ", "admin", "config", "ls")
		s.dfs(0, "trash-expiry is 30d until ", "admin", "config", "get", "trash-expiry")
		s.dfs(0, "", "bucket", "create", "photos")
		s.dfs(0, "from the buckets in /s3, whose files stay there (1 bucket)", "admin", "config", "set", "s3-root", "/other", "--json")
	})
}

func TestAFileWithACommaTooManyIsRefusedWithItsLine(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s, file := nearSite(t), filepath.Join(t.TempDir(), "wrong.json")
		if err := os.WriteFile(file, []byte("\n{\n\"Rules\": [],\n}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		s.dfs(0, "", "bucket", "create", "photos")
		for _, command := range [][]string{
			{"bucket", "policy", "photos", "--file"}, {"bucket", "lifecycle", "photos", "--file"}, {"bucket", "cors", "photos", "--file"},
			{"admin", "key", "policy", "alice"}, {"admin", "oidc", "set", "ci", "--issuer", "https://ci.example", "--audience", "dfs", "--jwks-file"},
		} {
			s.dfs(1, "line 3 has a comma too many", append(command, file)...)
		}
	})
}
