package cli_test

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
)

func TestMountRefusesBadFlags(t *testing.T) {
	for args, says := range map[string]string{
		"mount --root /a//b dir":                                  "empty",
		"mount --attr-timeout -1s dir":                            "--attr-timeout",
		"mount --spool-size much dir":                             "is not a size",
		"mount --remount --replace dir":                           "cannot be used together",
		"mount --placeholder --remount dir":                       "cannot be used together",
		"mount -f --log-file log dir":                             "--log-file",
		"dfs:/ dir -o ro=0":                                       "--ro",
		"dfs:/ dir -o key_file=":                                  "--key-file is empty",
		"dfs:/a dir -o root=/b":                                   "--root is given twice",
		"mount --key-file k --secret-file s dir":                  "cannot be used together",
		"mount --spool-dir a --spool-dir b -f --log-file log dir": "only the last value",
		"dfs:/ dir -o rw,nonsense":                                "nonsense",
	} {
		if got := run(t, cli.Main, "", strings.Fields(args)...); got.code != 2 || !strings.Contains(got.errors, says) {
			t.Errorf("dfs %s: %+v", args, got)
		}
	}
}
