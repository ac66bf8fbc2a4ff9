//go:build linux

package troubles

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

func TestMain(m *testing.M) { os.Exit(faults.Main(m)) }

// TestTroublesWithoutABrowser is for machines that have none; `make browser` does all of this, too.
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
	fired := firedAlerts()
	slices.Sort(declared)
	slices.Sort(fired)
	if !slices.Equal(declared, slices.Compact(fired)) {
		t.Errorf("the rules have %v, and the troubles fire %v", declared, fired)
	}
}
