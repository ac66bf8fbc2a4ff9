package webdav

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// TestLitmus holds docs/dev/testing.md to what it says: no case fails, warns or is skipped.
func TestLitmus(t *testing.T) {
	if _, err := exec.LookPath("litmus"); err != nil {
		t.Skip("litmus is not installed; Debian has it under that name")
	}
	s := newSite(t)
	command := exec.CommandContext(t.Context(), "litmus", "--keep-going", s.url+"/", s.user, s.key)
	command.Dir = t.TempDir() // for its logs
	output, err := command.CombinedOutput()
	if err != nil || regexp.MustCompile(`FAIL|WARNING|SKIPPED`).Match(output) {
		t.Fatalf("%v\n%s", err, output)
	}
	page, err := os.ReadFile("../../docs/dev/testing.md")
	s.must(err)
	suites := regexp.MustCompile("summary for `(\\w+)': of (\\d+) tests run").FindAllStringSubmatch(string(output), -1)
	for _, suite := range suites {
		if said := "`" + suite[1] + "` " + suite[2]; !strings.Contains(string(page), said) {
			t.Errorf("the page does not say %s", said)
		}
	}
	if len(suites) != 5 {
		t.Errorf("%d suites have run; want 5\n%s", len(suites), output)
	}
}
