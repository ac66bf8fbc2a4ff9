package subcommand

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// A fingerprint stands for the login here: only the client looks at what kind of credential it is.
func TestANewLoginIsLookedForWhereTheFirstCameFrom(t *testing.T) {
	first, second, other := strings.Repeat("1", 64), strings.Repeat("2", 64), strings.Repeat("3", 64)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	keyFile := filepath.Join(t.TempDir(), "key")
	save := func(current, key string) {
		clusters := map[string]Login{"lab": {NameNodes: []string{"https://lab:8000"}, Key: key}, "far": {Key: other}}
		if err := (Logins{Current: current, Clusters: clusters}).Write(); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(keyFile, []byte(key), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	latest := func() func() string {
		save("lab", first)
		var r Run
		r.AddFlags(new(cobra.Command).Flags())
		config, err := r.destination()
		if err != nil {
			t.Fatal(err)
		}
		save("far", second)
		return config.LatestLogin
	}
	if got := latest()(); got != second {
		t.Errorf("from the saved logins: %q", got)
	}
	t.Setenv(KeyFileVariable, keyFile)
	if got := latest()(); got != second {
		t.Errorf("from a file: %q", got)
	}
	t.Setenv(keyVariable, other)
	if latest() != nil {
		t.Error("a key in the environment follows a login")
	}
}
