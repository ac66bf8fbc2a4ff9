package leader

import (
	"maps"
	"slices"

	"github.com/dfs-go/dfs-go/health"
)

// recordKeptOut tracks the servers that report being kept out of the Raft group (see server/rejoin.go). An
// operator's request to readmit a server is forgotten once that server has become a spare.
func (k *Votes) recordKeptOut(servers []health.ServerStatus) {
	before := k.keptOut
	k.keptOut = make(map[string]bool)
	for _, s := range servers {
		if s.Report.KeptOut && s.NameNode == nil {
			k.keptOut[s.Name] = before[s.Name]
		}
	}
}

// Readmit records an operator's request to let a server vote again. It returns false unless that server is kept out.
// The request is lost with the leadership, so the command line repeats it.
func (k *Votes) Readmit(server string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, isKeptOut := k.keptOut[server]
	if isKeptOut {
		k.keptOut[server] = true
	}
	return isKeptOut
}

// Readmitted returns the servers that an operator has readmitted. They are to set their old meta-dirs aside.
func (k *Votes) Readmitted() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(k.keptOut)), func(server string) bool { return !k.keptOut[server] })
}
