package leader

import (
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	adoptInterval = time.Second
	adoptShare    = 20          // looking for new chunks takes at most 1/adoptShare of the time
	adoptAtOnce   = 4           // stripes that are tried concurrently
	adoptBackoff  = time.Minute // the longest pause between tries
)

// adopter is the task that recovers erasure coding after a restore. Files that were coded after the backup was taken
// may have one replica or none, and the restored state does not know their parity. The adopter finds that parity
// among the kept chunks, which are unknown chunks that the restore has retained. It has a DataNode verify the parity,
// and then adopts the stripe: it records the stripe in the state.
type adopter struct {
	*group
	repair  *Repair
	stripes *Stripes

	next     time.Time                    // no round begins before then; see adoptShare
	examined map[dfs.ChunkID]bool         // the kept chunks that a DataNode has described
	found    map[dfs.ChunkID]*foundStripe // by the ID of the stripe
}

// foundStripe is a stripe as its parity describes it.
type foundStripe struct {
	layout *protocol.Stripe
	stored map[dfs.ChunkID]dfs.Checksum // of the parity chunks that were found
	pause  time.Duration                // between tries; it doubles
	retry  time.Time
	done   bool // adopted, or found to be useless
}

// round asks the DataNodes about the kept chunks that are new, and tries to adopt the stripes that are due.
func (d *adopter) round() {
	began := time.Now()
	var anyKept bool
	d.Read(func(s *fsm.State) { anyKept = s.LastKept() != 0 })
	if !anyKept {
		d.examined, d.found = nil, nil
		return
	}
	if began.Before(d.next) {
		return
	}
	if d.examined == nil {
		d.examined = make(map[dfs.ChunkID]bool)
		d.found = make(map[dfs.ChunkID]*foundStripe)
	}
	state := d.Freeze()
	unexamined := d.unexamined(state)
	d.next = began.Add(adoptShare * time.Since(began))
	book := addresses(state.Nodes())
	for num, ids := range unexamined {
		d.describe(book[num], ids)
	}
	var work errgroup.Group
	work.SetLimit(adoptAtOnce)
	for _, f := range d.due(state) {
		work.Go(func() error { return d.try(f) })
	}
	if err := work.Wait(); err != nil && d.ctx.Err() == nil {
		d.logger.Warn("parity from before the restore cannot be adopted yet", "error", err)
	}
	maps.DeleteFunc(d.found, func(_ dfs.ChunkID, f *foundStripe) bool { return f.done })
}

// upHolders returns the DataNodes that hold a chunk and are up.
func upHolders(s *fsm.State, id dfs.ChunkID) []fsm.NodeNum {
	return slices.DeleteFunc(s.Holders(id), func(num fsm.NodeNum) bool {
		node, known := s.NodeByNum(num)
		return !known || node.Liveness != fsm.Up
	})
}

// unexamined returns the chunks that each DataNode is to be asked about.
func (d *adopter) unexamined(s *fsm.State) map[fsm.NodeNum][]dfs.ChunkID {
	byNode := make(map[fsm.NodeNum][]dfs.ChunkID)
	s.KeptAfter(0, func(k fsm.KeptChunk) bool {
		if d.examined[k.ID] {
			return true
		}
		if holders := upHolders(s, k.ID); len(holders) > 0 {
			byNode[holders[0]] = append(byNode[holders[0]], k.ID)
		}
		return true
	})
	return byNode
}

// describe asks a DataNode which of some chunks are parity, and adds their stripes to d.found. After a failure, the
// next round asks again.
func (d *adopter) describe(node protocol.Target, ids []dfs.ChunkID) {
	for batch := range slices.Chunk(ids, protocol.MaxContents) {
		reply, err := d.dataNodes.Examine(d.ctx, node, protocol.ContentRequest{IDs: batch, Describe: true})
		if err != nil {
			d.logger.Debug("a DataNode cannot describe its retained chunks", "datanode", node.ID, "error", err)
			return
		}
		for i, c := range reply.Chunks {
			d.examined[batch[i]] = c.Error == nil
			isParity := c.Stripe != nil
			if !isParity || c.Stripe.Data < 1 || c.Stripe.Data >= len(c.Stripe.Shards) { // or an impossible layout
				continue
			}
			f := d.found[c.Stripe.ID()]
			if f == nil {
				f = &foundStripe{layout: c.Stripe, stored: make(map[dfs.ChunkID]dfs.Checksum)}
				d.found[c.Stripe.ID()] = f
			}
			f.stored[batch[i]] = c.Stored.CRC32C
		}
	}
}

// due returns the stripes to try now: first those with an unreadable chunk, then the newest.
func (d *adopter) due(s *fsm.State) []*foundStripe {
	var urgent, others []*foundStripe
	unreadable := func(shard protocol.Shard) bool { return len(upHolders(s, shard.ID)) == 0 }
	ids := slices.Sorted(maps.Keys(d.found))
	for _, id := range slices.Backward(ids) {
		switch f := d.found[id]; {
		case time.Now().Before(f.retry): // not yet
		case slices.ContainsFunc(f.layout.Shards[:f.layout.Data], unreadable):
			urgent = append(urgent, f)
		default:
			others = append(others, f)
		}
	}
	return append(urgent, others...)
}

// try attempts to adopt a stripe, and schedules the next attempt. It returns only unexpected errors: dfs.Conflict
// means "not yet", and dfs.Invalid means "never".
func (d *adopter) try(f *foundStripe) error {
	err := d.adopt(f)
	f.done = err == nil || dfs.CodeOf(err) == dfs.Invalid
	f.pause = min(2*f.pause+adoptInterval, adoptBackoff)
	f.retry = time.Now().Add(f.pause)
	if f.done || dfs.CodeOf(err) == dfs.Conflict {
		return nil
	}
	return err
}

// adopt has a DataNode compute the checksums of a stripe's parity, and records the stripe if they match the chunks
// that were found. It returns dfs.Invalid for a stripe that can never be adopted.
func (d *adopter) adopt(f *foundStripe) (err error) {
	command := f.command()
	var verifier protocol.Target
	d.Read(func(s *fsm.State) {
		if err = s.CheckAdoption(command.Data, command.Parity); err == nil {
			verifier, err = f.locate(s)
		}
	})
	if err != nil {
		return err
	}
	// With a Stripe in place of IDs, the reply describes the parity chunks that the DataNode has computed.
	reply, err := d.dataNodes.Examine(d.ctx, verifier, protocol.ContentRequest{IDs: []dfs.ChunkID{}, Stripe: f.layout})
	if err != nil {
		return dfs.Errorf(dfs.Unavailable, "DataNode %s cannot prove stripe %s: %w", verifier.ID, f.layout.ID(), err)
	}
	for i := range command.Parity {
		parity := &command.Parity[i]
		parity.Checksum = reply.Chunks[i].Stored.CRC32C
		if stored, found := f.stored[parity.ID]; found && stored != parity.Checksum {
			return dfs.Errorf(dfs.Invalid, "chunk %s is not the parity that it describes", parity.ID)
		}
	}
	if _, err := d.Propose(d.ctx, command, fsm.RequestInfo{}); err != nil {
		return err
	}
	d.repair.Unsettle()
	d.stripes.Changed()
	return nil
}

func (f *foundStripe) command() *fsm.AdoptStripe {
	var shards []fsm.StoredChunk
	for _, shard := range f.layout.Shards {
		shards = append(shards, fsm.StoredChunk{ID: shard.ID, Size: shard.Size, Checksum: shard.CRC32C})
	}
	return &fsm.AdoptStripe{Data: shards[:f.layout.Data], Parity: shards[f.layout.Data:]}
}

// locate fills in f.layout with the holders of all shards, and the checksums of the parity. It returns the DataNode
// that is to verify the stripe, which is a holder of parity.
func (f *foundStripe) locate(s *fsm.State) (verifier protocol.Target, _ error) {
	book := addresses(s.Nodes())
	for i := range f.layout.Shards {
		shard := &f.layout.Shards[i]
		holders := upHolders(s, shard.ID)
		shard.Holders = book.of(holders[:min(len(holders), protocol.MaxShardHolders)])
		if i < f.layout.Data || len(holders) == 0 {
			continue
		}
		sum, found := f.stored[shard.ID]
		if !found {
			return verifier, dfs.Errorf(dfs.Conflict, "chunk %s has not described itself as parity", shard.ID)
		}
		shard.CRC32C = sum
		verifier = shard.Holders[0]
	}
	if verifier.ID == "" {
		return verifier, dfs.Errorf(dfs.Conflict, "no holder of the parity of stripe %s is up", f.layout.ID())
	}
	return verifier, nil
}
