package health_test

import (
	"encoding/json"
	"fmt"
	"log"

	"github.com/dfs-go/dfs-go/health"
)

// This is a check for a monitoring system. It reads the output of 'dfs status --json', here a
// shortened one. Client.Status of package client/admin returns the same from a cluster.
func Example() {
	const output = `{
		"state": "at_risk",
		"findings": [
			{"cause": "offsite_late", "state": "at_risk", "reason": "The off-site copy is late.", "advice": ["Check its runner."]},
			{"cause": "setting_differs", "state": "healthy", "reason": "The setting audit differs."}
		]
	}`
	var status health.Status
	if err := json.Unmarshal([]byte(output), &status); err != nil {
		log.Fatal(err)
	}

	fmt.Println("somebody must act:", status.State == health.AtRisk || status.State == health.NoQuorum)
	for _, finding := range status.MainFindings() {
		if finding.State == health.Healthy {
			fmt.Println("notice:", finding.Reason)
			continue
		}
		fmt.Println("problem:", finding.Reason, finding.Advice)
	}

	// Output:
	// somebody must act: true
	// problem: The off-site copy is late. [Check its runner.]
	// notice: The setting audit differs.
}

// A program should go by causes, because the sentences of findings may change.
func ExampleStatus_Has() {
	status := health.Status{Findings: []health.Finding{{Cause: health.OffsiteLate, State: health.AtRisk}}}

	fmt.Println(status.Has(health.OffsiteLate), status.Has(health.RackDown))

	// Output: true false
}

func ExampleSize() {
	fmt.Println(health.Size(4 << 20))

	// Output: 4.0 MiB
}
