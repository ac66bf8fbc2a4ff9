//go:build linux

package browser

import (
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/troubles"
)

// TestTroubles: the page, which is never loaded again, names the cause and the command of each
// fault, as dfs status and the alerts do.
func TestTroubles(t *testing.T) {
	t.Parallel()
	troubles.Run(t, func(t *testing.T, bed *faults.Bed, keyless bool) func() (health.State, []health.Finding) {
		var tab *Tab
		first := bed.NameNodes()[0]
		if keyless {
			tab = open(t, bed, "http:")
			run(tab, chromedp.Navigate(tab.origin(first)+"/"))
		} else {
			tab = Open(t, bed)
			tab.LogIn(first, bed.Key("viewer", "metrics"))
		}
		tab.WaitForState("healthy")
		tab.MayFail(bed.NameNodes()...)
		return func() (state health.State, findings []health.Finding) {
			for _, f := range tab.Findings() {
				findings = append(findings, health.Finding{Cause: health.Cause(f.Cause), Reason: f.Reason, Advice: f.Advice})
			}
			return health.State(tab.State()), findings
		}
	})
}
