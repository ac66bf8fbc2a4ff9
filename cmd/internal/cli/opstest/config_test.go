package opstest

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/testbed/virtual"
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
	})
}
