package capacity

// AddSlots takes in a DataNode that can keep two shards of a stripe. It counts as two DataNodes: the
// second shards get half of its room for pairs, and the first shards all other bytes.
func (r Racks) AddSlots(rack string, bytes, pairSpace int64) {
	second := max(0, min(bytes, pairSpace)) / 2
	r.Add(rack, bytes-second)
	r.Add(rack, second)
}

// WritableInPairs is Writable for a cluster that makes pairs if it has too few DataNodes for a code.
func WritableInPairs(nodes []Node, data, parity, perRack int) Fit {
	single := Offered(nodes)
	fit := single.Writable(data, parity, perRack)
	if count := single.Width(NoLimit); parity < 2 || count <= parity || count >= data+parity {
		return fit
	}
	slots := make(Racks)
	for _, n := range nodes {
		for _, bytes := range Offered([]Node{n})[n.Rack] {
			if n.Slots < 2 {
				slots.Add(n.Rack, max(0, bytes-codingSpace))
				continue
			}
			slots.AddSlots(n.Rack, max(0, bytes-2*codingSpace), wholeChunks(n.PairSpace)+wholeChunks(n.Garbage)-2*codingSpace)
		}
	}
	for wider := fit.Data + 1; wider <= min(data, slots.Width(perRack)-parity); wider++ {
		fit.Data = wider
		fit.Bytes = max(fit.Bytes, slots.Holds(wider, parity, perRack))
	}
	return fit
}
