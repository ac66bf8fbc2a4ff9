package leader

import (
	"fmt"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/striping"
)

const (
	salvageInterval = time.Second
	salvageBatch    = 64 // commands at a time
	// An attempt from the same sources is repeated after salvageRetry, then at doubling intervals.
	salvageRetry    = 10 * time.Second
	maxSalvageRetry = time.Hour
)

// salvager has DataNodes rebuild chunks that can be neither copied nor decoded, from damaged replicas or shards, or
// from another chunk with the same digest. It does nothing while no chunk is missing. A success shows as a new
// replica, which Repair then copies.
type salvager struct {
	*group
	repair *Repair
	disks  *Disks

	next     time.Time // no scan before then
	attempts map[dfs.ChunkID]salvageAttempt
}

// salvage is the work of a command to salvage a chunk.
type salvage struct {
	node    fsm.NodeNum
	command protocol.Command
}

// build returns a copy of the command, so that filling in its access tokens does not change the queued shards.
func (s *salvage) build() protocol.Command {
	command := s.command
	if command.Stripe != nil {
		command.Stripe = &protocol.Stripe{Data: command.Stripe.Data, Shards: slices.Clone(command.Stripe.Shards)}
	}
	return command
}

type salvageAttempt struct {
	sources string    // see sourcesOf
	count   int       // tries with those sources
	again   time.Time // the earliest time for the next
}

// round ends the commands that are done, scans for chunks that can be salvaged, and queues the attempts that are due.
func (d *salvager) round() {
	now := time.Now()
	if d.queue.Pending().Count(protocol.CommandSalvage) > 0 {
		state := d.Freeze()
		check := func(s *salvage, result *protocol.CommandResult) (needed bool, obstacle string) {
			return result == nil && !state.Reported(s.node, s.command.Chunk), "" // until it is done, or has succeeded
		}
		settle(d.group, state.Nodes(), check)
	}
	if report := d.repair.Surveyed(); report == nil || report.Missing == 0 {
		d.attempts = nil
		return
	}
	if now.Before(d.next) {
		return
	}
	state, disks := d.Freeze(), d.disks.reports()
	canStore := func(n *fsm.Node, size int64) bool {
		disk, heard := disks[n.Num]
		return heard && disk.failingSince.IsZero() && n.Free+disk.reserve > size
	}
	all := striping.Salvages(state, canStore)
	d.next = now.Add(surveyShare * time.Since(now))

	underWay := make(map[dfs.ChunkID]bool)
	for s := range commands.WorkOf[*salvage](d.queue.Pending().Open) {
		underWay[s.command.Chunk] = true
	}
	attempts := make(map[dfs.ChunkID]salvageAttempt, len(all))
	for _, s := range all {
		id := s.Commands[0].Chunk
		attempt := d.attempts[id]
		if sources := sourcesOf(s.Commands); sources != attempt.sources {
			attempt = salvageAttempt{sources: sources}
		}
		if !now.Before(attempt.again) && !underWay[id] && len(underWay) < salvageBatch {
			// Successive tries go through all commands on one target, and then on the next target.
			command := s.Commands[attempt.count%len(s.Commands)]
			pass := attempt.count / len(s.Commands)
			target := s.Targets[pass%len(s.Targets)]
			work := &salvage{target, command}
			d.queue.Add(d.running.Now(), commands.Command{Node: target, Kind: protocol.CommandSalvage, Work: work})
			// The bound of 16 keeps the shift from overflowing.
			attempt.again = now.Add(min(salvageRetry<<min(attempt.count, 16), maxSalvageRetry))
			attempt.count++
			underWay[id] = true
		}
		attempts[id] = attempt
	}
	d.attempts = attempts
}

// sourcesOf returns a string that changes when the DataNodes that the commands read from change, so that a new
// source is tried at once.
func sourcesOf(cmds []protocol.Command) string {
	var holders []dfs.NodeID
	for _, command := range cmds {
		targets := slices.Clone(command.Sources)
		if command.Stripe != nil {
			for _, shard := range command.Stripe.Shards {
				targets = append(targets, shard.Holders...)
			}
		}
		for _, target := range targets {
			holders = append(holders, target.ID)
		}
	}
	slices.Sort(holders)
	return fmt.Sprint(cmds[0].Twin, holders)
}
