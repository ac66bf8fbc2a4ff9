package striping

import (
	"fmt"
	"maps"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// This file computes what 'dfs policy show' prints: how the files below a path are stored, and why some of their
// bytes are not yet in the form that their policy names. It runs the scanner of scan.go with an account attached.
// A chunk is "focused" if a file below that path uses it. doc.go explains the other terms.

// cause is why bytes are not in the form that their policy names. The table causes explains each value.
type cause uint8

const (
	none cause = iota
	unreadable
	failing
	nodesDown
	noSpace
	replication
	repairing
	dissolving
	queued
	replacing
	trimming
	splitting
	recent
	narrow
	rackSafety
	leftover
	uncodable
)

var causes = [...]protocol.PolicyWaiting{
	unreadable:  {Cause: "unreadable", State: protocol.WaitingBlocked, Reason: "these chunks cannot be read; 'dfs fsck' names their files"},
	failing:     {Cause: "failing", State: protocol.WaitingBlocked, Reason: "encoding keeps failing, and the replicas stay: "},
	nodesDown:   {Cause: "datanodes_down", State: protocol.WaitingBlocked, Reason: "too few DataNodes are up: bring them back, add some, or remove lost ones as 'dfs status' says"},
	noSpace:     {Cause: "no_space", State: protocol.WaitingBlocked, Reason: "too few DataNodes have free space: delete files, or add a disk or a DataNode"},
	replication: {Cause: "replication", State: protocol.WaitingBlocked, Reason: "a file, version, snapshot or trashed file that has these chunks has a higher replication than the code survives, so they stay replicas: run 'dfs policy set' with --allow-weaker, or 'dfs setrep' on files that were given a replication, and remove older snapshots"},
	repairing:   {Cause: "repair", State: protocol.WaitingConverts, Reason: "replicas or shards are being made"},
	dissolving:  {Cause: "dissolving", State: protocol.WaitingConverts, Reason: "their stripes are being turned back into replicas, to be coded again or to stay so"},
	queued:      {Cause: "encoding", State: protocol.WaitingConverts, Reason: "they are being coded"},
	trimming:    {Cause: "excess_replicas", State: protocol.WaitingConverts, Reason: "their excess replicas are being removed"},
	splitting:   {Cause: "splitting_pairs", State: protocol.WaitingConverts, Reason: "their shards are being moved so that each has a DataNode of its own"},
	recent:      {Cause: "recent", State: protocol.WaitingNotDue, Reason: "their files were changed within encode-after"},
	replacing:   {Cause: "compacting", State: protocol.WaitingConverts, Reason: "their stripes get new parity, to free deleted chunks"},
	narrow:      {Cause: "narrow", State: protocol.WaitingNotDue, Reason: "their stripes are as safe as the policy asks, but narrower: wider ones would not fit the DataNodes or racks, or save no space"},
	rackSafety:  {Cause: "racks", State: protocol.WaitingNotDue, Reason: "they stay replicas, which survive the loss of a rack; stripes would not, because the other racks have too few DataNodes"},
	leftover:    {Cause: "leftover", State: protocol.WaitingNotDue, Reason: "there are too few other chunks of their size to fill a stripe"},
	uncodable:   {Cause: "size", State: protocol.WaitingNotDue, Reason: "chunks of up to 64 KiB, and those of the full 64 MiB, stay replicas"},
}

// account adds up the chunks of the files at and below a path.
type account struct {
	Account
	path    dfs.Path
	apart   []dfs.Path            // directories below it that have a redundancy of their own
	striped map[dfs.ChunkID]int64 // bytes of the focused chunks, by the ID of their stripe
	waiting map[cause]int64       // bytes
	paired  *site                 // the DataNodes as they would be with shards-per-server 2

	code   dfs.Redundancy               // that was asked about
	byData [dfs.MaxDataShards + 1]int64 // bytes under it, by the data shards that they have or will get
}

// Account is how the files at and below a path are stored.
type Account struct {
	Bytes, Coded, Stored int64 // of their chunks; of those in sealed stripes; taken on the DataNodes
	Waiting              []protocol.PolicyWaiting
	// Sizes is the bytes of the files whose redundancy is that of the path, by their replication.
	// Files that share chunks count in full.
	Sizes map[int]int64

	InUse      dfs.Redundancy // what the redundancy that was asked about becomes on this cluster
	Prevailing dfs.Redundancy // InUse, or the narrower form that most bytes have
	DataNodes  int            // how many count for the width of InUse
	Free       int64          // bytes that they can take

	Pairs     bool  // Prevailing has pairs
	PairBytes int64 // of Bytes: those that are, or would be, coded in pairs with shards-per-server 2
	Choices   []protocol.PolicyChoice
}

// AccountFor returns how the files at and below a path are stored, and what a redundancy becomes on this cluster.
// It looks at all files and stripes, as Scan does.
func AccountFor(v *View, path dfs.Path, redundancy dfs.Redundancy) Account {
	s := newScanner(v)
	a := &account{path: path, code: redundancy, striped: make(map[dfs.ChunkID]int64), waiting: make(map[cause]int64)}
	for _, dir := range v.State.DirectoriesWith(dfs.AttrStorage) {
		entry, _ := v.State.Stat(dir) // it was just found
		if own, _ := entry.Attributes.StoragePolicy(); dir != path && dir.Within(path) && own[dfs.SettingRedundancy] != "" {
			a.apart = append(a.apart, dir)
		}
	}
	a.Sizes, s.account = make(map[int]int64), a
	a.paired = siteWithPairs(v, true)
	a.Choices = choices(siteWithPairs(v, false), a.paired)
	s.files()
	s.stripes()
	a.addGroups(s)
	for id, bytes := range a.striped {
		a.addStripe(s, v.State.StripeOf(id), bytes)
	}
	a.Waiting = []protocol.PolicyWaiting{}
	for _, why := range slices.Sorted(maps.Keys(a.waiting)) {
		waiting := causes[why]
		if why == queued && v.Trouble != "" {
			waiting = causes[failing]
			waiting.Reason += v.Trouble
		}
		if why == noSpace && s.MissingSpace > 0 {
			waiting.Reason += fmt.Sprintf("; re-encoding lacks %d MiB", s.MissingSpace>>20+1) // rounded up
		}
		if waiting.Bytes = a.waiting[why]; why != none {
			a.Waiting = append(a.Waiting, waiting)
		}
	}
	a.InUse, a.DataNodes = s.fit(redundancy), s.count(func(n *node) bool { return n.counts })
	a.Prevailing = a.InUse
	if most := slices.Max(a.byData[:]); most > a.byData[a.InUse.Data] {
		a.Prevailing.Data = min(a.InUse.Data, uint8(slices.Index(a.byData[:], most)))
	}
	a.Pairs = s.makesPairs(a.Prevailing)
	a.Free, _ = s.freeSpace()
	for _, bytes := range v.Garbage { // garbage is deleted as a node fills up
		a.Free += bytes
	}
	return a.Account
}

// record tells whether a file lies at or below the path. If the file also follows the path's redundancy, record
// adds its size to Sizes.
func (a *account) record(file *fsm.File) bool {
	if !file.Within(a.path) {
		return false
	}
	if !file.OwnReplication && !slices.ContainsFunc(a.apart, file.Within) {
		a.Sizes[file.Replication] += file.Size
	}
	return true
}

// addForm notes how wide the stripe of a chunk is, or will be, if the code applies to it.
func (a *account) addForm(c *fsm.Chunk, d wantedStorage, form dfs.Redundancy, stripe *fsm.Stripe) {
	if stripe != nil {
		form = stripe.Code()
	}
	if d.code == a.code && form.Parity == a.code.Parity && dfs.Codable(c.Size) {
		a.byData[form.Data] += c.Size
	}
	if dfs.Codable(c.Size) && int(d.wanted) <= d.code.Replication() && a.paired.makesPairs(a.paired.fit(d.code)) {
		a.PairBytes += c.Size
	}
}

// addCopies adds a chunk that is stored as replicas, with what it waits for.
func (a *account) addCopies(c *fsm.Chunk, why cause) {
	a.Bytes, a.Stored = a.Bytes+c.Size, a.Stored+c.Size*int64(len(c.Replicas))
	a.waiting[why] += c.Size
}

// addGroups records what the chunks wait for that are due to be coded.
func (a *account) addGroups(s *scanner) {
	add := func(all []candidate, why cause) {
		for _, c := range all {
			if c.focused {
				a.waiting[why] += c.size
			}
		}
	}
	for _, g := range s.groups {
		add(g, queued)
	}
	if len(s.groups) > 0 {
		add(s.unplaced, queued) // their turn comes after those
	} else {
		add(s.unplaced, noSpace)
	}
	add(s.grouper.rest, leftover)
}

// addStripe adds the focused bytes of a stripe. They are charged a proportional share of all the space that the
// stripe takes, including parity and deleted chunks.
func (a *account) addStripe(s *scanner, stripe *fsm.Stripe, bytes int64) {
	shards := s.State.ShardsOf(stripe)
	var used, stored int64
	for _, c := range shards {
		if stored += c.Size * int64(len(c.Replicas)); c.Refs > 0 {
			used += c.Size
		}
	}
	a.Bytes, a.Stored = a.Bytes+bytes, a.Stored+int64(float64(stored)*float64(bytes)/float64(max(1, used)))
	if stripe.Phase == fsm.Sealed {
		a.Coded += bytes
	}
	a.waiting[s.whyStriped(stripe, shards)] += bytes
}

// whyStriped tells what the chunks of a stripe wait for.
func (s *scanner) whyStriped(stripe *fsm.Stripe, shards []fsm.Chunk) cause {
	// c is the planned dissolution of the stripe, or nil. atRest is the result if the stripe needs no work.
	c, atRest := s.changed[stripe.ID], none
	// A wider code that cannot be reached is no problem: the stripe just stays narrow.
	if c != nil && c.why == wider && s.obstacle(&s.Findings, c, stripe, shards) != none {
		c = nil
		atRest = narrow
	}
	_, wasteful := slices.BinarySearch(s.wasteful, stripe.ID)
	switch {
	case stripe.Phase == fsm.Encoding:
		return queued
	case s.margin(stripe, shards) < 0:
		return unreadable
	case s.State.BeingReplaced(stripe.ID), wasteful && !s.Partition && s.layOutReplacement(&s.Findings, stripe, shards, s.random) != nil:
		return replacing
	case c != nil && s.obstacle(&s.Findings, c, stripe, shards) != none:
		return s.obstacle(&s.Findings, c, stripe, shards)
	case c != nil || stripe.Phase == fsm.Dissolving:
		enoughNodes := s.count((*node).working) >= slices.Max(s.replicasOf(stripe, shards))
		if !enoughNodes || !s.replicasFit(&s.Findings, stripe, shards) {
			return s.lack(enoughNodes)
		}
		return dissolving
	case s.settled(stripe, shards) && s.willSplit(shards, stripe.Parity):
		return splitting
	case s.settled(stripe, shards):
		return atRest
	case s.Partition:
		return nodesDown
	}
	// The stripe is sealed, but not settled. See whether the present holders suffice, or other nodes can help.
	m := s.match(s.holders(shards, (*node).Serving), stripe.Parity, s.rackLimitToKeep(shards, stripe.Parity))
	switch {
	case m.complete() && s.cannotSeparate(m.retained, shards): // a pair cannot get onto two disks
		return noSpace
	case m.complete():
		return trimming
	case m.extend(func(shard int) []fsm.NodeNum { return s.takers(shards[shard].Size, s.random) }):
		return repairing
	}
	return s.lack(s.possible(stripe.Code()))
}

// willSplit tells whether the balancer will split a pair of a settled stripe.
func (s *scanner) willSplit(shards []fsm.Chunk, parity uint8) bool {
	if !s.Pairs.Allowed {
		return false
	}
	working := slices.DeleteFunc(slices.Clone(s.all), func(n *node) bool { return !n.working() })
	for i, holders := range s.holders(shards, (*node).Live) {
		if from := s.nodes[holders[0]]; s.shouldSplit(from, shards, parity) && s.moveTarget(working, from, shards, i, parity, 0) != nil {
			return len(working) == s.count(func(n *node) bool { return n.counts && !n.Healed })
		}
	}
	return false
}

// lack returns why shards cannot be placed: noSpace if there are enough nodes, and otherwise nodesDown.
func (s *site) lack(enoughNodes bool) cause {
	if enoughNodes {
		return noSpace
	}
	return nodesDown
}
