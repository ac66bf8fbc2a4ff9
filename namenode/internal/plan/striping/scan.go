package striping

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file is the scan that finds the planner's work. It first walks all files, and decides for each chunk which
// form its policies ask for. Then it walks all stripes, and finds those to repair, dissolve, replace or balance.
// doc.go explains the terms, and account.go what "accounted for" (focused) means.

// wantedStorage is what the files that use a chunk ask for it.
type wantedStorage struct {
	after   time.Duration  // the encode-after of its code
	code    dfs.Redundancy // the strongest code in the policies of those files; zero for none
	wanted  uint8          // the highest replication
	known   bool           // one of the files has a policy: it is not in the trash or the like
	due     bool           // a file whose policy names a code has been unchanged for long enough
	focused bool           // one of the files is accounted for

	focusedCode bool // a file that is accounted for has a policy that names a code
}

// with merges what two files ask for a chunk that they share. The code with more parity wins, then the wider
// code, then the shorter encode-after.
func (d wantedStorage) with(other wantedStorage) wantedStorage {
	if cmp.Or(cmp.Compare(other.code.Parity, d.code.Parity), cmp.Compare(other.code.Data, d.code.Data), cmp.Compare(d.after, other.after)) > 0 {
		d.code, d.after = other.code, other.after
	}
	d.wanted = max(d.wanted, other.wanted)
	d.known, d.due, d.focused = d.known || other.known, d.due || other.due, d.focused || other.focused
	d.focusedCode = d.focusedCode || other.focusedCode
	return d
}

// Findings is the work that a look at all files and stripes has found.
type Findings struct {
	groups     []group                // to become stripes
	narrowed   bool                   // the groups are narrower than their policies, for lack of space
	wasteful   []dfs.ChunkID          // stripes to replace: they have deleted chunks, or no space to finish dissolving
	dissolving int64                  // bytes of the extra replicas of the dissolving stripes that can finish
	amiss      []dfs.ChunkID          // stripes whose replicas need work, the lowest margin first
	changes    []*change              // stripes to dissolve, the most urgent first
	wanted     map[dfs.ChunkID]uint8  // the replication of each striped chunk, unless it is parity+1
	movable    map[fsm.NodeNum][]move // shards of stripes that need no work, by their holder
	moved      bool                   // one of those has begun to move
	toSplit    int64                  // pairs that can be split, also beyond movable

	// MissingSpace is about how many bytes of free space are lacking to re-encode what must be.
	MissingSpace int64
	// AfterCoding is how many bytes the chunks of files take on all DataNodes, at least, once all is coded that is to be.
	AfterCoding int64
}

// wantedOf returns how many replicas a data chunk needs without its stripe.
func (f *Findings) wantedOf(stripe *fsm.Stripe, id dfs.ChunkID) int {
	return cmp.Or(int(f.wanted[id]), stripe.Code().Replication())
}

// scanner looks at all files.
type scanner struct {
	*site
	Findings
	account *account // nil when only work is looked for

	shared   map[dfs.ChunkID]wantedStorage
	changed  map[dfs.ChunkID]*change // by stripe
	grouper  grouper
	unplaced []candidate // due to be coded, and in no group for lack of space
	bySpace  []*node     // where shards could move, the emptiest first; nil while none may
	random   *rand.Rand

	// Sets of stripes. An expired stripe has a chunk that was deleted more than encode-after ago. The others have a
	// chunk that would not be coded again if they were dissolved: its file has just changed (recent), or lies in the
	// trash (trashed).
	expired, recent, trashed map[dfs.ChunkID]bool

	oldestStripe map[uint8]dfs.ChunkID // by parity; nil until it is needed

	short bool // of space, so that the default of encode-after does not apply

	directory uint64        // of the last file
	policy    wantedStorage // of that directory, cached for its next file
}

// Scan looks at all files and stripes. The time it takes grows with the namespace.
func Scan(v *View) *Findings {
	s := newScanner(v)
	s.files()
	s.stripes()
	if s.awaitsSlots() {
		s.groups, s.wasteful, s.changes, s.MissingSpace = nil, nil, nil, 0
	}
	return &s.Findings
}

func newScanner(v *View) *scanner {
	s := &scanner{site: newSite(v), shared: make(map[dfs.ChunkID]wantedStorage), changed: make(map[dfs.ChunkID]*change)}
	s.wanted, s.movable = make(map[dfs.ChunkID]uint8), make(map[fsm.NodeNum][]move)
	s.expired, s.recent, s.trashed = make(map[dfs.ChunkID]bool), make(map[dfs.ChunkID]bool), make(map[dfs.ChunkID]bool)
	s.bySpace = s.byFill()
	s.short = s.shortOfSpace()
	s.random = rand.New(rand.NewPCG(1, 2)) // a fixed seed makes a scan repeatable
	return s
}

func (s *scanner) files() {
	s.chunks(s.evaluate, s.account != nil)
	s.placeGroups(s.grouper.finish())
}

// chunks visits each chunk in use once. Unless all is set, it skips the chunks whose size cannot be coded. Shared
// chunks come last, when the demands of all their files are known.
func (s *scanner) chunks(visit func(*fsm.Chunk, wantedStorage), all bool) {
	for file := range s.State.WalkDistinct {
		d := s.wantedOf(file)
		for i := range file.Contents {
			switch c := &file.Contents[i]; {
			case !dfs.Codable(c.Size) && !all: // skipped
			case c.Refs > 1: // shared: visited below
				if other, seen := s.shared[c.ID]; seen {
					s.shared[c.ID] = d.with(other)
				} else {
					s.shared[c.ID] = d
				}
			default:
				visit(c, d)
			}
		}
		s.grouper.endFile()
	}
	for _, id := range slices.Sorted(maps.Keys(s.shared)) {
		c, _ := s.State.Chunk(id)
		visit(&c, s.shared[id])
	}
	s.grouper.endFile()
}

// wantedOf returns what one file asks for its chunks. It also records the file in the account, if there is one.
func (s *scanner) wantedOf(file *fsm.File) wantedStorage {
	if file.Under != s.directory {
		policy, known := s.State.PolicyIn(file.Under)
		s.directory, s.policy = file.Under, wantedStorage{known: known, after: policy.EncodeAfter()}
		if r := policy.Redundancy(); r.Coded() {
			s.policy.code = r
			s.policy.due = s.short && policy.EncodesEarly()
		}
	}
	d := s.policy
	d.wanted = uint8(file.Replication)
	d.due = d.due || d.code.Coded() && s.age(file.MTime) >= d.after
	d.focused = s.account != nil && s.account.record(file)
	d.focusedCode = d.focused && d.code.Coded()
	return d
}

// evaluate decides what is to become of a chunk.
func (s *scanner) evaluate(c *fsm.Chunk, d wantedStorage) {
	target := dfs.Copies(int(d.wanted))
	stripe := s.State.StripeOf(c.ID)
	spread := stripe == nil && s.mustStaySpread(c, d.code)
	if code := s.spreadIf(spread).fit(d.code); code.Coded() && int(d.wanted) <= code.Replication() && dfs.Codable(c.Size) {
		target = code
	}
	if target.Coded() { // target is now the form that the chunk should have
		s.AfterCoding += c.Size * int64(target.Data+target.Parity) / int64(target.Data)
	} else {
		s.AfterCoding += c.Size * int64(min(int(d.wanted), len(c.Replicas)))
	}
	if d.focused {
		s.account.addForm(c, d, target, stripe)
	}
	if stripe != nil {
		s.evaluateShard(c, d, target, stripe)
		return
	}
	if !target.Coded() && !d.focused {
		return
	}
	why := s.whyCopies(c, d, target)
	if why == queued && s.grouper.add(candidate{c.ID, c.Size, target, d.focused, spread}) {
		why = none // its group decides
	}
	if d.focused {
		s.account.addCopies(c, why)
	}
}

// whyCopies tells why a chunk that is in no stripe is not stored as its policy says; none if it is.
func (s *scanner) whyCopies(c *fsm.Chunk, d wantedStorage, target dfs.Redundancy) cause {
	live, wanted := len(s.those(c.Replicas, (*node).Live)), int(d.wanted)
	switch {
	case live == 0:
		return unreadable
	case target.Coded() && !d.due:
		return recent
	case target.Coded() && !s.possible(target):
		return nodesDown
	case live < wanted && s.canHold(c, wanted) && !s.Partition:
		return repairing
	case live < wanted && (s.Partition || s.count((*node).Serving) < wanted):
		return nodesDown
	case target.Coded(): // a stripe may fit where a further replica does not
		return queued
	case live < wanted:
		return noSpace
	case live > wanted && s.Partition:
		return nodesDown
	case live > wanted:
		return trimming
	case !d.focusedCode, !s.fit(d.code).Coded(): // no code is asked for, or the cluster is too small for any
		return none
	case !dfs.Codable(c.Size):
		return uncodable
	case wanted <= d.code.Replication(): // only mustStaySpread can have ruled the code out
		return rackSafety
	}
	return replication
}

// evaluateShard is evaluate for a chunk in a stripe. It asks for the stripe to be dissolved if the stripe's code
// is not what the chunk's files want.
func (s *scanner) evaluateShard(c *fsm.Chunk, d wantedStorage, target dfs.Redundancy, stripe *fsm.Stripe) {
	code := stripe.Code()
	if int(d.wanted) != code.Replication() {
		s.wanted[c.ID] = d.wanted
	}
	if d.focused {
		s.account.striped[stripe.ID] += c.Size
	}
	switch {
	case int(d.wanted) > code.Replication(): // the code protects too little
		s.wish(stripe, raised, target)
	case !d.known: // no file with a policy uses the chunk
		s.trashed[stripe.ID] = true
	// The policy names replicas, another parity, or a narrower code.
	case !d.code.Coded() || d.code.Parity != code.Parity || d.code.Data < code.Data:
		s.wish(stripe, policy, target)
	case target.Data > code.Data:
		s.wish(stripe, wider, target)
	}
	if target.Coded() && !d.due {
		s.recent[stripe.ID] = true
	}
	// Unused is when the first of its chunks was deleted, or 0.
	if stripe.Unused != 0 && s.age(time.UnixMilli(stripe.Unused)) >= d.after {
		s.expired[stripe.ID] = true
	}
}

// stripes looks at the replicas of all stripes.
func (s *scanner) stripes() {
	margins := make(map[dfs.ChunkID]int)
	for stripe := range s.State.Stripes {
		shards := s.State.ShardsOf(stripe)
		settled := stripe.Phase == fsm.Sealed && s.settled(stripe, shards)
		switch stripe.Phase {
		case fsm.Sealed:
			s.evaluateDeleted(stripe, shards)
			if !settled {
				s.evaluatePlacement(stripe, shards)
			}
		case fsm.Dissolving:
			s.evaluateDissolving(stripe, shards)
		}
		c := s.changed[stripe.ID]
		if c != nil {
			c.margin = s.margin(stripe, shards)
			s.changes = append(s.changes, c)
		}
		switch {
		case !settled:
			s.amiss, margins[stripe.ID] = append(s.amiss, stripe.ID), s.margin(stripe, shards)
		default:
			s.offer(stripe, shards)
		}
	}
	slices.SortStableFunc(s.amiss, func(a, b dfs.ChunkID) int { return cmp.Compare(margins[a], margins[b]) })
	slices.SortStableFunc(s.changes, func(a, b *change) int { return cmp.Or(cmp.Compare(b.why, a.why), cmp.Compare(a.margin, b.margin)) })
	s.admit()
}

// evaluateDissolving checks that the replicas of a dissolving stripe still fit. If they do not, it has the stripe
// replaced by a new one. If they do, it adds their bytes to s.dissolving.
func (s *scanner) evaluateDissolving(stripe *fsm.Stripe, shards []fsm.Chunk) {
	counts := s.replicasOf(stripe, shards)
	switch {
	// It cannot finish whatever the space: a chunk is unreadable, or there are too few nodes.
	case s.margin(stripe, shards) < 0, s.count((*node).working) < slices.Max(counts):
	case !s.replicasFit(&s.Findings, stripe, shards):
		s.wasteful = append(s.wasteful, stripe.ID)
	default:
		for i, count := range counts {
			s.dissolving += shards[i].Size * int64(max(0, count-1))
		}
	}
}

// settled tells whether each shard has just one live replica, where it should be.
func (s *site) settled(stripe *fsm.Stripe, shards []fsm.Chunk) bool {
	limit := s.rackLimitToReach(shards, stripe.Parity)
	retained := make([]*node, 0, len(shards))
	for i := range shards {
		for _, num := range shards[i].Replicas {
			if n := s.nodes[num]; n != nil && n.Live() {
				retained = append(retained, n)
			}
		}
		// Each shard must have added exactly one node.
		if len(retained) != i+1 || !retained[i].Serving() || !s.apart(retained[:i], retained[i], stripe.Parity, limit) {
			return false
		}
	}
	return true
}

// apart tells whether a node may keep a shard, given the retained nodes of the other shards: its rack must be
// below the limit, and the node must have a free slot.
func (s *site) apart(retained []*node, n *node, parity uint8, limit int) bool {
	onRack, onNode := 0, 0
	for _, retainedNode := range retained {
		if retainedNode.Rack == n.Rack {
			onRack++
		}
		if retainedNode == n {
			onNode++
		}
	}
	return onRack < limit && (onNode == 0 || n.keepsPairs() && onNode < dfs.ShardsPerNode(int(parity)))
}
