//go:build linux

package troubles

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// repository is its root, from test/troubles and test/browser.
const repository = "../.."

// lowThresholds are numbers of the product that no test has the time to reach. Each pattern has
// the number as all that follows its group.
var lowThresholds = []struct{ file, pattern, value string }{
	{"health/namenodes.go", `(maxLag += ).*`, "20"},
	{"health/namenodes.go", `(maxElections = ).*`, "1"},
	{"health/namenodes.go", `(const ElectionWindow = ).*`, "30 * time.Second"},
	{"health/namenodes.go", `(oldBackup\*b.Interval, )time.Minute`, "time.Second"},
	{"server/report.go", `(overloadMemory = ).*`, "20 * time.Second"},
	{"gateway/subscribe.go", `(const maxSubscriptions = ).*`, "1"},
	{"health/webhooks.go", `(const webhookDelay = ).*`, "time.Second"},
	{"fsm/internal/outbox/outbox.go", `(MaxEvents += ).*`, "4"},
	{"cluster/snapshot.go", `(overdueAfter += ).*`, "time.Second"},
	{"cluster/internal/raftdir/stats.go", `(syncWindow += ).*`, "45 * time.Second"},
	{"namenode/internal/leader/dedup.go", `(MaxDedupEntries = ).*`, "4"},
	{"namenode/internal/api/overview/history.go", `(usageInterval += ).*`, "time.Second"},
	{"namenode/internal/api/overview/history.go", `(usageSpan += ).*`, "25 * time.Second"},
	{"namenode/config.go", `(return int64\(memory\) / )2`, "2048"},
	{"health/limits.go", `(memoryForecast = ).*`, "70"}, // remembered requests alone can take a quarter of so little memory
	{"namenode/progress.go", `(limit := )max\(standstillAfter.*`, "n.config.DiskTimeout / 100"},
	{"namenode/progress.go", `(endAfter = ).*`, "time.Hour"},
}

// withLowThresholds builds dfs with those, and with no other change.
func withLowThresholds(t testing.TB) string {
	binary := filepath.Join(t.TempDir(), "dfs")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", binary, "-overlay", writeOverlay(t), "./cmd/dfs")
	build.Dir = repository // test/browser is a module of its own
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build dfs: %v\n%s", err, output)
	}
	return binary
}

// writeOverlay returns a file for the -overlay flag of go build.
func writeOverlay(t testing.TB) string {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	replaced := make(map[string]string)
	for i, low := range lowThresholds {
		original, err := filepath.Abs(filepath.Join(repository, low.file))
		must(err)
		from := original
		if earlier, changed := replaced[original]; changed {
			from = earlier
		}
		source, err := os.ReadFile(from)
		must(err)
		pattern := regexp.MustCompile(low.pattern)
		if n := len(pattern.FindAll(source, -1)); n != 1 {
			t.Fatalf("%s has %s %d times, not once", low.file, low.pattern, n)
		}
		replaced[original] = filepath.Join(dir, fmt.Sprint(i, ".go"))
		must(os.WriteFile(replaced[original], pattern.ReplaceAll(source, []byte("${1}"+low.value)), 0o600))
	}
	content, err := json.Marshal(map[string]any{"Replace": replaced})
	must(err)
	overlay := filepath.Join(dir, "overlay.json")
	must(os.WriteFile(overlay, content, 0o600))
	return overlay
}
