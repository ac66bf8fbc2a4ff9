package maintenance

import (
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	maxResults       = protocol.MaxQueuedCommands // in one heartbeat
	maxKeptResults   = 4 * maxResults             // the leader gives up on a command whose result is dropped
	maxStripeResults = 1024                       // for a leader of level 12
	maxExplained     = 1024                       // results that keep their error's text
	maxFailure       = 400                        // characters of that text
)

// results keeps the results of commands until the leader has acknowledged them.
type results struct {
	mu      sync.Mutex
	list    []protocol.CommandResult
	stripes []protocol.CommandResult // of commands without an ID
}

// add keeps the result of a command, whose status is set. Failure is nil if the command is done.
func (r *results) add(o *protocol.Command, result protocol.CommandResult, failure error) {
	if failure != nil {
		text := []rune(failure.Error())
		result.Error = string(text[:min(len(text), maxFailure)])
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case o.ID != 0 && len(r.list) < maxKeptResults:
		result.ID = o.ID
		if len(r.list) >= maxExplained {
			result.Error = ""
		}
		r.list = append(r.list, result)
	case o.ID == 0 && isAboutStripe(o.Kind) && len(r.stripes) < maxStripeResults:
		result.Kind, result.Stripe, result.Chunk = o.Kind, o.Stripe.ID(), o.Chunk
		r.stripes = append(r.stripes, result)
	}
}

// Results returns the results to send with the next heartbeat; stripes is for protocol.HeartbeatRequest.Stripes.
// The same results are returned again until acknowledge is called. Only one goroutine may call it.
func (u *Worker) Results() (list, stripes []protocol.CommandResult, acknowledge func()) {
	r := &u.commands.results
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
func (u *Worker) Decline(o *protocol.Command, why error) {
	u.commands.reject(o, protocol.ResultBusy, why)
}

// reject records the result of a command that is not queued. A command without an ID comes from a leader of level
// 12, which expects no result in that case.
func (o *commands) reject(item *protocol.Command, status string, why error) {
	if item.ID != 0 {
		o.results.add(item, protocol.CommandResult{Status: status}, why)
	}
}
