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
	bound   time.Duration // from asking the retained replicas to giving the replica up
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
	rejections []string // one reason for each retaining node that has not
	err        error    // the result
}

// decided tells whether enough retained replicas have confirmed, or too many have not.
func (t *trim) decided() bool {
	return t.confirmed >= t.Keep || len(t.Retained)-len(t.rejections) < t.Keep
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
			if one.err = t.keeps.mark(want.ID); one.err == nil {
				marked = append(marked, one)
			}
		}
	}
	requestedAt := time.Now()
	t.confirm(ctx, marked, func(confirmed []*trim) { t.remove(confirmed, requestedAt) })
	for _, one := range marked {
		t.keeps.unmark(one.Chunk) // not before it is given up
	}
	errs := make([]error, len(trims))
	for i, one := range trims {
		errs[i] = one.err
	}
	return errs
}

// remove deletes the replicas of trims that have enough confirmations, which were requested at requestedAt. It
// skips a trim whose fence fails or whose confirmations are too old, and sets its error.
func (t *trimmer) remove(trims []*trim, requestedAt time.Time) {
	allowed := func(one *trim) bool {
		one.err = one.fence()
		if took := time.Since(requestedAt); one.err == nil && took >= t.bound {
			one.err = dfs.Errorf(dfs.Timeout, "the remaining replicas of chunk %s were confirmed %s ago, and a confirmation is valid for %s", one.Chunk, took, t.bound)
		}
		return one.err == nil
	}
	trims = slices.DeleteFunc(trims, func(one *trim) bool { return !allowed(one) })
	for i, err := range t.store.RemoveTogether(chunksOf(trims)) {
		one := trims[i]
		if errors.Is(err, chunkstore.ErrAlone) { // the batch has left this chunk out, so remove it singly
			if !allowed(one) {
				continue
			}
			err = t.store.Remove(one.Chunk)
		}
		switch {
		case err == nil:
			t.store.Hurry() // report the removal in an early heartbeat
			t.metrics.trimmed.Inc()
			t.log.Debug("a replica has been given up", "chunk", one.Chunk, "bytes", one.Size)
		case dfs.CodeOf(err) != dfs.NotFound: // else it was deleted or quarantined meanwhile
			one.err = err
		}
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
	held         []protocol.ChunkInfo
	err          error
}

// confirm asks all retaining nodes at once, and passes each trim to remove as soon as it has enough confirmations.
// So a node that hangs delays only the trims that need it. A trim with too few confirmations gets an error.
func (t *trimmer) confirm(ctx context.Context, trims []*trim, remove func([]*trim)) {
	byRetainedNode, queries := make(map[protocol.Target][]*trim), 0
	for _, one := range trims {
		for _, retainedNode := range one.Retained {
			byRetainedNode[retainedNode] = append(byRetainedNode[retainedNode], one)
			queries++
		}
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, t.bound)
	defer cancel() // before the wait
	verdicts := make(chan verdict, queries)
	for retainedNode, all := range byRetainedNode {
		asking.Go(func() {
			for some := range slices.Chunk(all, protocol.MaxVerifiedChunks) {
				held, err := t.ask(ctx, retainedNode, chunksOf(some))
				verdicts <- verdict{retainedNode.ID, some, held, err}
			}
		})
	}
	for undecided := len(trims); undecided > 0; {
		v := <-verdicts
		var confirmed []*trim
		for _, one := range v.trims {
			if one.decided() {
				continue
			}
			if one.record(&v); !one.decided() {
				continue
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

// checkRetained finds out whether a command to trim can be confirmed at all: by
// different nodes, none of them the one that is to give its replica up.
func checkRetained(o protocol.Command, self dfs.NodeID) error {
	if len(o.Retained) == 0 || len(o.Retained) > dfs.MaxReplication {
		return dfs.Errorf(dfs.Invalid, "the command names %d remaining replicas; 1 to %d are allowed", len(o.Retained), dfs.MaxReplication)
	}
	if o.Keep < 1 || o.Keep > len(o.Retained) {
		return dfs.Errorf(dfs.Invalid, "the command requires %d confirmations from %d remaining replicas; 1 to %d are allowed", o.Keep, len(o.Retained), len(o.Retained))
	}
	for i, retainedNode := range o.Retained {
		if _, err := dfs.ParseNodeID(string(retainedNode.ID)); err != nil {
			return err
		}
		if retainedNode.ID == self {
			return dfs.Errorf(dfs.Invalid, "the replica to remove is also listed as a remaining replica")
		}
		if slices.ContainsFunc(o.Retained[:i], func(t protocol.Target) bool { return t.ID == retainedNode.ID }) {
			return dfs.Errorf(dfs.Invalid, "%s is listed twice as a remaining replica", retainedNode.ID)
		}
	}
	return nil
}
