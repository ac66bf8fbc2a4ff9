package opstest

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestPrivateFilesComeBackWithTheirKeys(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSite(t)
		vault, secret := t.TempDir(), t.TempDir()+"/key"
		newKey := func(args ...string) string {
			return strings.TrimSpace(s.dfs(0, "", append([]string{"admin", "key", "new"}, args...)...))
		}
		keys := map[string]string{"ann": newKey("ann", "--grant", "write:/p"), "carol": newKey("carol", "--uid", "2003", "--grant", "write:/p")}
		runner := newKey("runner", "--grant", "backup:/", "--grant", "backup-keys")
		for name, key := range keys {
			inproc.Put(t, inproc.ClientWith(t, s.cluster, key), "/p/"+name+"/diary", []byte(name))
			t.Setenv("DFS_KEY", key)
			s.dfs(0, "", "attr", "set", "/p/"+name, "mode", "700")
		}
		t.Setenv("DFS_KEY", runner)
		s.dfs(0, "", "offsite", "keygen", secret)
		s.dfs(0, "restore point", "offsite", "run", "/", vault, "--encryption-key", secret, "--with-keys")

		s = nearSite(t)
		for range 2 {
			s.dfs(0, "", "offsite", "restore", vault, "dfs:/", "--encryption-key", secret)
		}
		for name := range keys {
			keys[name] = strings.TrimSpace(s.dfs(0, "", "admin", "key", "new", name, "--if-not-exists"))
		}
		for name, other := range map[string]string{"ann": "carol", "carol": "ann"} {
			t.Setenv("DFS_KEY", keys[name])
			s.dfs(0, name, "cat", "/p/"+name+"/diary")
			s.dfs(1, "is private", "cat", "/p/"+other+"/diary")
		}
	})
}
