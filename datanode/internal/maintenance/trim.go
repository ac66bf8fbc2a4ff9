package maintenance

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

const (
	// trimBound is how long a node may still remove its replica after it began to ask for confirmations; see
	// keeps.
	trimBound = 5 * time.Second

	maxConfirmation = 64 << 10 // bytes of a retaining node's response
)

// trimmer removes excess replicas, once enough of the nodes that are to retain theirs have reread and confirmed
// them. keep.go explains why that is safe.
type trimmer struct {
	self    dfs.NodeID
	store   *chunkstore.Store
	keeps   *keeps
	peers   *peer.Client
	bound   time.Duration // trimBound
	metrics *metrics
	log     hclog.Logger
}

func newTrimmer(config Config, store *chunkstore.Store, keeps *keeps, peers *peer.Client, metrics *metrics, log hclog.Logger) *trimmer {
	return &trimmer{
		self: config.Self, store: store, keeps: keeps, peers: peers, bound: trimBound, metrics: metrics, log: log.Named("trim"),
	}
}

// trim is a command to trim, and how far it has come.
type trim struct {
	protocol.Command
	fence func() error // fails when the command is void: its leader was replaced, or it has expired

	confirmed  int      // retaining nodes that have confirmed; Command.Keep are needed
	rejections []string // one reason for each retaining node that has refused or failed
	err        error    // the result
}

// decided tells whether the trim has enough confirmations, or so many rejections that it can no longer get enough.
func (t *trim) decided() bool {
	possible := len(t.Retained) - len(t.rejections)
	return t.confirmed >= t.Keep || possible < t.Keep
}

// trim removes this node's replicas of different chunks, and returns an error or nil for each. A chunk that the
// node does not hold counts as done. When a trim fails, the replica stays. It fails with Conflict when the replica
// differs from the command, is promised to another node, or gets too few confirmations; with Timeout when the
// confirmations took too long; and with the error of its fence, which is checked last.
func (t *trimmer) trim(ctx context.Context, trims ...*trim) []error {
	var marked []*trim
	for _, one := range trims {
		want := infoOf(one.Command)
		switch held, ok := t.store.Stat(want.ID); {
		case !ok: // not held, so there is nothing to do
		case held != want:
			one.err = dfs.Errorf(dfs.Conflict, "chunk %s is held with other content (%d bytes, CRC-32C %s; %d, %s were to be removed)",
				want.ID, held.Size, held.CRC32C, want.Size, want.CRC32C)
		default:
			one.err = t.keeps.mark(want.ID)
			if one.err == nil {
				marked = append(marked, one)
			}
		}
	}
	requestedAt := time.Now()
	t.confirm(ctx, marked, func(confirmed []*trim) { t.remove(confirmed, requestedAt) })
	for _, one := range marked {
		t.keeps.unmark(one.Chunk) // only now: a replica must stay marked as long as it may be removed
	}
	errs := make([]error, len(trims))
	for i, one := range trims {
		errs[i] = one.err
	}
	return errs
}

// remove deletes the replicas of trims that have enough confirmations, which were requested at requestedAt. It
// skips a trim that recheck refuses. It sets the error of each trim, and filters the slice trims in place.
func (t *trimmer) remove(trims []*trim, requestedAt time.Time) {
	trims = slices.DeleteFunc(trims, func(one *trim) bool {
		t.recheck(one, requestedAt)
		return one.err != nil
	})
	for i, err := range t.store.RemoveTogether(chunksOf(trims)) {
		one := trims[i]
		if errors.Is(err, chunkstore.ErrAlone) { // the batch has left this chunk out, so remove it singly
			t.recheck(one, requestedAt) // the earlier removals have taken time
			if one.err != nil {
				continue
			}
			err = t.store.Remove(one.Chunk)
		}
		switch {
		case err == nil:
			t.store.Hurry() // report the removal in an early heartbeat
			t.metrics.trimmed.Inc()
			t.log.Debug("a replica has been given up", "chunk", one.Chunk, "bytes", one.Size)
		case dfs.CodeOf(err) == dfs.NotFound: // deleted or quarantined meanwhile, which counts as done
		default:
			one.err = err
		}
	}
}

// recheck is the last check before a removal. It sets the error of the trim if the fence fails, or if the
// confirmations are too old.
func (t *trimmer) recheck(one *trim, requestedAt time.Time) {
	one.err = one.fence()
	if one.err != nil {
		return
	}
	if age := time.Since(requestedAt); age >= t.bound {
		one.err = dfs.Errorf(dfs.Timeout, "the remaining replicas of chunk %s were confirmed %s ago, and a confirmation is valid for %s", one.Chunk, age, t.bound)
	}
}

func chunksOf(trims []*trim) []dfs.ChunkID {
	ids := make([]dfs.ChunkID, len(trims))
	for i, one := range trims {
		ids[i] = one.Chunk
	}
	return ids
}

// verdict is the response of one retaining node about some trims.
type verdict struct {
	retainedNode dfs.NodeID
	trims        []*trim
	held         []protocol.ChunkInfo // the replicas that the node has found good, and promises to keep
	err          error
}

// confirm asks all retaining nodes at once, and passes each trim to remove as soon as it has enough confirmations.
// So a node that hangs delays only the trims that need it. A trim with too few confirmations gets an error.
func (t *trimmer) confirm(ctx context.Context, trims []*trim, remove func([]*trim)) {
	byRetainedNode := make(map[protocol.Target][]*trim)
	maxVerdicts := 0
	for _, one := range trims {
		for _, retainedNode := range one.Retained {
			byRetainedNode[retainedNode] = append(byRetainedNode[retainedNode], one)
			maxVerdicts++
		}
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, t.bound)
	defer cancel() // runs before asking.Wait, and ends the requests that no trim needs any more

	verdicts := make(chan verdict, maxVerdicts) // so that no sender blocks after the loop below has ended
	for retainedNode, nodeTrims := range byRetainedNode {
		asking.Go(func() {
			for group := range slices.Chunk(nodeTrims, protocol.MaxVerifiedChunks) {
				held, err := t.ask(ctx, retainedNode, chunksOf(group))
				verdicts <- verdict{retainedNode.ID, group, held, err}
			}
		})
	}
	for undecided := len(trims); undecided > 0; {
		v := <-verdicts
		var confirmed []*trim
		for _, one := range v.trims {
			if one.decided() {
				continue // earlier verdicts have decided it
			}
			one.record(&v)
			if !one.decided() {
				continue // it needs more verdicts
			}
			undecided--
			if one.confirmed >= one.Keep {
				confirmed = append(confirmed, one)
				continue
			}
			one.err = dfs.Errorf(dfs.Conflict, "chunk %s stays here, because %d of %d remaining replicas had to be confirmed, and too few were (%s)",
				one.Chunk, one.Keep, len(one.Retained), strings.Join(one.rejections, "; "))
		}
		remove(confirmed)
	}
}

// record counts a node's response as a confirmation or a rejection. A confirmation must have the size and the
// checksum that the namespace knows.
func (t *trim) record(v *verdict) {
	switch {
	case v.err != nil:
		t.rejections = append(t.rejections, string(v.retainedNode)+": "+v.err.Error())
	case !slices.Contains(v.held, protocol.ChunkInfo(infoOf(t.Command))):
		t.rejections = append(t.rejections, string(v.retainedNode)+": it does not confirm its replica, which is missing, damaged, different or about to go")
	default:
		t.confirmed++
	}
}

// ask has one retaining node reread its replicas of some chunks, and returns the replicas that it found good.
func (t *trimmer) ask(ctx context.Context, retainedNode protocol.Target, ids []dfs.ChunkID) ([]protocol.ChunkInfo, error) {
	request := peer.Request{Route: protocol.StatChunks, To: retainedNode, MaxResponse: maxConfirmation}
	var reply protocol.StatChunksReply
	if err := t.peers.Ask(ctx, request, protocol.StatChunksRequest{IDs: ids, Verify: true}, &reply); err != nil {
		return nil, err
	}
	if len(reply.Chunks) > len(ids) {
		return nil, dfs.Errorf(dfs.Conflict, "it confirms %d chunks when asked for %d", len(reply.Chunks), len(ids))
	}
	return reply.Chunks, nil
}

// checkRetained validates the retaining nodes of a command to trim. They must be distinct, be enough for the
// confirmations that the command requires, and not include this node, self.
func checkRetained(cmd protocol.Command, self dfs.NodeID) error {
	if len(cmd.Retained) == 0 || len(cmd.Retained) > dfs.MaxReplication {
		return dfs.Errorf(dfs.Invalid, "the command names %d remaining replicas; 1 to %d are allowed", len(cmd.Retained), dfs.MaxReplication)
	}
	if cmd.Keep < 1 || cmd.Keep > len(cmd.Retained) {
		return dfs.Errorf(dfs.Invalid, "the command requires %d confirmations from %d remaining replicas; 1 to %d are allowed", cmd.Keep, len(cmd.Retained), len(cmd.Retained))
	}
	for i, retainedNode := range cmd.Retained {
		if _, err := dfs.ParseNodeID(string(retainedNode.ID)); err != nil {
			return err
		}
		if retainedNode.ID == self {
			return dfs.Errorf(dfs.Invalid, "the replica to remove is also listed as a remaining replica")
		}
		if slices.ContainsFunc(cmd.Retained[:i], func(t protocol.Target) bool { return t.ID == retainedNode.ID }) {
			return dfs.Errorf(dfs.Invalid, "%s is listed twice as a remaining replica", retainedNode.ID)
		}
	}
	return nil
}
