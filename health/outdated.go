package health

import (
	"cmp"
	"fmt"
)

// VersionRefused is the cause of a finding about daemons that are Outdated.
const VersionRefused Cause = "version_refused" // at risk: daemons are refused, because their version is too old for the others

// outdated reports the daemons that are refused for their version.
func (e *evaluator) outdated() {
	var daemons []string
	name := func(role, id, version string) {
		daemons = append(daemons, fmt.Sprintf("%s %s (%s)", role, id, cmp.Or(version, "version unknown")))
	}
	for _, n := range e.NameNodes {
		if n.Outdated {
			name("NameNode", n.ID, n.Version)
		}
	}
	for _, n := range e.DataNodes {
		if n.Outdated {
			name("DataNode", n.ID, n.Version)
		}
	}
	if len(daemons) > 0 {
		e.add(VersionRefused, AtRisk, "", fmt.Sprintf("Refused for a version that is too old: %s.", listed(daemons)),
			"Install the version of the others there, and restart those daemons without the reboot check. docs/runbooks/upgrade.md has the steps.")
	}
}

// outdatedPreventMajority tells whether some voters are outdated, and the other running voters are no majority.
func (e *evaluator) outdatedPreventMajority() bool {
	all, down := e.voters()
	outdated := 0
	for _, n := range e.NameNodes {
		if n.Outdated && n.isVoter() {
			outdated++
		}
	}
	return outdated > 0 && all-len(down)-outdated <= all/2
}
