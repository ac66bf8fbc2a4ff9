package membership

import (
	"regexp"
	"slices"
)

var (
	changeLine = regexp.MustCompile(`updating configuration: command=(\w+) server-id=(\S+) .*`)
	voter      = regexp.MustCompile(`Suffrage:Voter ID:(\S+)`)
)

// Change is one change of the Raft group.
type Change struct {
	Step   string   // like "AddNonvoter s4", "AddVoter s4" or "RemoveServer s3"
	Voters []string // afterwards
}

// Changes returns those that a log tells of, in its order.
func Changes(log string) (changes []Change) {
	for _, line := range changeLine.FindAllStringSubmatch(log, -1) {
		change := Change{Step: line[1] + " " + line[2]}
		for _, match := range voter.FindAllStringSubmatch(line[0], -1) {
			change.Voters = append(change.Voters, match[1])
		}
		changes = append(changes, change)
	}
	return changes
}

// Margin returns how many more voters may fail while these are down.
func (c Change) Margin(down ...string) int {
	margin := len(c.Voters) - len(c.Voters)/2 - 1
	for _, id := range down {
		if slices.Contains(c.Voters, id) {
			margin--
		}
	}
	return margin
}
