package lint

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestChangedResultsNameTheirTests: a result may change only if a test shows that the old one was
// wrong, or that a flag restores it.
func TestChangedResultsNameTheirTests(t *testing.T) {
	for _, breach := range changedResultBreaches(readText(t, "../../CHANGELOG.md"), testsOfAllModules(t)) {
		t.Errorf("CHANGELOG.md: %s", breach)
	}
}

// changedResultBreaches checks the tables under "Before you upgrade" of the newest release. Their
// rows are the changed results, and their last column is "test".
func changedResultBreaches(changelog string, tests []string) (breaches []string) {
	_, release, _ := strings.Cut(changelog, "\n## ")
	release, _, _ = strings.Cut(release, "\n## ")
	_, part, _ := strings.Cut(release, "\n### Before you upgrade")
	part, _, _ = strings.Cut(part, "\n### ")

	row := 0
	for line := range strings.Lines(part) {
		line = strings.TrimSpace(line)
		if !strings.HasPrefix(line, "|") {
			row = 0
			continue
		}
		row++
		cells := strings.Split(strings.TrimSuffix(line, "|"), "|")
		last := strings.TrimSpace(cells[len(cells)-1])
		names := testName.FindAllString(last, -1)
		switch {
		case row == 1 && last != "test":
			breaches = append(breaches, fmt.Sprintf(`the last column of %q is not "test"`, line))
		case row > 2 && len(names) == 0:
			breaches = append(breaches, fmt.Sprintf("%q names no test", line))
		}
		for _, name := range names {
			if !slices.Contains(tests, name) {
				breaches = append(breaches, name+" does not exist")
			}
		}
	}
	return breaches
}

func testsOfAllModules(t *testing.T) (names []string) {
	t.Helper()
	declaration := regexp.MustCompile(`(?m)^func (\w+)\(\w+ \*testing\.[TF]\)`)
	err := filepath.WalkDir("../..", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "run", "node_modules"}, entry.Name()) {
			return filepath.SkipDir
		}
		if strings.HasSuffix(name, "_test.go") {
			for _, match := range declaration.FindAllStringSubmatch(readText(t, name), -1) {
				names = append(names, match[1])
			}
		}
		return nil
	})
	if err != nil || !slices.Contains(names, t.Name()) {
		t.Fatalf("%d tests were found, and not this one: %v", len(names), err)
	}
	return names
}

func TestChangedResultRuleBites(t *testing.T) {
	const (
		heading = "# Changelog\n\n## 2.0.0\n\n### Before you upgrade\n\n"
		table   = heading + "| where | now | test |\n|---|---|---|\n"
		without = "| where | now |\n|---|---|\n"
	)
	for _, c := range []struct{ name, changelog, want string }{
		{"an empty section", "# Changelog\n\n## 2.0.0\n", ""},
		{"no table", heading + "1. Upgrade.\n", ""},
		{"a test", table + "| `ls` | sorts | `TestSorts` |\n", ""},
		{"a subtest, with CRLF", table + "| `ls` | sorts | TestSorts/names |\r\n", ""},
		{"another heading", heading + "### Fixed\n\n" + without + "| a | b |\n", ""},
		{"an earlier release", "# Changelog\n\n## 3.0.0\n" + heading + without, ""},
		{"no column", heading + without, `is not "test"`},
		{"no column in a second table", table + "\n" + without, `is not "test"`},
		{"an empty cell", table + "| `ls` | sorts | |\n", "names no test"},
		{"a test in another column", table + "| `ls` | TestSorts ||\n", "names no test"},
		{"one of two is missing", table + "| `ls` | sorts | TestSorts, TestGone |\n", "TestGone does not exist"},
	} {
		got := strings.Join(changedResultBreaches(c.changelog, []string{"TestSorts"}), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
