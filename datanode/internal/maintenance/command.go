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
	deleteQueue  = 256 // shorter, because each delete names up to protocol.MaxCommandChunks chunks

	maxCopiesAtATime = 32 // however many disks there are
	deletesAtATime   = 1  // the disk does one after the other anyway
	trimsAtATime     = 2
	// trimsInBatch is how many trims a batch has at most. The retaining nodes must read all its chunks within
	// trimBound, and on a spinning disk each chunk may cost a seek.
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

	copies      *lane[task, command] // copies, reconstructions and verifications
	urgent      *lane[task, command] // copies and reconstructions of chunks without redundancy; never paced
	deletes     *lane[task, command]
	trims       *lane[task, command]
	conversions *lane[task, command] // encodings, audits and salvages

	clients   clientLoad
	largeRest float64 // replaces restFactor (pace.go) for copies and reconstructions of large chunks

	taken uint64 // how many commands were taken; needs no lock, because heartbeats come one at a time
}

// command is a protocol.Command with what is known of where it came from.
type command struct {
	protocol.Command
	era      chunkstore.Era // the generation and the Raft term of the leader that gave it
	received time.Time      // has a monotonic reading, so setting the clock does not change the command's age
	number   uint64         // its serial number on this node
}

// task is the key by which a lane recognizes a command that is already queued or running.
type task struct {
	kind  string
	chunk dfs.ChunkID
	// number is set only for a delete, so that no delete counts as a duplicate. Its chunks are too many to compare,
	// and deleting them twice does no harm.
	number uint64
}

func (cmd command) task() task {
	if cmd.Kind == protocol.CommandDelete {
		return task{kind: cmd.Kind, number: cmd.number}
	}
	return task{kind: cmd.Kind, chunk: cmd.Chunk}
}

// cost returns how much of a batch the command fills; a full batch costs dfs.BatchCost. Only copies and trims
// share a batch with other commands.
func (cmd command) cost() int {
	switch cmd.Kind {
	case protocol.CommandCopy:
		return dfs.CostOf(cmd.Size)
	case protocol.CommandTrim:
		return max(dfs.CostOf(cmd.Size), dfs.BatchCost/trimsInBatch)
	}
	return dfs.BatchCost
}

func (cmd command) repairsLargeChunk() bool {
	switch cmd.Kind {
	case protocol.CommandCopy:
		return cmd.Size >= disk.SmallChunk
	case protocol.CommandReconstruct:
		shard := cmd.Stripe.Shards[stripe.Index(cmd.Stripe, cmd.Chunk)]
		return shard.Size >= disk.SmallChunk
	}
	return false
}

// perishable tells whether the command is void after protocol.CommandLifetime.
func (cmd command) perishable() bool {
	switch cmd.Kind {
	case protocol.CommandDelete, protocol.CommandTrim, protocol.CommandTrimShards: // those that remove data
		return true
	}
	return false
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
	copiesAtATime := func() int {
		forAllDisks := min(config.Copies*writableDisks(store), maxCopiesAtATime)
		return max(1, config.Copies, forAllDisks) // the cap never lowers the configured number
	}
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
func (c *commands) lane(item protocol.Command) *lane[task, command] {
	switch item.Kind {
	case protocol.CommandDelete:
		return c.deletes
	case protocol.CommandTrim, protocol.CommandTrimShards:
		return c.trims
	case protocol.CommandEncode, protocol.CommandAudit, protocol.CommandSalvage:
		return c.conversions
	}
	if item.Urgent {
		return c.urgent
	}
	return c.copies
}

// take puts the commands of a response into their lanes, without waiting. It answers an invalid command with failed.
// It answers with busy if the lane is full or has the same command already.
func (c *commands) take(era chunkstore.Era, list []protocol.Command) {
	received := time.Now()
	dropped := 0
	for _, item := range list {
		if err := checkCommand(item, c.trimmer.self); err != nil {
			c.count(item.Kind, commandRefused)
			c.reject(&item, protocol.ResultFailed, err)
			c.log.Warn("a command from the leader is refused", "kind", item.Kind, "chunk", item.Chunk, "error", err)
			continue
		}
		c.taken++
		next := command{Command: item, era: era, received: received, number: c.taken}
		err := c.lane(item).enter(next.task(), next)
		if err != nil {
			c.reject(&item, protocol.ResultBusy, err)
		}
		if errors.Is(err, errLaneFull) {
			dropped++
			c.count(item.Kind, commandDropped)
		}
	}
	if dropped > 0 {
		c.log.Warn("too many commands at once; some are left to the leader to send again", "dropped", dropped)
	}
}

// run carries out commands until ctx ends, and waits for what is under way.
func (c *commands) run(ctx context.Context) {
	var lanes sync.WaitGroup
	for _, l := range []*lane[task, command]{c.urgent, c.copies, c.deletes, c.trims, c.conversions} {
		pace := &pacer{clients: &c.clients}
		lanes.Go(func() {
			l.runBatches(ctx, command.cost, func(batch []command) {
				pace.do(ctx, c.restFactor(l, batch), func() { c.carryOut(ctx, batch...) })
			})
		})
	}
	lanes.Wait()
}

// restFactor returns the length of the pause that a busy node makes after a batch, as a multiple of the batch's
// duration.
func (c *commands) restFactor(from *lane[task, command], batch []command) float64 {
	switch {
	case from == c.urgent:
		return 0 // no pause
	case from == c.copies && slices.ContainsFunc(batch, command.repairsLargeChunk):
		return c.largeRest
	}
	return restFactor
}

// carryOut carries out a batch, and counts and keeps the result of each command.
func (c *commands) carryOut(ctx context.Context, batch ...command) {
	if ctx.Err() != nil {
		return // the node is being closed
	}
	failed := 0
	results := make([]protocol.CommandResult, len(batch))
	for i, err := range c.execute(ctx, batch, results) {
		next, result := &batch[i], &results[i]
		void, isVoid := errors.AsType[*voidError](err)
		switch {
		case err == nil:
			c.count(next.Kind, commandDone)
			result.Status = protocol.ResultDone
		case isVoid: // not a failure: the leader may give the command again
			result.Status = protocol.ResultBusy
			c.count(next.Kind, void.result)
			c.log.Debug("an order has become void", "kind", next.Kind, "chunk", next.Chunk, "reason", void)
		case ctx.Err() != nil: // the node is being closed, so no result is reported
			continue
		default:
			result.Status = protocol.ResultFailed
			c.count(next.Kind, commandFailed)
			failed++
			if failed == 1 { // the other failures of the batch share one log line below
				c.log.Warn("a command from the leader failed", "kind", next.Kind, "chunk", next.Chunk, "error", err)
			}
		}
		c.results.add(&next.Command, *result, err)
		if isAboutStripe(next.Kind) {
			c.store.Hurry() // send an early heartbeat: the leader's next step for the stripe waits for this result
		}
	}
	if failed > 1 {
		c.log.Warn("other commands of the same batch also failed", "count", failed-1)
	}
}

// fence fails with a voidError when a command must not be carried out any more: its leader was replaced, or it has
// expired. A step that cannot be undone calls fence again right before it acts, and not only when the command
// leaves its lane.
func (c *commands) fence(next command) error {
	identity := c.store.Identity()
	if now := identity.Era(); next.era.Before(now) {
		return &voidError{commandRefused, fmt.Sprintf("it is from %s, which %s has replaced", next.era, now)}
	}
	if age := time.Since(next.received); next.perishable() && age >= protocol.CommandLifetime {
		return &voidError{commandExpired, fmt.Sprintf("it arrived %s ago and is valid for %s", age, protocol.CommandLifetime)}
	}
	return nil
}

// execute runs a batch. It returns the error of each command, and puts what audits find into results. The copies
// are collected and run together at the end, and so are the trims; other commands run one by one.
func (c *commands) execute(ctx context.Context, batch []command, results []protocol.CommandResult) []error {
	errs := make([]error, len(batch))
	var copies []protocol.Command
	var trims []*trim
	var copiesAt, trimsAt []int // the index in batch of each copy and each trim
	for i, next := range batch {
		fence := func() error { return c.fence(next) }
		if isAboutStripe(next.Kind) {
			errs[i] = c.coder.execute(ctx, next.Command, fence, &results[i])
			continue
		}
		if errs[i] = fence(); errs[i] != nil {
			continue
		}
		switch next.Kind {
		case protocol.CommandCopy:
			copies = append(copies, next.Command)
			copiesAt = append(copiesAt, i)
		case protocol.CommandTrim:
			trims = append(trims, &trim{Command: next.Command, fence: fence})
			trimsAt = append(trimsAt, i)
		case protocol.CommandVerify:
			errs[i] = c.verify(next.Command, fence)
		case protocol.CommandSalvage:
			errs[i] = c.salvage(ctx, next.Command)
		case protocol.CommandDelete:
			errs[i] = c.delete(ctx, next.Chunks, fence)
		default:
			errs[i] = dfs.Errorf(dfs.Internal, "a command of the unknown kind %.40q was accepted", next.Kind)
		}
	}
	if len(copies) > 0 {
		for i, err := range c.fetcher.copyAll(ctx, copies) {
			errs[copiesAt[i]] = err
		}
	}
	if len(trims) > 0 {
		for i, err := range c.trimmer.trim(ctx, trims...) {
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
func (c *commands) verify(cmd protocol.Command, fence func() error) error {
	err := c.store.Verify(cmd.Chunk)
	switch {
	case dfs.CodeOf(err) == dfs.Corrupt:
		return nil
	case err != nil:
		return err
	case cmd.Size == 0: // the leader has sent no size and checksum to compare with
		return nil
	}
	want := infoOf(cmd)
	held, ok := c.store.Stat(cmd.Chunk)
	if !ok || held == want {
		return nil // removed meanwhile, or good
	}
	if err := fence(); err != nil {
		return err
	}
	reason := fmt.Sprintf("it is not the chunk that the namespace knows (%d bytes, CRC-32C %s; %d, %s are wanted)",
		held.Size, held.CRC32C, want.Size, want.CRC32C)
	err = c.store.Quarantine(cmd.Chunk, reason)
	if dfs.CodeOf(err) == dfs.NotFound {
		return nil // removed meanwhile
	}
	return err
}

// infoOf is the chunk of a command as the namespace knows it.
func infoOf(cmd protocol.Command) chunkstore.Info {
	return chunkstore.Info{ID: cmd.Chunk, Size: cmd.Size, CRC32C: cmd.CRC32C}
}

// count adds a command to the metrics.
func (c *commands) count(kind, result string) {
	switch kind {
	// The known kinds keep their names.
	case protocol.CommandCopy, protocol.CommandVerify, protocol.CommandDelete, protocol.CommandTrim, protocol.CommandSalvage:
	case protocol.CommandEncode, protocol.CommandAudit, protocol.CommandReconstruct, protocol.CommandTrimShards:
	default:
		kind = "unknown" // so that the sender cannot create metric labels
	}
	c.metrics.commands.WithLabelValues(kind, result).Inc()
}

// checkCommand validates a command. Self is the ID of this node.
func checkCommand(cmd protocol.Command, self dfs.NodeID) error {
	switch cmd.Kind {
	case protocol.CommandDelete:
		return checkDelete(cmd)
	case protocol.CommandEncode, protocol.CommandAudit, protocol.CommandReconstruct, protocol.CommandTrimShards:
		return checkStripeCommand(cmd, self)
	case protocol.CommandCopy, protocol.CommandVerify, protocol.CommandTrim, protocol.CommandSalvage:
		return checkChunkCommand(cmd, self)
	}
	return dfs.Errorf(dfs.Invalid, "commands of the kind %.40q are not known here; this DataNode may be older than the NameNode", cmd.Kind)
}

// checkChunkCommand is checkCommand for a command about a single chunk.
func checkChunkCommand(cmd protocol.Command, self dfs.NodeID) error {
	unsized := cmd.Kind == protocol.CommandVerify && cmd.Size == 0 // a verification needs no size and checksum
	sizePossible := cmd.Size >= 1 && cmd.Size <= dfs.MaxChunkSize
	switch {
	case cmd.Chunk == 0:
		return dfs.Errorf(dfs.Invalid, "the command names no chunk")
	case !unsized && !sizePossible:
		return dfs.Errorf(dfs.Invalid, "a chunk of %d bytes is not possible", cmd.Size)
	case cmd.Kind == protocol.CommandCopy:
		return checkSources(cmd)
	case cmd.Kind == protocol.CommandSalvage:
		return checkSalvage(cmd)
	case cmd.Kind == protocol.CommandTrim:
		return checkRetained(cmd, self)
	}
	return nil
}

func checkSources(cmd protocol.Command) error {
	if len(cmd.Sources) == 0 || len(cmd.Sources) > dfs.MaxReplication {
		return dfs.Errorf(dfs.Invalid, "a copy from %d sources is not possible: 1 to %d are", len(cmd.Sources), dfs.MaxReplication)
	}
	return nil
}
