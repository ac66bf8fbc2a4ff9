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

// salvager has DataNodes rebuild the chunks that neither a copy nor plain decoding brings back. It
// does nothing while no chunk is missing. A success shows as a replica, and repair goes on from there.
type salvager struct {
	*group
	repair *Repair
	disks  *Disks

	next     time.Time
	attempts map[dfs.ChunkID]salvageAttempt
}

// salvage is the work of a command to salvage a chunk.
type salvage struct {
	node    fsm.NodeNum
	command protocol.Command
}

// build returns a command whose chunk access tokens can be filled in.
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

func (d *salvager) round() {
	now := time.Now()
	if d.queue.Pending().Count(protocol.CommandSalvage) > 0 {
		state := d.Freeze()
		settle(d.group, state.Nodes(), func(s *salvage, result *protocol.CommandResult) (bool, string) {
			return result == nil && !state.Reported(s.node, s.command.Chunk), ""
		})
	}
	if report := d.repair.Surveyed(); report == nil || report.Missing == 0 {
		d.attempts = nil
		return
	}
	if now.Before(d.next) {
		return
	}
	state, disks := d.Freeze(), d.disks.reports()
	all := striping.Salvages(state, func(n *fsm.Node, size int64) bool {
		disk, heard := disks[n.Num]
		return heard && disk.failingSince.IsZero() && n.Free+disk.reserve > size
	})
	d.next = now.Add(surveyShare * time.Since(now))

	open := make(map[dfs.ChunkID]bool)
	for s := range commands.WorkOf[*salvage](d.queue.Pending().Open) {
		open[s.command.Chunk] = true
	}
	attempts := make(map[dfs.ChunkID]salvageAttempt, len(all))
	for _, s := range all {
		id := s.Commands[0].Chunk
		attempt := d.attempts[id]
		if sources := sourcesOf(s.Commands); sources != attempt.sources {
			attempt = salvageAttempt{sources: sources}
		}
		// Successive tries go through all commands on one target, and then on the next.
		target := s.Targets[attempt.count/len(s.Commands)%len(s.Targets)]
		if !now.Before(attempt.again) && !open[id] && len(open) < salvageBatch {
			work := &salvage{target, s.Commands[attempt.count%len(s.Commands)]}
			d.queue.Add(d.running.Now(), commands.Command{Node: target, Kind: protocol.CommandSalvage, Work: work})
			// The bound of 16 keeps the shift from overflowing.
			attempt.again = now.Add(min(salvageRetry<<min(attempt.count, 16), maxSalvageRetry))
			attempt.count++
			open[id] = true
		}
		attempts[id] = attempt
	}
	d.attempts = attempts
}

// sourcesOf returns a string that changes when the DataNodes that the commands read from change, so that a new
// source is tried at once.
func sourcesOf(commands []protocol.Command) string {
	var holders []dfs.NodeID
	for _, command := range commands {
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
	return fmt.Sprint(commands[0].Twin, holders)
}
