package subcommand

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
)

func TestStallTimeoutFromTheEnvironment(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	for text, want := range map[string]time.Duration{"90s": 90 * time.Second, "2m\r": 2 * time.Minute, "": 0, "0s": 0, "-1s": 0, "soon": 0} {
		t.Setenv(stallTimeoutVariable, text)
		var r Run
		r.AddFlags(new(cobra.Command).Flags())
		var got time.Duration
		c, err := r.Client(func(config *client.Config) { got = config.StallTimeout })
		if err == nil {
			c.Close()
		}
		refused := err != nil && strings.Contains(err.Error(), stallTimeoutVariable)
		if got != want || refused != (want == 0) {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
}
