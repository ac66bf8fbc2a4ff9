package lint

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// hasty matches a pipe into what stops reading when it has seen enough. Who writes
// into it dies of that, or not, as chance has it, and fails the pipeline.
var hasty = regexp.MustCompile(`[^|]\|\s*(?:grep\s+(?:-\S+\s+)*-(?:[a-zA-Z]*[qm])|head\b|sed\s.*\bq\b)`)

// TestScriptsReadToTheEnd holds the scripts that end at a failed pipeline to
// pipes whose readers read all.
func TestScriptsReadToTheEnd(t *testing.T) {
	strict := 0
	err := filepath.WalkDir("../../scripts", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(name)
		if err != nil || !strings.HasPrefix(string(content), "#!") && filepath.Ext(name) != ".sh" {
			return err
		}
		strict++
		for i, line := range strings.Split(string(content), "\n") {
			if hasty.MatchString(line) {
				t.Errorf("%s:%d: take the output into a variable first: %s", name, i+1, strings.TrimSpace(line))
			}
		}
		return nil
	})
	if err != nil || strict < 10 {
		t.Errorf("%d scripts, %v", strict, err)
	}
}

func TestHasty(t *testing.T) {
	for line, want := range map[string]bool{
		`ids | grep -qx -- "$1" || die`: true,
		`tail -n 3 log | grep -qiE x`:   true,
		`a | grep -F -q x`:              true,
		`a | grep -m 1 x`:               true,
		`a | head -n 1`:                 true,
		`a | sed -n 5q`:                 false, // no word of its own: not looked for
		`a | sed 's/x/y/; q'`:           true,
		`a || grep -q x file`:           false,
		`grep -q x <<<"$text"`:          false,
		`a | grep -c x`:                 false,
		`a | tail -n 1`:                 false,
	} {
		if got := hasty.MatchString(line); got != want {
			t.Errorf("%s: %v", line, got)
		}
	}
}
