package health

import (
	"fmt"
	"slices"
)

// NameUnresolved is the cause of a finding about a DNS outage that the servers survive with cached addresses.
const NameUnresolved Cause = "name_unresolved" // notice: DNS does not resolve the name of a server, so the others use the address that it had

// silence is the known reason why a NameNode does not respond. The zero value means that no reason is known: a
// machine that is off cannot be told from one that has lost all its links.
type silence struct {
	what   string // completes a sentence that begins with its name
	advice string
}

func (e *evaluator) silenceOf(n *NameNode) silence {
	if n == nil || n.Reachable {
		return silence{}
	}
	asker := e.Leader
	if asker == "" {
		asker = e.AnsweredBy
	}
	host := hostOf(n.ID, n.URL)
	switch {
	case n.Unresolved:
		return silence{
			what:   fmt.Sprintf("cannot be reached, because DNS does not resolve the name %s for %s.", host, asker),
			advice: fmt.Sprintf("Repair DNS, or put %s into /etc/hosts on all machines.", host),
		}
	case n.ReachedBy != "":
		return silence{
			what:   fmt.Sprintf("runs, and %s reaches it, but its link to %s is cut.", n.ReachedBy, asker),
			advice: fmt.Sprintf("Check the network and the firewall between %s and %s.", host, asker),
		}
	}
	return silence{}
}

// unresolvedNames gives notice of the names that DNS does not resolve. All servers share one finding, because DNS
// mostly fails for all of them.
func (e *evaluator) unresolvedNames() {
	var names, servers []string
	for _, s := range e.servers {
		if len(s.Report.Unresolved) > 0 && s.DataNode.responds() {
			names = append(names, s.Report.Unresolved...)
			servers = append(servers, s.Name)
		}
	}
	if len(names) == 0 {
		return
	}
	slices.Sort(names)
	e.add(NameUnresolved, Healthy, "", fmt.Sprintf("DNS does not resolve %s on %s. The servers use the addresses that they remember, but clients may fail.", listed(slices.Compact(names)), listed(servers)),
		"Repair DNS, or put the names into /etc/hosts on all machines. Change no address meanwhile.")
}
