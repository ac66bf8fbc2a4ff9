package health

import (
	"cmp"
	"fmt"
)

// VersionRefused is the cause of a finding about daemons that are Outdated.
const VersionRefused Cause = "version_refused" // at risk: daemons are refused, because their version is too old for the others

// outdated reports the daemons that are refused for their version.
func (j *evaluator) outdated() {
	var daemons []string
	name := func(role, id, version string) {
		daemons = append(daemons, fmt.Sprintf("%s %s (%s)", role, id, cmp.Or(version, "version unknown")))
	}
	for _, n := range j.NameNodes {
		if n.Outdated {
			name("NameNode", n.ID, n.Version)
		}
	}
	for _, n := range j.DataNodes {
		if n.Outdated {
			name("DataNode", n.ID, n.Version)
		}
	}
	if len(daemons) > 0 {
		j.add(VersionRefused, AtRisk, "", fmt.Sprintf("Refused for a version that is too old: %s.", listed(daemons)),
			"Install the version of the others there, and restart those daemons without the reboot check. docs/runbooks/upgrade.md has the steps.")
	}
}

// lacksCurrentMajority tells whether outdated voters leave the others without a majority.
func (j *evaluator) lacksCurrentMajority() bool {
	all, down := j.voters()
	outdated := 0
	for _, n := range j.NameNodes {
		if n.Outdated && n.Role != "nonvoter" {
			outdated++
		}
	}
	return outdated > 0 && all-len(down)-outdated <= all/2
}
