//go:build linux

package troubles

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

func TestMain(m *testing.M) { os.Exit(faults.Main(m)) }

// TestTroublesWithoutABrowser is for machines that have none; the suite browser does all of this, too.
func TestTroublesWithoutABrowser(t *testing.T) { Run(t, nil) }

func TestEveryAlertHasATrouble(t *testing.T) {
	rules, err := os.ReadFile(rulesFile())
	if err != nil {
		t.Fatal(err)
	}
	var declared []string
	for _, match := range regexp.MustCompile(`- alert: (\w+)`).FindAllSubmatch(rules, -1) {
		declared = append(declared, string(match[1]))
	}
	var fired []string
	for _, trouble := range allTroubles() {
		fired = append(fired, trouble.alerts...)
	}
	slices.Sort(declared)
	slices.Sort(fired)
	if !slices.Equal(declared, slices.Compact(fired)) {
		t.Errorf("the rules have %v, and the troubles fire %v", declared, fired)
	}
}

// TestEveryCauseHasATrouble: with Run, this holds each command that the status prints to a test.
func TestEveryCauseHasATrouble(t *testing.T) {
	var found []string
	for _, trouble := range allTroubles() {
		for _, f := range trouble.finds {
			found = append(found, string(f.cause))
		}
	}
	files, err := filepath.Glob("../../health/*.go")
	if err != nil {
		t.Fatal(err)
	}
	var declared []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(`\w+ +Cause = "(\w+)"`).FindAllSubmatch(source, -1) {
			declared = append(declared, string(match[1]))
		}
	}
	for _, cause := range declared {
		if !slices.Contains(found, cause) {
			t.Errorf("no trouble brings about %s", cause)
		}
	}
	for _, cause := range found {
		if !slices.Contains(declared, cause) {
			t.Errorf("the declaration of %s was not found, so others may be missed", cause)
		}
	}
}

func TestThresholdsCanBeLowered(t *testing.T) { writeOverlay(t) }
