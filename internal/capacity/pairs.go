package capacity

// AddSlots records a DataNode that can keep two shards of a stripe, as if it were two DataNodes (its slots). The
// second slot gets half of pairSpace, and the first gets the rest of bytes.
func (r Racks) AddSlots(rack string, bytes, pairSpace int64) {
	second := max(0, min(bytes, pairSpace)) / 2
	r.Add(rack, bytes-second)
	r.Add(rack, second)
}

// WritableInPairs returns how many bytes of new files fit, like Racks.Writable, in a cluster that makes pairs if it
// has too few DataNodes for the code.
func WritableInPairs(nodes []Node, data, parity, perRack int) Fit {
	single := Offered(nodes)
	fit := single.Writable(data, parity, perRack)
	count := single.Width(NoLimit)
	pairsAllowed := parity >= 2 && count > parity // the loss of a DataNode takes two shards
	pairsNeeded := count < data+parity
	if !pairsAllowed || !pairsNeeded {
		return fit
	}
	slots := make(Racks) // each slot sets codingSpace aside
	for _, n := range nodes {
		for _, bytes := range Offered([]Node{n})[n.Rack] { // one entry, or none if n takes no chunks
			if n.Slots < 2 {
				slots.Add(n.Rack, max(0, bytes-codingSpace))
				continue
			}
			pairSpace := wholeChunks(n.PairSpace) + wholeChunks(n.Garbage)
			slots.AddSlots(n.Rack, max(0, bytes-2*codingSpace), pairSpace-2*codingSpace)
		}
	}
	possibleData := min(data, slots.Width(perRack)-parity)
	for wider := fit.Data + 1; wider <= possibleData; wider++ {
		fit.Data = wider
		fit.Bytes = max(fit.Bytes, slots.Holds(wider, parity, perRack))
	}
	return fit
}
