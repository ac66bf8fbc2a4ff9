package simulation

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// Main is the TestMain of a package with beds. Its commands see no login and no setting of the
// user, and remember no addresses, like a service without a home directory.
func Main(m *testing.M) {
	err := os.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if err == nil && (name == "HOME" || name == "AWS_CA_BUNDLE" || name == "CACHE_DIRECTORY" || strings.HasPrefix(name, "DFS_") || strings.HasPrefix(name, "XDG_")) {
			err = os.Unsetenv(name)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	virtual.Main(m)
}
