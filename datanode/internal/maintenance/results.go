package maintenance

import (
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	maxResults       = protocol.MaxQueuedCommands // in one heartbeat
	maxKeptResults   = 4 * maxResults             // the leader gives up on a command whose result is dropped
	maxStripeResults = 1024                       // bounds results.stripes
	maxExplained     = 1024                       // while this many results wait, further ones lose their error text
	maxFailure       = 400                        // characters of that text
)

// results keeps the results of commands until the leader has acknowledged them.
//
// A result normally names its command by ID. An older leader, at feature level 12, gives its commands no IDs. It
// expects results only for commands about stripes, which name the command by kind, stripe and chunk.
type results struct {
	mu      sync.Mutex
	list    []protocol.CommandResult // of commands with an ID
	stripes []protocol.CommandResult // of commands about stripes that have no ID
}

// add keeps the result of a command, or drops it if too many are kept. The caller has set result.Status. Failure is
// nil if the command is done.
func (r *results) add(cmd *protocol.Command, result protocol.CommandResult, failure error) {
	if failure != nil {
		text := []rune(failure.Error())
		result.Error = string(text[:min(len(text), maxFailure)])
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case cmd.ID != 0 && len(r.list) < maxKeptResults:
		result.ID = cmd.ID
		if len(r.list) >= maxExplained {
			result.Error = ""
		}
		r.list = append(r.list, result)
	case cmd.ID == 0 && isAboutStripe(cmd.Kind) && len(r.stripes) < maxStripeResults:
		result.Kind, result.Stripe, result.Chunk = cmd.Kind, cmd.Stripe.ID(), cmd.Chunk
		r.stripes = append(r.stripes, result)
	}
}

// Results returns the results to send with the next heartbeat; stripes is for protocol.HeartbeatRequest.Stripes.
// The same results are returned again until acknowledge is called. Only one goroutine may call it.
func (w *Worker) Results() (list, stripes []protocol.CommandResult, acknowledge func()) {
	r := &w.commands.results
	r.mu.Lock()
	defer r.mu.Unlock()
	list = slices.Clone(r.list[:min(len(r.list), maxResults)])
	stripes = slices.Clone(r.stripes)
	return list, stripes, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.list = slices.Delete(r.list, 0, len(list))
		r.stripes = slices.Delete(r.stripes, 0, len(stripes))
	}
}

// Decline answers a command with busy.
func (w *Worker) Decline(cmd *protocol.Command, why error) {
	w.commands.reject(cmd, protocol.ResultBusy, why)
}

// reject records the result of a command that was not queued. A leader that gives its commands no IDs expects no
// result for such a command.
func (c *commands) reject(item *protocol.Command, status string, why error) {
	if item.ID != 0 {
		c.results.add(item, protocol.CommandResult{Status: status}, why)
	}
}
