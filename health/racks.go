package health

import (
	"fmt"
	"maps"
	"slices"
)

// Rack says what would happen if all machines of a rack failed now.
type Rack struct {
	Name        string   `json:"name"`    // "" for the machines that have none
	Servers     []string `json:"servers"` // or DataNodes
	Votes       int      `json:"votes"`
	KeepsQuorum bool     `json:"keeps_quorum"`
	KeepsFiles  bool     `json:"keeps_files"` // false: some may be unreadable
	Loss        string   `json:"loss"`        // all that in words

	Down bool `json:"down,omitempty"` // none of its machines responds; the fields above then say that nothing more would be lost
}

// byRack groups the servers by rack. It leaves out those without a DataNode, and drained ones that have no vote.
func (e *evaluator) byRack() map[string][]*ServerStatus {
	racks := make(map[string][]*ServerStatus)
	for i := range e.servers {
		s := &e.servers[i]
		if s.DataNode == nil {
			continue
		}
		if s.DataNode.Service != "drained" || s.Votes() {
			racks[s.DataNode.Rack] = append(racks[s.DataNode.Rack], s)
		}
	}
	return racks
}

// downRacks names the racks in which no DataNode responds.
func (e *evaluator) downRacks() (names []string) {
	for name, servers := range e.byRack() {
		if name != "" && !slices.ContainsFunc(servers, func(s *ServerStatus) bool { return s.DataNode.responds() }) {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, compareNames)
	return names
}

// racks returns the value of Status.Racks.
func (e *evaluator) racks() (racks []Rack) {
	all := e.byRack()
	if len(all) < 2 || e.Leader == "" {
		return nil
	}
	for _, name := range slices.SortedFunc(maps.Keys(all), compareNames) {
		racks = append(racks, e.rack(name, all[name]))
	}
	return racks
}

// rack works out what the loss of one rack would do to the quorum and to the files.
func (e *evaluator) rack(name string, servers []*ServerStatus) Rack {
	rack := Rack{Name: name}
	fitVoters := 0
	for _, s := range servers {
		rack.Servers = append(rack.Servers, s.Name)
		if s.Votes() {
			rack.Votes++
			if e.isFit(s.NameNode) {
				fitVoters++
			}
		}
	}
	slices.SortFunc(rack.Servers, compareNames)
	rack.Down = !slices.ContainsFunc(servers, func(s *ServerStatus) bool { return s.DataNode.responds() })
	rack.KeepsQuorum = fitVoters <= e.spareVotes() // spareVotes: how many more voters may fail
	noChunkAtRisk := e.chunksWithout(rack.Servers) == ""
	rack.KeepsFiles = noChunkAtRisk || e.spreadOverRacks()
	effect := "stops nothing"
	switch {
	case !rack.KeepsQuorum:
		effect = "STOPS the cluster, which would have no quorum"
	case !rack.KeepsFiles:
		effect = "keeps the quorum, but may leave some files unreadable"
	}
	voters, _ := e.voters()
	rack.Loss = fmt.Sprintf("%d of %d votes; its loss %s", rack.Votes, voters, effect)
	if rack.Down {
		rack.Loss = fmt.Sprintf("%d of %d votes; it is DOWN", rack.Votes, voters)
	}
	return rack
}

// spreadOverRacks tells whether every chunk is known to have live replicas in two racks. It returns false if any
// data is erasure-coded: a stripe counts as well placed even where there are too few racks for it, so the counts
// prove nothing about stripes.
func (e *evaluator) spreadOverRacks() bool {
	c := &e.Chunks
	allWellPlaced := c.Surveyed && c.UnderReplicated+c.Misplaced+c.Draining == 0
	noSingleReplica := e.Margin == nil || *e.Margin > 0
	return allWellPlaced && noSingleReplica && e.Totals.Coded == 0 && len(e.downRacks()) == 0
}
