package cli_test

import (
	"flag"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

var runReleasedScripts = flag.Bool("released-scripts", false, "run the command-line scripts of earlier releases; needs the git history")

// scriptedReleases has the commit of every release that has command-line scripts.
var scriptedReleases = map[string]string{"0.4.0": "960a9d9", "0.5.0": "d605056", "0.6.0": "649bd596", "0.7.0": "15e0d419", "0.8.0": "4bfdb86f", "0.9.0": "9d2dcbd5", "0.10.0": "f1782791", "0.11.0": "20d3ea68"}

// changedIn060 lists every line of the earlier scripts that 0.6.0 did not keep, with what replaces
// it. Both releases count, so these stay as 0.6.0 has them. No later release may add a row.
var changedIn060 = strings.NewReplacer(
	// A reworded message.
	"fails 2 'name a bound'", "fails 2 'give a limit'",

	// Commands that were refused, and have a meaning now.
	"fails 2 'no pattern either' dfs cat '/d/['", "fails 1 'there is no' dfs cat '/d/['",
	"fails 2 'not a pattern' dfs find -name '['", "exec dfs find -name '['",
	"fails 2 'no hard links' dfs ln /d/f /l", "exec dfs ln /d/f /l\nexec dfs rm --permanent /l",
	"fails 1 'two of a kind' dfs sync --delete other dfs:/t", "exec dfs sync --delete other dfs:/t\nexec dfs rm --permanent /t/other",

	// A dry run fails where the real run does: the first pattern has removed what the second means.
	"exec dfs rm --dry-run '/d/[!f]*' '/d/*/'", "fails 1 /d/sub dfs rm --dry-run '/d/[!f]*' '/d/*/'",

	// A pipe is skipped with a notice. A reserved name gives the failure that the script goes on from.
	"exec mkfifo src/pipe", "exec mkfifo src/pipe\nmkdir src/.snapshot",
	"src/pipe is a device", "skipped src/pipe: it is a device",
	"fails 1 'nothing is deleted' dfs sync --delete src dfs:/t", "exec sh -c 'dfs sync --dry-run --delete src dfs:/t 2>&1 | grep skipped.src/pipe'",
	"rm src/pipe", "rm src/pipe src/.snapshot",
)

func gitOutput(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "git", args...).Output()
	if err != nil {
		t.Fatalf("git %s: %v; a shallow clone needs 'git fetch --unshallow'", args, err)
	}
	return string(out)
}

// TestReleasedScripts runs each release's own scripts against today's program. Those in
// testdata/habits have what users relied on in a release, and none of its scripts had.
func TestReleasedScripts(t *testing.T) {
	if !*runReleasedScripts {
		t.Skip("run by 'make suite NAME=compat'")
	}
	dir := t.TempDir()
	files, err := filepath.Glob("testdata/habits/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatalf("there are no scripts in testdata/habits: %v", err)
	}
	for version, commit := range scriptedReleases {
		before := len(files)
		for name := range strings.FieldsSeq(gitOutput(t, "ls-tree", "-r", "--full-tree", "--name-only", commit)) {
			if !strings.Contains(name, "/cli/testdata/scripts/") {
				continue
			}
			script := gitOutput(t, "show", commit+":"+name)
			if version == "0.4.0" || version == "0.5.0" {
				script = changedIn060.Replace(script)
			}
			file := filepath.Join(dir, version+"-"+path.Base(name))
			if err := os.WriteFile(file, []byte(script), 0o644); err != nil {
				t.Fatal(err)
			}
			files = append(files, file)
		}
		if len(files) == before {
			t.Fatalf("%s has no scripts", version)
		}
	}
	runScripts(t, files)
}
