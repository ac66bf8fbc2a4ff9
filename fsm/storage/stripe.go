package storage

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file keeps the stripes of erasure coding. BeginStripe allocates the parity chunks, and DataNodes compute
// them. In an audit, a DataNode then reads all shards and verifies the parity by decoding. SealStripeAt records
// that success, after which the leader may delete all replicas of each shard but one. To return to plain
// replication, DissolveStripe has the replicas made again, and DropStripe then frees the parity.

// Phase is how far a stripe has come. It only advances.
type Phase uint8

// The phases, in snapshots as these numbers.
const (
	Encoding   Phase = 1 // its parity is being computed, and protects nothing yet
	Sealed     Phase = 2 // an audit has verified its parity, and one replica of each shard is enough
	Dissolving Phase = 3 // its chunks get their replicas back; the parity still protects them
)

// Stripe is a group of data chunks and the parity chunks computed from them. Both kinds are its shards. No
// shard becomes garbage while the stripe exists, even if no file uses it, because it is needed to reconstruct
// the others. Chunk.Refs does not include that use. The state does not record which replica of a shard is kept:
// any choice on distinct disks is as good. A Stripe in a chunk map is replaced, never changed.
type Stripe struct {
	ID     dfs.ChunkID // that of its first parity chunk; the others follow it
	Data   []dfs.ChunkID
	Unused int64 // the clock when the first data chunk lost its last reference; 0 before
	Parity uint8 // how many parity chunks there are
	Phase  Phase
	// Replaces is the ID of the old stripe that protects the data chunks until this stripe is sealed; 0 for
	// none. Until then, looking up a data chunk finds the old stripe. Sealing this stripe drops the old one.
	Replaces dfs.ChunkID
}

// Code returns the erasure code of the stripe.
func (s *Stripe) Code() dfs.Redundancy {
	return dfs.Redundancy{Data: uint8(len(s.Data)), Parity: s.Parity}
}

// Shards returns the data chunks and then the parity chunks.
func (s *Stripe) Shards() []dfs.ChunkID {
	shards := append(make([]dfs.ChunkID, 0, len(s.Data)+int(s.Parity)), s.Data...)
	for i := range dfs.ChunkID(s.Parity) {
		shards = append(shards, s.ID+i)
	}
	return shards
}

func (s *Stripe) parityChunks() []dfs.ChunkID { return s.Shards()[len(s.Data):] }

// stripeTable holds the stripes, and finds them by their shards.
type stripeTable struct {
	byID        ordered.Map[dfs.ChunkID, *Stripe]
	byData      ordered.Map[dfs.ChunkID, dfs.ChunkID] // from a data chunk to the ID of its stripe
	encoding    ordered.Map[dfs.ChunkID, struct{}]    // the few that are not sealed yet
	replacement ordered.Map[dfs.ChunkID, dfs.ChunkID] // from Stripe.Replaces to the ID of the new stripe
}

func newStripeTable() stripeTable {
	return stripeTable{
		byID:        ordered.NewMap[dfs.ChunkID, *Stripe](),
		byData:      ordered.NewMap[dfs.ChunkID, dfs.ChunkID](),
		encoding:    ordered.NewMap[dfs.ChunkID, struct{}](),
		replacement: ordered.NewMap[dfs.ChunkID, dfs.ChunkID](),
	}
}

func (t stripeTable) copy() stripeTable {
	return stripeTable{t.byID.Copy(), t.byData.Copy(), t.encoding.Copy(), t.replacement.Copy()}
}

// The bytes that a stripe takes in memory, and what each of its data chunks adds, with their entries in the trees.
const (
	stripeBytes    = 104
	dataShardBytes = 44
)

// ChunkBytes estimates the memory that the chunks and their stripes take.
func (l *ChunkMap) ChunkBytes() int64 {
	return l.Chunks.Bytes() + int64(l.stripes.byID.Len())*stripeBytes + int64(l.stripes.byData.Len())*dataShardBytes
}

// of returns the stripe that has the chunk as a shard, nil for none.
func (t *stripeTable) of(id dfs.ChunkID) *Stripe {
	if t.byID.Len() == 0 {
		return nil
	}
	if stripeID, isData := t.byData.Get(id); isData {
		id = stripeID // the first step of the loop finds it
	}
	// Parity chunks have no index. Parity chunk i has the ID of its stripe plus i, so search backwards for the stripe.
	for back := range dfs.ChunkID(dfs.MaxParityShards) {
		if s, ok := t.byID.Get(id - back); ok && back < dfs.ChunkID(s.Parity) {
			return s
		}
	}
	return nil
}

// set adds a stripe, or stores a changed copy of one. The data chunks of a replacement are not entered in
// byData, because they belong to the old stripe until the replacement is sealed.
func (t *stripeTable) set(s *Stripe) {
	_, known := t.byID.Load(s.ID, s) // Load is a Set that is faster for ascending keys
	if s.Replaces != 0 {
		t.replacement.Set(s.Replaces, s.ID)
	} else if !known {
		for _, id := range s.Data {
			t.byData.Load(id, s.ID)
		}
	}
	if s.Phase == Encoding {
		t.encoding.Set(s.ID, struct{}{})
	} else {
		t.encoding.Delete(s.ID)
	}
}

func (t *stripeTable) delete(s *Stripe) {
	t.byID.Delete(s.ID)
	t.encoding.Delete(s.ID)
	if s.Replaces != 0 {
		t.replacement.Delete(s.Replaces)
		return
	}
	for _, id := range s.Data {
		t.byData.Delete(id)
	}
}

// unsealed returns the stripes in the phase Encoding.
func (t *stripeTable) unsealed() (all []*Stripe) {
	for id := range t.encoding.Scan {
		all = append(all, t.of(id))
	}
	return all
}

// BeginStripe allocates parity chunks for data chunks, and returns the ID of their stripe.
func (l *ChunkMap) BeginStripe(data []dfs.ChunkID, parity uint8) (dfs.ChunkID, error) {
	s := &Stripe{Data: data, Parity: parity, Phase: Encoding}
	if len(data) > dfs.MaxDataShards || !s.Code().Coded() {
		return 0, dfs.Errorf(dfs.Invalid, "%d+%d is not an erasure code", len(data), parity)
	}
	sizes := make([]int64, len(data))
	for i, id := range data {
		c, _ := l.Chunks.Get(id)
		sizes[i] = int64(c.Size)
		switch {
		case !l.Committed(id):
			return 0, dfs.Errorf(dfs.Conflict, "chunk %s belongs to no file", id)
		case !dfs.Codable(sizes[i]):
			return 0, dfs.Errorf(dfs.Invalid, "chunk %s cannot be coded: it has %d bytes", id, c.Size)
		case l.stripes.of(id) != nil || slices.Contains(data[:i], id):
			return 0, dfs.Errorf(dfs.Conflict, "chunk %s is in a stripe already", id)
		}
	}
	return l.addStripe(s, sizes), nil
}

// addStripe allocates the parity of a new stripe whose data chunks have these sizes.
func (l *ChunkMap) addStripe(s *Stripe, sizes []int64) dfs.ChunkID {
	s.ID = l.firstFreeID(int(s.Parity))
	l.NextChunk = s.ID + dfs.ChunkID(s.Parity)
	for id := s.ID; id < l.NextChunk; id++ {
		l.Chunks.Set(id, chunk.Chunk{Size: int32(dfs.ParitySize(sizes))})
	}
	l.stripes.set(s)
	return s.ID
}

// stripeIn returns a copy of the stripe with an ID. It fails with dfs.Conflict unless the stripe is in that
// phase.
func (l *ChunkMap) stripeIn(id dfs.ChunkID, phase Phase) (Stripe, error) {
	s, ok := l.stripes.byID.Get(id)
	if !ok || s.Phase != phase {
		return Stripe{}, dfs.Errorf(dfs.Conflict, "stripe %s was given up, or is in another phase", id)
	}
	return *s, nil
}

// holds tells whether a DataNode that is not down has itself reported the chunk.
func (l *ChunkMap) holds(num chunk.NodeNum, id dfs.ChunkID) bool {
	n, ok := l.Nodes.Present(num)
	return ok && n.Liveness != fleet.Down && l.Reader().Reported(num, id)
}

// SealStripeAt moves a stripe from Encoding to Sealed, and drops the stripe that it replaces, if any.
//
// retained[i] is the DataNode that will keep the one remaining replica of shard i, in the order of
// Stripe.Shards. It must have reported that shard, and not be down. Each shard needs a DataNode of its own,
// unless now.AllowsPairs lets one DataNode keep up to dfs.ShardsPerNode shards. checksums has the checksum of
// each parity chunk, as the audit has found it.
func (l *ChunkMap) SealStripeAt(now Moment, id dfs.ChunkID, retained []chunk.NodeNum, checksums []dfs.Checksum) error {
	s, err := l.stripeIn(id, Encoding)
	if err != nil {
		return err
	}
	shards := s.Shards()
	complete := len(retained) == len(shards) && len(checksums) == int(s.Parity)
	forbiddenPair := !now.AllowsPairs && repeats(retained)
	if !complete || forbiddenPair {
		return dfs.Errorf(dfs.Invalid, "stripe %s needs a DataNode of its own for each shard, and a checksum for each parity chunk", id)
	}
	if most := dfs.ShardsPerNode(int(s.Parity)); mostOnOneNode(retained) > most {
		return dfs.Errorf(dfs.Invalid, "no DataNode may keep more than %d of the shards of stripe %s", most, id)
	}
	for i, shard := range shards {
		if !l.holds(retained[i], shard) {
			return dfs.Errorf(dfs.Conflict, "DataNode number %d is down, or has not reported chunk %s", retained[i], shard)
		}
	}
	for i, shard := range shards[len(s.Data):] {
		c, _ := l.Chunks.Get(shard)
		c.Checksum = checksums[i]
		l.Chunks.Set(shard, c)
	}
	if s.Replaces != 0 {
		l.stripes.delete(&s) // so that set, below, enters it anew with its data chunks
		l.dropStripe(now, l.stripes.of(s.Replaces))
		s.Replaces = 0
	}
	s.Phase = Sealed
	l.stripes.set(&s)
	return nil
}

// mostOnOneNode returns the highest number of shards that have the same retained node.
func mostOnOneNode(retained []chunk.NodeNum) (most int) {
	counts := make(map[chunk.NodeNum]int, len(retained))
	for _, num := range retained {
		counts[num]++
		most = max(most, counts[num])
	}
	return most
}

// DissolveStripe moves a sealed stripe to Dissolving. From then on its chunks need their full number of replicas
// again, and are no longer reduced to one. There is no way back to Sealed.
func (l *ChunkMap) DissolveStripe(id dfs.ChunkID) error {
	s, err := l.stripeIn(id, Sealed)
	if err != nil {
		return err
	}
	s.Phase = Dissolving
	l.stripes.set(&s)
	return nil
}

// DropStripe removes a stripe and frees its parity. The length of wanted selects one of two cases:
//
//   - An empty wanted abandons a stripe that is still Encoding.
//   - Otherwise the stripe must be Dissolving, and wanted[i] is the number of replicas that data chunk i needs
//     before it can do without parity. Chunks that no file uses need none.
func (l *ChunkMap) DropStripe(now Moment, id dfs.ChunkID, wanted []uint8) error {
	phase := Dissolving
	if len(wanted) == 0 {
		phase = Encoding
	}
	s, err := l.stripeIn(id, phase)
	if err != nil {
		return err
	}
	if phase == Dissolving && len(wanted) != len(s.Data) {
		return dfs.Errorf(dfs.Invalid, "stripe %s has %d data chunks, not %d", id, len(s.Data), len(wanted))
	}
	for i, count := range wanted {
		c, _ := l.Chunks.Get(s.Data[i])
		reported := slices.DeleteFunc(c.Replicas(), func(num chunk.NodeNum) bool { return !l.holds(num, s.Data[i]) })
		if c.Refs > 0 && len(reported) < max(1, int(count)) {
			return dfs.Errorf(dfs.Conflict, "chunk %s has %d of %d replicas, and still needs its parity", s.Data[i], len(reported), count)
		}
	}
	l.dropStripe(now, &s)
	return nil
}

// dropStripe removes a stripe and its pending replacement. Shards that no file uses become garbage.
func (l *ChunkMap) dropStripe(now Moment, s *Stripe) {
	l.dropReplacement(now, s)
	l.stripes.delete(s)
	for _, id := range s.Shards() {
		if c, ok := l.Chunks.Get(id); ok {
			l.settle(now, id, &c)
		}
	}
}

// AbandonWeaker drops every unsealed stripe whose code survives fewer losses than the given replication. It cannot
// limit that to the stripes of one file, because the state has no index from a chunk to its files.
func (l *ChunkMap) AbandonWeaker(now Moment, replication int) {
	for _, s := range l.stripes.unsealed() {
		if s.Code().Replication() < replication {
			l.dropStripe(now, s)
		}
	}
}

// recordUnused updates the stripe of a chunk that has lost its last reference. A pending replacement is
// dropped, because it includes that chunk. So is the stripe itself, if it is unsealed or has no used data chunk
// left. Otherwise the stripe notes when it first had an unused chunk.
func (l *ChunkMap) recordUnused(now Moment, id dfs.ChunkID) {
	s := l.stripes.of(id)
	if s == nil {
		return
	}
	l.dropReplacement(now, s)
	switch {
	case s.Phase == Encoding || !slices.ContainsFunc(s.Data, l.hasRefs):
		l.dropStripe(now, s)
	case s.Unused == 0:
		changed := *s
		changed.Unused = now.Clock
		l.stripes.set(&changed)
	}
}

// closeStripes removes the unsealed stripes for Renew, and returns their parity chunks. Those must be kept aside
// and not deleted, because the history that is given up may have sealed the stripes.
func (l *ChunkMap) closeStripes() (parity []dfs.ChunkID) {
	for _, s := range l.stripes.unsealed() {
		l.stripes.delete(s)
		parity = append(parity, s.parityChunks()...)
	}
	return parity
}

// StripeOf returns the stripe that has the chunk as a shard, nil for none. It must not be changed.
func (r Reader) StripeOf(id dfs.ChunkID) *Stripe { return r.chunkMap.stripes.of(id) }

// StripeCount returns how many stripes there are.
func (r Reader) StripeCount() int { return r.chunkMap.stripes.byID.Len() }

// Stripes calls fn with each stripe, which must not be changed, until it returns false.
func (r Reader) Stripes(fn func(*Stripe) bool) {
	r.chunkMap.stripes.byID.Scan(func(_ dfs.ChunkID, s *Stripe) bool { return fn(s) })
}

// ShardsOf returns the data chunks of a stripe and then its parity chunks.
func (r Reader) ShardsOf(s *Stripe) []Chunk {
	ids := s.Shards()
	shards := make([]Chunk, len(ids))
	for i, id := range ids {
		shards[i], _ = r.Chunk(id)
	}
	return shards
}

// ParityHolders returns the DataNodes that hold the parity of a data chunk, and so can reconstruct it for a reader.
func (r Reader) ParityHolders(id dfs.ChunkID) (holders []chunk.NodeNum) {
	s := r.chunkMap.stripes.of(id)
	if s == nil || s.Phase == Encoding {
		return nil
	}
	for i := range dfs.ChunkID(s.Parity) {
		c, _ := r.chunkMap.Chunks.Get(s.ID + i)
		holders = c.AppendReplicas(holders)
	}
	return holders
}
