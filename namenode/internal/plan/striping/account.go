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
	path         dfs.Path
	excepted     []dfs.Path            // directories below path that have a redundancy of their own
	striped      map[dfs.ChunkID]int64 // bytes of the focused chunks, by the ID of their stripe
	bytesByCause map[cause]int64       // becomes Account.Waiting
	paired       *site                 // the DataNodes as they would be with shards-per-server 2

	code   dfs.Redundancy               // the redundancy that AccountFor was asked about
	byData [dfs.MaxDataShards + 1]int64 // bytes whose policy names code, by the present or future K of their stripes
}

// Account is how the files at and below a path are stored.
type Account struct {
	Bytes   int64 // of the files' chunks
	Coded   int64 // the part of Bytes that is in sealed stripes
	Stored  int64 // bytes that the chunks take on the DataNodes, with replicas and parity
	Waiting []protocol.PolicyWaiting
	// Sizes is the bytes of the files whose redundancy is that of the path, by their replication.
	// Files that share chunks count in full.
	Sizes map[int]int64

	InUse      dfs.Redundancy // what the redundancy that was asked about becomes on this cluster
	Prevailing dfs.Redundancy // InUse, or the narrower form that most bytes have
	DataNodes  int            // how many count for the width of InUse
	Free       int64          // bytes that those DataNodes can take

	Pairs     bool  // Prevailing has pairs
	PairBytes int64 // of Bytes: those that are, or would be, coded in pairs with shards-per-server 2
	Choices   []protocol.PolicyChoice
}

// AccountFor returns how the files at and below a path are stored, and what a redundancy becomes on this cluster.
// It looks at all files and stripes, as Scan does.
func AccountFor(v *View, path dfs.Path, redundancy dfs.Redundancy) Account {
	s := newScanner(v)
	a := &account{
		path: path, code: redundancy, striped: make(map[dfs.ChunkID]int64), bytesByCause: make(map[cause]int64),
	}
	for _, dir := range v.State.DirectoriesWith(dfs.AttrStorage) {
		entry, _ := v.State.Stat(dir) // it was just found
		own, _ := entry.Attributes.StoragePolicy()
		below := dir != path && dir.Within(path)
		if below && own[dfs.SettingRedundancy] != "" {
			a.excepted = append(a.excepted, dir)
		}
	}
	a.Sizes = make(map[int]int64)
	a.paired = siteWithPairs(v, withPairs)
	a.Choices = choices(siteWithPairs(v, withoutPairs), a.paired)
	s.account = a // the scan reports the focused files and chunks to it
	s.scanFiles()
	s.scanStripes()
	a.addGroups(s)
	for id, bytes := range a.striped {
		a.addStripe(s, v.State.StripeOf(id), bytes)
	}
	a.listWaiting(s)
	a.InUse = s.fit(redundancy)
	a.DataNodes = s.count(func(n *node) bool { return n.counts })
	a.Prevailing = a.InUse
	if most := slices.Max(a.byData[:]); most > a.byData[a.InUse.Data] {
		commonest := uint8(slices.Index(a.byData[:], most)) // the K that most bytes have
		a.Prevailing.Data = min(a.InUse.Data, commonest)
	}
	a.Pairs = s.makesPairs(a.Prevailing)
	a.Free, _ = s.freeSpace()
	for _, bytes := range v.Garbage { // garbage is deleted as a node fills up
		a.Free += bytes
	}
	return a.Account
}

// listWaiting fills Waiting from bytesByCause, in the order of the causes.
func (a *account) listWaiting(s *scanner) {
	a.Waiting = []protocol.PolicyWaiting{}
	for _, why := range slices.Sorted(maps.Keys(a.bytesByCause)) {
		waiting := causes[why]
		switch {
		case why == none:
			continue
		case why == queued && s.Trouble != "":
			waiting = causes[failing]
			waiting.Reason += s.Trouble
		case why == noSpace && s.MissingSpace > 0:
			waiting.Reason += fmt.Sprintf("; re-encoding lacks %d MiB", s.MissingSpace>>20+1) // rounded up
		}
		waiting.Bytes = a.bytesByCause[why]
		a.Waiting = append(a.Waiting, waiting)
	}
}

// record tells whether a file lies at or below the path. If the file also follows the path's redundancy, record
// adds its size to Sizes.
func (a *account) record(file *fsm.File) bool {
	if !file.Within(a.path) {
		return false
	}
	if !file.OwnReplication && !slices.ContainsFunc(a.excepted, file.Within) {
		a.Sizes[file.Replication] += file.Size
	}
	return true
}

// addForm adds a chunk to byData and PairBytes, where it belongs. The chunk counts with the code of its stripe, or
// with form, the redundancy that it is to get, if stripe is nil.
func (a *account) addForm(c *fsm.Chunk, want wantedStorage, form dfs.Redundancy, stripe *fsm.Stripe) {
	if !dfs.Codable(c.Size) {
		return
	}
	if stripe != nil {
		form = stripe.Code()
	}
	if want.code == a.code && form.Parity == a.code.Parity {
		a.byData[form.Data] += c.Size
	}
	codeProtectsEnough := int(want.replication) <= want.code.Replication()
	if codeProtectsEnough && a.paired.makesPairs(a.paired.fit(want.code)) {
		a.PairBytes += c.Size
	}
}

// addCopies adds a chunk that is stored as replicas, with what it waits for.
func (a *account) addCopies(c *fsm.Chunk, why cause) {
	a.Bytes += c.Size
	a.Stored += c.Size * int64(len(c.Replicas))
	a.bytesByCause[why] += c.Size
}

// addGroups records a cause for each focused chunk that is due to be coded. Only the finished scan knows the cause:
// it depends on whether the chunk has found a group, and the group has found space.
func (a *account) addGroups(s *scanner) {
	add := func(all []candidate, why cause) {
		for _, c := range all {
			if c.focused {
				a.bytesByCause[why] += c.size
			}
		}
	}
	for _, g := range s.groups {
		add(g, queued)
	}
	if len(s.groups) > 0 {
		add(s.unplaced, queued) // their turn comes after the groups, whose coding frees space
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
		stored += c.Size * int64(len(c.Replicas))
		if c.Refs > 0 {
			used += c.Size
		}
	}
	a.Bytes += bytes
	a.Stored += int64(float64(stored) * float64(bytes) / float64(max(1, used)))
	if stripe.Phase == fsm.Sealed {
		a.Coded += bytes
	}
	a.bytesByCause[s.whyStriped(stripe, shards)] += bytes
}

// whyStriped returns why the chunks of a stripe are not in the form that their policy names, or none if they are.
// If several causes apply, it returns the first that it tests.
func (s *scanner) whyStriped(stripe *fsm.Stripe, shards []fsm.Chunk) cause {
	switch {
	case stripe.Phase == fsm.Encoding:
		return queued
	case s.margin(stripe, shards) < 0:
		return unreadable
	case s.State.BeingReplaced(stripe.ID), s.willReplace(stripe, shards):
		return replacing
	}
	staysNarrow := false
	if planned := s.changeOf[stripe.ID]; planned != nil { // the scan wants the stripe dissolved
		obstacle := s.obstacle(&s.Findings, planned, stripe, shards)
		if obstacle == none {
			return s.whyDissolving(stripe, shards)
		}
		if planned.why != wider {
			return obstacle
		}
		// A wider code would only save space, so its obstacle is not reported as a problem.
		staysNarrow = true
	}
	switch {
	case stripe.Phase == fsm.Dissolving:
		return s.whyDissolving(stripe, shards)
	case !s.settled(stripe, shards):
		return s.whyUnsettled(stripe, shards)
	case s.willSplit(shards, stripe.Parity):
		return splitting
	case staysNarrow:
		return narrow
	}
	return none
}

// willReplace tells whether the scan has listed a stripe for replacement, and the replacement can begin now.
func (s *scanner) willReplace(stripe *fsm.Stripe, shards []fsm.Chunk) bool {
	if _, listed := slices.BinarySearch(s.toReplace, stripe.ID); !listed || s.Partition {
		return false
	}
	return s.layOutReplacement(&s.Findings, stripe, shards, s.random) != nil
}

// whyDissolving is whyStriped for a stripe that is being turned back into replicas, or is about to be.
func (s *scanner) whyDissolving(stripe *fsm.Stripe, shards []fsm.Chunk) cause {
	switch {
	case s.count((*node).working) < slices.Max(s.replicasOf(stripe, shards)):
		return nodesDown
	case !s.replicasFit(&s.Findings, stripe, shards):
		return noSpace
	}
	return dissolving
}

// whyUnsettled is whyStriped for a sealed stripe that is not settled. Like mend, it looks for a retained node for
// each shard: first among the present holders, then among the nodes with space.
func (s *scanner) whyUnsettled(stripe *fsm.Stripe, shards []fsm.Chunk) cause {
	if s.Partition {
		return nodesDown
	}
	m := s.match(s.holders(shards, (*node).Serving), stripe.Parity, s.rackLimitToKeep(shards, stripe.Parity))
	nodesWithSpace := func(shard int) []fsm.NodeNum { return s.takers(shards[shard].Size, s.random) }
	switch {
	case m.complete() && s.cannotSeparate(m.retained, shards): // a pair cannot get onto two disks
		return noSpace
	case m.complete(): // the holders suffice, so only excess replicas are left to remove
		return trimming
	case m.extend(nodesWithSpace):
		return repairing
	case s.canEncode(stripe.Code()): // enough nodes are up for the code, so they must lack space
		return noSpace
	}
	return nodesDown
}

// willSplit tells whether the balancer will split a pair of a settled stripe, by moving one of the two shards to
// another node. It does so once the cluster has grown enough to store the stripe without pairs.
func (s *scanner) willSplit(shards []fsm.Chunk, parity uint8) bool {
	if !s.Pairs.Allowed {
		return false // then a settled stripe has no pairs
	}
	// The balancer pauses until all nodes that count are working. It does not wait for a Healed node, which is down
	// and whose chunks have their replicas elsewhere.
	working := slices.DeleteFunc(slices.Clone(s.all), func(n *node) bool { return !n.working() })
	required := s.count(func(n *node) bool { return n.counts && !n.Healed })
	if len(working) != required {
		return false
	}
	for shard, holders := range s.holders(shards, (*node).Live) {
		from := s.nodes[holders[0]] // the only holder, since the stripe is settled
		if s.shouldSplit(from, shards, parity) && s.moveTarget(working, from, shards, shard, parity, noSlack) != nil {
			return true
		}
	}
	return false
}
