package member

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxEntriesInFlight is how many log entries are being replicated at once. With more, each entry would batch
// fewer commands, and the same changes would cost more: see decision 0029.
const maxEntriesInFlight = 1

// Leadership is the leader's part in a proposal. It is a *leader.Current, and an interface only because
// package leader imports this one.
type Leadership interface {
	// ClusterTime is what commands are stamped with.
	ClusterTime() time.Time
	// MakeWay precedes each command. It ends unresponsive sessions whose leases would make the command fail.
	MakeWay(fsm.Command, fsm.RequestInfo)
	// CheckCommand may reject a command before it enters the log.
	CheckCommand(fsm.Command) error
	// Recall takes back the delegations with these tokens, and returns when they have ended.
	Recall(ctx context.Context, tokens []uint64) error
}

// Proposer puts every change into the Raft log, and batches concurrent commands into one entry. It also gives
// request handlers read access to the replicated state.
type Proposer struct {
	self         *Self
	leadership   Leadership
	commands     batch.Batcher[[]byte, fsm.ApplyResult] // groups encoded commands into log entries
	workers      batch.Workers                          // the goroutines that apply those entries
	recollection recollection                           // how far back the results of requests are remembered
}

// NewProposer returns a Proposer. Entries are applied under ctx, which must last as long as the process: an entry
// carries the commands of several callers, so one caller's context must not cancel it.
func NewProposer(ctx context.Context, self *Self, leadership Leadership) *Proposer {
	p := &Proposer{self: self, leadership: leadership}
	p.commands.Start = p.workers.Start
	p.commands.Limit = maxEntriesInFlight
	p.commands.Fit = fitting
	p.commands.Carry = func(commands [][]byte) []fsm.ApplyResult { return p.apply(ctx, commands) }
	return p
}

// Close refuses further proposals, and waits for the entries in flight. Those end at the latest when the context that
// NewProposer was given ends.
func (p *Proposer) Close() { p.workers.Close() }

// Read calls look with the state, which does not change until it returns.
func (p *Proposer) Read(look func(*fsm.State)) { p.self.Machine.Read(look) }

// Freeze returns a copy of the state that never changes.
func (p *Proposer) Freeze() *fsm.State { return p.self.Machine.Freeze() }

// ReadIndex makes sure that the state is not stale: see Raft.
func (p *Proposer) ReadIndex(ctx context.Context) error { return p.self.Raft.ReadIndex(ctx) }

// News returns a channel that is closed at the next event; see fsm.Machine.News.
func (p *Proposer) News() <-chan struct{} { return p.self.Machine.News() }

// Invalidations returns the invalidations after a log index; see fsm.Machine.Invalidations.
func (p *Proposer) Invalidations(since uint64) ([]fsm.Invalidation, uint64, <-chan struct{}, error) {
	return p.self.Machine.Invalidations(since)
}

// Unlocks returns a channel that is closed when a file lock may have been released.
func (p *Proposer) Unlocks() <-chan struct{} { return p.self.Machine.Unlocks() }

// CheckSpace returns nil while the disk has space for more log: see Raft.
func (p *Proposer) CheckSpace() error { return p.self.Raft.CheckSpace() }

// fitting returns how many of the commands, from the first on, fit into a log entry. The first command is always
// counted, even if it is too long; Raft then rejects the entry.
func fitting(commands [][]byte) int {
	size := 0
	for i, command := range commands {
		size += len(command) + fsm.GroupOverhead
		tooLong := i > 0 && size > cluster.MaxEntrySize
		if tooLong || i == fsm.MaxGroup {
			return i
		}
	}
	return len(commands)
}

// apply puts commands into the log as one entry, and returns the result of each. If the entry fails, every command
// gets the same error.
func (p *Proposer) apply(ctx context.Context, commands [][]byte) []fsm.ApplyResult {
	response, err := p.self.Raft.Apply(ctx, fsm.EncodeGroup(commands))
	results, _ := response.([]fsm.ApplyResult)
	if err == nil && len(results) == len(commands) {
		return results
	}
	switch halted := p.self.Machine.Halted(); {
	case halted != nil && errors.Is(err, halted): // the other NameNodes may still apply the entry
		err = dfs.Errorf(dfs.UnknownOutcome, "it is not known whether the change was made (this NameNode is stopping: %w); retry with the same request ID", halted)
	case err == nil:
		err = fmt.Errorf("the state machine responded to %d commands with a %T", len(commands), response)
	}
	results = make([]fsm.ApplyResult, len(commands))
	for i := range results {
		results[i].Err = err
	}
	return results
}

// Propose puts a command into the log on behalf of request (zero for none) and
// returns the state machine's result. The error is the state machine's
// rejection, or says that this is not the leader, or that the outcome is unknown.
func (p *Proposer) Propose(ctx context.Context, command fsm.Command, request fsm.RequestInfo) (fsm.Result, error) {
	proposal := Proposal{Command: command, Request: request}
	p.ProposeAll(ctx, []*Proposal{&proposal})
	return proposal.Result, proposal.Err
}

// Proposal is a command with its request. ProposeAll fills in the result.
type Proposal struct {
	Command fsm.Command
	Request fsm.RequestInfo
	fsm.ApplyResult
}

// ProposeAll is like Propose for several commands, which it submits together. Each gets its own result. A command
// that conflicts with delegations is proposed again once those delegations have been recalled.
func (p *Proposer) ProposeAll(ctx context.Context, all []*Proposal) {
	for len(all) > 0 {
		p.proposeOnce(ctx, all)
		all = p.recallFor(ctx, all)
	}
}

// recallFor recalls the delegations that proposals have conflicted with, and returns those proposals for a retry.
func (p *Proposer) recallFor(ctx context.Context, all []*Proposal) (again []*Proposal) {
	var tokens []uint64
	for _, proposal := range all {
		if conflict, ok := proposal.Err.(*fsm.Delegated); ok {
			again = append(again, proposal)
			tokens = append(tokens, conflict.Tokens...)
		}
	}
	if again == nil {
		return nil
	}
	if err := p.leadership.Recall(ctx, tokens); err != nil {
		for _, proposal := range again {
			proposal.Err = err
		}
		return nil
	}
	return again
}

// proposeOnce submits the proposals that pass validation, and stores the result or the error in each proposal.
func (p *Proposer) proposeOnce(ctx context.Context, all []*Proposal) {
	entries := make([][]byte, 0, len(all))
	admitted := make([]*Proposal, 0, len(all)) // the proposal of each entry
	for _, proposal := range all {
		p.leadership.MakeWay(proposal.Command, proposal.Request)
		var entry []byte
		entry, proposal.Result, proposal.Err = p.encode(proposal.Command, proposal.Request)
		if entry != nil {
			entries = append(entries, entry)
			admitted = append(admitted, proposal)
		}
	}
	pending := p.commands.Submit(ctx, entries...)
	for i, proposal := range admitted {
		proposal.Result, proposal.Err = await(ctx, &pending[i])
	}
}

// encode validates a command and returns its bytes for the log. If the command must not enter the log, the bytes
// are nil, and encode returns the rejection, or the remembered result if the request was carried out before.
func (p *Proposer) encode(command fsm.Command, request fsm.RequestInfo) ([]byte, fsm.Result, error) {
	level, weight := p.levelAndWeight()
	// reject gives the retry of a request that was carried out its first result, and any other request the rejection.
	reject := func(rejection error) ([]byte, fsm.Result, error) {
		if result, err, known := p.Remembered(request, command); known {
			return nil, result, err
		}
		return nil, fsm.Result{}, rejection
	}
	// The leader's background tasks have no request ID. They may use the last of the disk space unless they grow the
	// state: they keep the cluster together, and need little.
	grows := fsm.Grows(command)
	if request.ID != "" || grows {
		if err := p.CheckSpace(); err != nil {
			return reject(err)
		}
	}
	if grows {
		if err := p.checkMemory(weight); err != nil {
			return reject(err)
		}
	}
	if err := checkLevel(level, fsm.LevelOf(command)); err != nil {
		return nil, fsm.Result{}, err
	}
	if err := p.leadership.CheckCommand(command); err != nil {
		return reject(err)
	}
	entry := fsm.EncodeRequest(command, request, p.leadership.ClusterTime())
	if err := fsm.Check(entry); err != nil {
		return nil, fsm.Result{}, err
	}
	return entry, fsm.Result{}, nil
}

// await waits for the result of a submitted command. Its error says whether the command may still take effect.
func await(ctx context.Context, pending *batch.Pending[[]byte, fsm.ApplyResult]) (fsm.Result, error) {
	result, begun, err := pending.Wait(ctx)
	switch {
	case errors.Is(err, batch.ErrClosed):
		return fsm.Result{}, dfs.Errorf(dfs.NotLeader, "this NameNode is shutting down")
	case err != nil && begun: // ctx ended after the command was handed to Raft
		return fsm.Result{}, dfs.Errorf(dfs.UnknownOutcome, "it is not known whether the change was made (%w); retry with the same request ID", err)
	case err != nil:
		return fsm.Result{}, dfs.Errorf(dfs.Timeout, "the request timed out before it started: %w", err)
	}
	return result.Result, result.Err
}

func checkLevel(level, needed uint64) error {
	if needed > level {
		return dfs.Errorf(dfs.Conflict, "this needs feature level %d and the cluster is at level %d, which all NameNodes of earlier versions can still read: upgrade them all, then 'dfs admin upgrade finalize'", needed, level)
	}
	return nil
}

// levelAndWeight returns the feature level of the state, and how many bytes of memory the state takes.
func (p *Proposer) levelAndWeight() (level uint64, weight int64) {
	p.Read(func(s *fsm.State) { level, weight = s.Level(), s.Weight() })
	return level, weight
}

// checkMemory returns nil while the namespace may grow, and otherwise the rejection for a change that grows it. The
// limit applies long before memory runs out, because all NameNodes hold the same state and would die together.
func (p *Proposer) checkMemory(weight int64) error {
	limit := p.self.StateLimit()
	if weight < limit {
		return nil
	}
	if p.self.Raft.HandsOver() {
		return dfs.Errorf(dfs.Unavailable, "the leader has too little memory for the namespace; another will lead in a moment")
	}
	code := dfs.NoSpace
	p.Read(func(s *fsm.State) {
		// A retry may succeed if deleted files are yet to be freed, or if the state has shrunk since it was weighed.
		if s.Purgeable() || s.UndoHoldsAny() || s.Weight() < limit {
			code = dfs.OverLimit
		}
	})
	return dfs.Errorf(code, "the namespace takes %d MiB of memory, and a NameNode keeps %d MiB for it: delete files, or give more memory to the NameNodes that 'dfs status' names", weight>>20, limit>>20)
}

// Remembered returns the response that the request got before, if known is true. Only the type of command matters,
// so its fields may be empty.
func (p *Proposer) Remembered(request fsm.RequestInfo, command fsm.Command) (result fsm.Result, err error, known bool) {
	p.Read(func(s *fsm.State) { result, err, known = s.Response(request, command) })
	return result, err, known
}

// Confirmed calls check, which looks at the state and may refuse a request. A
// rejection counts only when the state is known not to be stale: a leader that
// was deposed without noticing must not deny what another has acknowledged.
func (p *Proposer) Confirmed(ctx context.Context, check func() error) error {
	if check() == nil {
		return nil
	}
	if err := p.ReadIndex(ctx); err != nil {
		return err
	}
	return check()
}

// Final marks an error that a retry will not cure: an unavailability that lasts until somebody acts, such as by
// starting a DataNode, or a result that will never be known.
type Final struct{ Err error }

// Error returns the text of the marked error.
func (f Final) Error() string { return f.Err.Error() }

// Unwrap returns the marked error.
func (f Final) Unwrap() error { return f.Err }

// ReadAs is Read for a caller: look gets the caller's view beside the state. It returns the
// error of look, or that the key is no longer valid.
func (p *Proposer) ReadAs(by access.Caller, look func(fsm.View, *fsm.State) error) (err error) {
	p.Read(func(s *fsm.State) {
		var view fsm.View
		if view, err = s.As(by); err == nil {
			err = look(view, s)
		}
	})
	return err
}
