package fsm

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/internal/envelope"
	"github.com/dfs-go/dfs-go/fsm/internal/outbox"
	"github.com/dfs-go/dfs-go/fsm/request"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Result is the typed response to a command that was carried out.
type Result = request.Result

// Machine owns the State. Apply and Replace are called by one goroutine; the
// other methods by any.
type Machine struct {
	mu     sync.RWMutex
	state  *State
	tx     transaction // the command being applied; reused, to spare an allocation for each
	halted error       // see Halted; guarded by mu
	onHalt func(error)
	policy atomic.Pointer[access.Policy] // that of state
	news   chan struct{}                 // see News; guarded by mu

	invalidations invalidations  // recent changes of inodes, for the caches of mounts; guarded by mu
	history       outbox.History // recent S3 events, for listeners; guarded by mu
	unlocks       chan struct{}  // see Unlocks; guarded by mu; nil while nobody waits
}

// New returns a machine in the state before the first entry. onHalt (may be
// nil) is told, once, when the machine meets an entry that it cannot read and
// stops applying: the process should exit, and most likely be upgraded.
func New(onHalt func(error)) *Machine {
	if onHalt == nil {
		onHalt = func(error) {}
	}
	m := &Machine{onHalt: onHalt, news: make(chan struct{})}
	m.Replace(newState())
	return m
}

// ApplyResult is what became of a command: its Result or, when it was refused, an
// error with a code; the state then stayed as it was.
type ApplyResult struct {
	Result Result
	Err    error
}

// Apply carries out the log entry at index, which asks for one command, and
// returns its result. The same request ID gets the first response again.
func (m *Machine) Apply(index uint64, data []byte) (Result, error) {
	results, err := m.ApplyGroup(index, data)
	if err != nil {
		return Result{}, err
	}
	return results[0].Result, results[0].Err
}

// ApplyGroup is Apply for an entry that may ask for several commands. They are
// carried out one after the other, each with a result of its own; nobody sees
// the state between two of them. An error is about the entry as a whole, of
// which nothing was carried out then.
func (m *Machine) ApplyGroup(index uint64, data []byte) ([]ApplyResult, error) {
	if err := m.Halted(); err != nil {
		return nil, err
	}
	entries, err := decodeEntries(data)
	if errors.Is(err, envelope.ErrUnknown) {
		return nil, m.halt(dfs.Errorf(dfs.Internal, "log entry %d: %w", index, err))
	}
	if err != nil {
		// To skip it would make this copy of the state differ from those that can
		// read it.
		return nil, m.halt(dfs.Errorf(dfs.Internal, "log entry %d cannot be read by version %s (%w): a newer version has written it, or it is damaged; run the version that the other NameNodes run", index, dfs.Version, err))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.applied = index
	lastEventBefore := m.state.events.Last()
	m.history.Advance(index)
	results := make([]ApplyResult, len(entries))
	for i := range entries {
		results[i].Result, results[i].Err = m.execute(index, entries[i])
	}
	m.policy.Store(m.state.policy)
	m.invalidations.publish(index)
	hasWatcherEvents := m.state.events.Last() != lastEventBefore
	hasListenerEvents := m.history.End().Count > 0 // Count is the number of events of this entry
	m.history.Advance(index + 1)                   // this entry's events are complete
	if hasWatcherEvents || hasListenerEvents {
		close(m.news)
		m.news = make(chan struct{})
	}
	return results, nil
}

// halt stops the machine for err and returns it. onHalt is called without the
// lock: it may want to read.
func (m *Machine) halt(err error) error {
	m.mu.Lock()
	m.halted = err
	m.mu.Unlock()
	m.onHalt(err)
	return err
}

// Refuse halts the machine because it cannot read a state that it was to take over. Its older state lacks changes,
// and must not serve requests.
func (m *Machine) Refuse(err error) { _ = m.halt(err) }

// Halted returns why the machine stopped applying, nil while it goes on. The
// state of a halted machine lags behind the log, so no snapshot may be made of
// it.
func (m *Machine) Halted() error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.halted
}

// execute gives a known request its first response again and carries out any
// other.
func (m *Machine) execute(index uint64, e entry) (Result, error) {
	s := m.state
	s.advanceClock(e.Stamp)
	if e.Request != "" {
		if known, ok := s.requests.Get(e.Request); ok {
			return s.repeat(known, e.Number, e.Digest)
		}
	}
	result, err := m.apply(&e)
	if err != nil {
		result = Result{}
	} else {
		result.Index = index
	}
	if e.Request != "" {
		s.remember(&e, index, result, err)
	}
	result.Parent = 0 // only a stored response needs it, to rebuild its path; see repeat
	return result, err
}

// apply makes the checks that all commands must pass, and then carries the command out in a transaction.
func (m *Machine) apply(e *entry) (Result, error) {
	s := m.state
	if level := levelOf(e.Number, e.command); level > s.level {
		return Result{}, dfs.Errorf(dfs.Conflict, "this change needs level %d and the cluster is at level %d: see 'dfs admin upgrade status'", level, s.level)
	}
	view, err := s.view(e.Caller, GrantsLevel)
	if err == nil {
		err = view.checkFence() // the caller's exclusive session, if it has one, must not have ended
	}
	if err == nil {
		err = view.Permit(e.command)
	}
	if err == nil {
		err = s.checkDelegations(e.command, e.Caller)
	}
	if err != nil {
		return Result{}, err
	}
	m.tx = transaction{tables: &s.tables, acting: view, stamp: e.Stamp, history: &m.history}
	if s.level >= GrantsLevel {
		m.tx.invalidated = &m.invalidations.pending
		m.tx.stampInodesWith(s.clock)
	}
	defer m.endTransaction()
	// Validate and rewrite the S3 ACL that the command brings.
	if c, ok := e.command.(aclCommand); ok && s.level >= GrantsLevel {
		if err := c.settleACL(&m.tx); err != nil {
			return Result{}, err
		}
	}
	// At level 12 and no other, a write may purge its key's trash to get under a quota.
	if e.Caller.PurgesTrash && s.level == dfs.Level011 && mayPurgeFor(e.command) {
		return m.tx.applyPurging(e.command)
	}
	return e.command.apply(&m.tx)
}

func (m *Machine) endTransaction() {
	if m.tx.unlocked {
		wakeWaiters(&m.unlocks)
	}
	m.state.tree.At(tree.Moment{}) // undo stampInodesWith
	m.tx = transaction{}           // otherwise it would keep the old state in memory after Replace
}

// remember stores the response to a request, for retries. From level 2 on, the response is shortened to a bounded
// size, and a dfs.OverLimit rejection is not stored, so that a retry can succeed.
func (s *tables) remember(e *entry, index uint64, result Result, err error) {
	r := &request.Response{ID: e.Request, Index: index, Command: e.Number, Result: result}
	if err != nil {
		r.Err = dfs.ErrorOf(err)
		if s.level < dfs.Level012 { // these details are stored only from level 13 on
			r.Err.Reason, r.Err.Quota = "", nil
		}
	}
	if !s.bounded() {
		r.Result.Parent = 0 // the whole path is stored
	} else {
		if r.Err != nil && r.Err.Code == dfs.OverLimit {
			return
		}
		r.Digest = e.Digest
		r.Shorten()
	}
	s.requests.Add(r)
}

// repeat returns the stored response to a request that is retried. If the request made a file, the response has
// the path that the file's directory has now, or no path if that directory is gone.
func (s *tables) repeat(r *request.Response, command number, digest uint64) (Result, error) {
	switch {
	case requestKind(r.Command) != requestKind(command):
		return Result{}, dfs.Errorf(dfs.Invalid, "this request ID was used for another kind of call; take a new one for each mutation")
	case digest != 0 && r.Digest != 0 && digest != r.Digest:
		return Result{}, dfs.Errorf(dfs.Invalid, "this request ID was used to ask for something else; take a new one for each change, and send the same again to repeat one")
	case r.Err != nil:
		return Result{}, r.Err
	case r.Result.Parent == 0: // no path needs to be rebuilt
		return r.Result, nil
	}
	result := r.Result
	dir, ok := s.tree.PathOf(result.Parent)
	result.Path, result.Parent = dir+"/"+result.Path, 0
	if !ok {
		result.Path = ""
	}
	return result, nil
}

// Read calls fn with the state, which fn may look at until it returns.
func (m *Machine) Read(fn func(*State)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	fn(m.state)
}

// Freeze returns a copy of the state that never changes, in O(1).
func (m *Machine) Freeze() *State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.copy()
}

// Replace makes state, from ReadSnapshot, the machine's own.
func (m *Machine) Replace(state *State) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state = state
	m.invalidations.all, m.invalidations.forgotten = nil, state.applied
	m.history = outbox.NewHistory(state.generation, state.applied)
	m.policy.Store(state.policy)
}

// News returns a channel that is closed when Apply next adds an event, for watchers or for listeners.
func (m *Machine) News() <-chan struct{} {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.news
}

// Policy returns how the cluster is secured. It never waits for Apply.
func (m *Machine) Policy() *access.Policy { return m.policy.Load() }

// InitCluster gives the cluster its ID. The first one wins.
type InitCluster struct {
	ClusterID dfs.ClusterID
}

func (c *InitCluster) code(x *codec.Coder) {
	codec.Text(x, &c.ClusterID, dfs.MaxNodeIDLength)
}

func (c *InitCluster) apply(tx *transaction) (Result, error) {
	if tx.clusterID == "" {
		tx.clusterID = c.ClusterID
	}
	return Result{}, nil
}
