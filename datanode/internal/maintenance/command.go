package maintenance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/internal/stripe"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	// commandQueue is how many commands may wait in a lane. What does not fit is answered with busy.
	commandQueue = protocol.MaxQueuedCommands
	deleteQueue  = 256 // each names up to protocol.MaxCommandChunks

	maxCopiesAtATime = 32 // however many disks there are
	deletesAtATime   = 1  // the disk does one after the other anyway
	trimsAtATime     = 2
	// trimsInBatch is how many chunks retained replicas are asked to read within one trimBound: on a
	// spinning disk each may cost a seek.
	trimsInBatch = 64
)

// commands carries out the commands of the leader: take queues those of a heartbeat response, and run executes
// them. Copies (with verifications), deletes, trims and stripe conversions each wait in a lane, which is a queue
// with its own workers (lane.go). So a slow copy does not hold up the deletes that free space for it.
type commands struct {
	store   *chunkstore.Store
	fetcher *fetcher
	trimmer *trimmer
	coder   *coder
	results results
	metrics *metrics
	log     hclog.Logger

	copies, deletes, trims, conversions *lane[task, command]
	urgent                              *lane[task, command] // copies and reconstructions of chunks without redundancy, which are never paced
	clients                             clientLoad
	largeRest                           float64 // replaces restFactor (pace.go) for copies and reconstructions of large chunks

	taken uint64 // commands so far; take alone uses it, and heartbeats come one at a time
}

// command is a protocol.Command with what is known of where it came from.
type command struct {
	protocol.Command
	era      chunkstore.Era // the generation and the Raft term of the leader that gave it
	received time.Time      // with a monotonic reading: no clock that is set changes its age
	number   uint64         // counts the commands that this node has taken
}

// task is the key by which a lane recognizes a command that is already queued or running.
type task struct {
	kind   string
	chunk  dfs.ChunkID
	number uint64 // of a delete: its chunks are too many to compare, and to delete them twice does no harm
}

func (o command) task() task {
	if o.Kind == protocol.CommandDelete {
		return task{kind: o.Kind, number: o.number}
	}
	return task{kind: o.Kind, chunk: o.Chunk}
}

// cost returns how much of a batch the command fills; a full batch costs dfs.BatchCost. Only copies and trims
// share a batch with other commands.
func (o command) cost() int {
	switch o.Kind {
	case protocol.CommandCopy:
		return dfs.CostOf(o.Size)
	case protocol.CommandTrim:
		return max(dfs.CostOf(o.Size), dfs.BatchCost/trimsInBatch)
	}
	return dfs.BatchCost
}

func (o command) repairsLargeChunk() bool {
	switch o.Kind {
	case protocol.CommandCopy:
		return o.Size >= disk.SmallChunk
	case protocol.CommandReconstruct:
		return o.Stripe.Shards[stripe.Index(o.Stripe, o.Chunk)].Size >= disk.SmallChunk
	}
	return false
}

// perishable tells whether the command is void after protocol.CommandLifetime.
func (o command) perishable() bool {
	return o.Kind == protocol.CommandDelete || o.Kind == protocol.CommandTrim || o.Kind == protocol.CommandTrimShards
}

// Results of commands, as /metrics shows them.
const (
	commandDone    = "done"
	commandFailed  = "failed"
	commandRefused = "refused" // not understood, or of a term that is over
	commandDropped = "dropped" // its lane was full
	commandExpired = "expired" // waited for protocol.CommandLifetime or longer
)

// voidError says why a command must not be carried out any more.
type voidError struct {
	result string
	reason string
}

func (e *voidError) Error() string { return e.reason }

func newCommands(config Config, store *chunkstore.Store, fetcher *fetcher, trimmer *trimmer, metrics *metrics, log hclog.Logger) *commands {
	copiesAtATime := func() int { return max(1, config.Copies, min(config.Copies*writableDisks(store), maxCopiesAtATime)) }
	return &commands{
		store: store, fetcher: fetcher, trimmer: trimmer, metrics: metrics, log: log.Named("orders"),
		largeRest:   restFactorOf(config.RepairShare),
		copies:      newGrowingLane[task, command](commandQueue, copiesAtATime),
		urgent:      newGrowingLane[task, command](commandQueue, copiesAtATime),
		deletes:     newLane[task, command](deleteQueue, deletesAtATime),
		trims:       newLane[task, command](commandQueue, trimsAtATime),
		conversions: newLane[task, command](protocol.MaxStripeCommands, conversionsAtATime),
	}
}

// writableDisks counts the disks that can take a copy.
func writableDisks(store *chunkstore.Store) int {
	count := 0
	for _, v := range store.Volumes() {
		if v.Obstacle == "" && !v.Draining {
			count++
		}
	}
	return count
}

// lane returns the lane in which a command waits.
func (o *commands) lane(item protocol.Command) *lane[task, command] {
	switch item.Kind {
	case protocol.CommandDelete:
		return o.deletes
	case protocol.CommandTrim, protocol.CommandTrimShards:
		return o.trims
	case protocol.CommandEncode, protocol.CommandAudit, protocol.CommandSalvage:
		return o.conversions
	}
	if item.Urgent {
		return o.urgent
	}
	return o.copies
}

// take puts the commands of a response into their lanes. It does not wait.
func (o *commands) take(era chunkstore.Era, list []protocol.Command) {
	received := time.Now()
	dropped := 0
	for _, item := range list {
		if err := checkCommand(item, o.trimmer.self); err != nil {
			o.count(item.Kind, commandRefused)
			o.reject(&item, protocol.ResultFailed, err)
			o.log.Warn("a command from the leader is refused", "kind", item.Kind, "chunk", item.Chunk, "error", err)
			continue
		}
		o.taken++
		next := command{Command: item, era: era, received: received, number: o.taken}
		err := o.lane(item).enter(next.task(), next)
		if err != nil {
			o.reject(&item, protocol.ResultBusy, err)
		}
		if errors.Is(err, errLaneFull) {
			dropped++
			o.count(item.Kind, commandDropped)
		}
	}
	if dropped > 0 {
		o.log.Warn("too many commands at once; some are left to the leader to send again", "dropped", dropped)
	}
}

// run carries out commands until ctx ends, and waits for what is under way.
func (o *commands) run(ctx context.Context) {
	var lanes sync.WaitGroup
	for _, l := range []*lane[task, command]{o.urgent, o.copies, o.deletes, o.trims, o.conversions} {
		pace := &pacer{clients: &o.clients}
		lanes.Go(func() {
			l.runBatches(ctx, command.cost, func(batch []command) {
				pace.do(ctx, o.restFactor(l, batch), func() { o.carryOut(ctx, batch...) })
			})
		})
	}
	lanes.Wait()
}

// restFactor returns the length of the pause that a busy node makes after a batch, as a multiple of the batch's
// duration.
func (o *commands) restFactor(from *lane[task, command], batch []command) float64 {
	switch {
	case from == o.urgent:
		return 0 // no pause
	case from == o.copies && slices.ContainsFunc(batch, command.repairsLargeChunk):
		return o.largeRest
	}
	return restFactor
}

// carryOut carries out a batch, and counts and keeps the result of each command.
func (o *commands) carryOut(ctx context.Context, batch ...command) {
	if ctx.Err() != nil {
		return // the node is being closed
	}
	failed := 0
	results := make([]protocol.CommandResult, len(batch))
	for i, err := range o.execute(ctx, batch, results) {
		next, result := &batch[i], &results[i]
		void, isVoid := errors.AsType[*voidError](err)
		switch {
		case err == nil:
			o.count(next.Kind, commandDone)
			result.Status = protocol.ResultDone
		case isVoid: // not a failure: the leader may give the command again
			result.Status = protocol.ResultBusy
			o.count(next.Kind, void.result)
			o.log.Debug("an order has become void", "kind", next.Kind, "chunk", next.Chunk, "reason", void)
		case ctx.Err() != nil: // the node is being closed, so no result is reported
			continue
		default:
			result.Status = protocol.ResultFailed
			o.count(next.Kind, commandFailed)
			if failed++; failed == 1 {
				o.log.Warn("a command from the leader failed", "kind", next.Kind, "chunk", next.Chunk, "error", err)
			}
		}
		o.results.add(&next.Command, *result, err)
		if isAboutStripe(next.Kind) { // the stripe's next step waits for it
			o.store.Hurry() // report it in an early heartbeat
		}
	}
	if failed > 1 {
		o.log.Warn("other commands of the same batch also failed", "count", failed-1)
	}
}

// fence fails with a voidError when a command must not be carried out any more: its leader was replaced, or it has
// expired. A step that cannot be undone calls fence again right before it acts, and not only when the command
// leaves its lane.
func (o *commands) fence(next command) error {
	identity := o.store.Identity()
	if now := identity.Era(); next.era.Before(now) {
		return &voidError{commandRefused, fmt.Sprintf("it is from %s, which %s has replaced", next.era, now)}
	}
	if age := time.Since(next.received); next.perishable() && age >= protocol.CommandLifetime {
		return &voidError{commandExpired, fmt.Sprintf("it arrived %s ago and is valid for %s", age, protocol.CommandLifetime)}
	}
	return nil
}

// execute runs a batch. It returns the error of each command, and puts what audits find into results.
func (o *commands) execute(ctx context.Context, batch []command, results []protocol.CommandResult) []error {
	errs := make([]error, len(batch))
	var copies []protocol.Command
	var trims []*trim
	var copiesAt, trimsAt []int // in batch
	for i, next := range batch {
		fence := func() error { return o.fence(next) }
		if isAboutStripe(next.Kind) {
			errs[i] = o.coder.execute(ctx, next.Command, fence, &results[i])
			continue
		}
		if errs[i] = fence(); errs[i] != nil {
			continue
		}
		switch next.Kind {
		case protocol.CommandCopy:
			copies, copiesAt = append(copies, next.Command), append(copiesAt, i)
		case protocol.CommandTrim:
			trims, trimsAt = append(trims, &trim{Command: next.Command, fence: fence}), append(trimsAt, i)
		case protocol.CommandVerify:
			errs[i] = o.verify(next.Command, fence)
		case protocol.CommandSalvage:
			errs[i] = o.salvage(ctx, next.Command)
		case protocol.CommandDelete:
			errs[i] = o.delete(ctx, next.Chunks, fence)
		default:
			errs[i] = dfs.Errorf(dfs.Internal, "a command of the unknown kind %.40q was accepted", next.Kind)
		}
	}
	if len(copies) > 0 {
		for i, err := range o.fetcher.copyAll(ctx, copies) {
			errs[copiesAt[i]] = err
		}
	}
	if len(trims) > 0 {
		for i, err := range o.trimmer.trim(ctx, trims...) {
			errs[trimsAt[i]] = err
		}
	}
	return errs
}

// verify reads a chunk again. Finding it damaged is a success: the store takes it out of service, and the next
// heartbeat reports that.
//
// A replica can also be intact and yet differ from the size and checksum that the namespace has. The leader's word
// is enough to take such a replica out of service, because nothing is lost: the file is kept in quarantine.
func (o *commands) verify(wanted protocol.Command, fence func() error) error {
	err := o.store.Verify(wanted.Chunk)
	switch {
	case dfs.CodeOf(err) == dfs.Corrupt:
		return nil
	case err != nil || wanted.Size == 0: // size 0: the leader has sent no size and checksum
		return err
	}
	want := infoOf(wanted)
	held, ok := o.store.Stat(wanted.Chunk)
	if !ok || held == want {
		return nil // removed meanwhile, or good
	}
	if err := fence(); err != nil {
		return err
	}
	err = o.store.Quarantine(wanted.Chunk, fmt.Sprintf("it is not the chunk that the namespace knows (%d bytes, CRC-32C %s; %d, %s are wanted)",
		held.Size, held.CRC32C, want.Size, want.CRC32C))
	if dfs.CodeOf(err) == dfs.NotFound {
		return nil // removed meanwhile
	}
	return err
}

// infoOf is the chunk of a command as the namespace knows it.
func infoOf(o protocol.Command) chunkstore.Info {
	return chunkstore.Info{ID: o.Chunk, Size: o.Size, CRC32C: o.CRC32C}
}

func (o *commands) count(kind, result string) {
	switch kind {
	// The known kinds keep their names.
	case protocol.CommandCopy, protocol.CommandVerify, protocol.CommandDelete, protocol.CommandTrim, protocol.CommandSalvage:
	case protocol.CommandEncode, protocol.CommandAudit, protocol.CommandReconstruct, protocol.CommandTrimShards:
	default:
		kind = "unknown" // so that the sender cannot create metric labels
	}
	o.metrics.commands.WithLabelValues(kind, result).Inc()
}

// checkCommand finds out whether a command to the node self makes sense.
func checkCommand(o protocol.Command, self dfs.NodeID) error {
	switch o.Kind {
	case protocol.CommandDelete:
		return checkDelete(o)
	case protocol.CommandEncode, protocol.CommandAudit, protocol.CommandReconstruct, protocol.CommandTrimShards:
		return checkStripeCommand(o, self)
	// About one chunk: checked below.
	case protocol.CommandCopy, protocol.CommandVerify, protocol.CommandTrim, protocol.CommandSalvage:
	default:
		return dfs.Errorf(dfs.Invalid, "commands of the kind %.40q are not known here; this DataNode may be older than the NameNode", o.Kind)
	}
	unsized := o.Kind == protocol.CommandVerify && o.Size == 0 // a verification needs no size and checksum
	switch {
	case o.Chunk == 0:
		return dfs.Errorf(dfs.Invalid, "the command names no chunk")
	case !unsized && (o.Size < 1 || o.Size > dfs.MaxChunkSize):
		return dfs.Errorf(dfs.Invalid, "a chunk of %d bytes is not possible", o.Size)
	case o.Kind == protocol.CommandCopy:
		return checkSources(o)
	case o.Kind == protocol.CommandSalvage:
		return checkSalvage(o)
	case o.Kind == protocol.CommandTrim:
		return checkRetained(o, self)
	}
	return nil
}

func checkSources(o protocol.Command) error {
	if len(o.Sources) == 0 || len(o.Sources) > dfs.MaxReplication {
		return dfs.Errorf(dfs.Invalid, "a copy from %d sources is not possible: 1 to %d are", len(o.Sources), dfs.MaxReplication)
	}
	return nil
}
