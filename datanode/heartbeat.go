package datanode

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/enrolment"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/watchdog"
	"github.com/dfs-go/dfs-go/internal/localfs/encryption"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// A heartbeat tells the leader the node's state, the chunks that were added or removed since the last
// acknowledged heartbeat, and the results of commands. The response brings new commands, the addresses of other
// nodes, and settings. An era is a leader's generation and term; responses from an older era are rejected.
// Start at beat.

const (
	shortestInterval = 10 * time.Millisecond
	longestInterval  = time.Minute
	minTimeout       = 4 * time.Second // least timeout of a heartbeat: long enough for an election
	refusedFactor    = 5               // a refused node tries that much less often

	// urgentInterval is how soon after the last heartbeat the next may follow
	// when something should be told at once: what comes together goes together.
	urgentInterval = 200 * time.Millisecond

	// loadTimeout is how long the first heartbeat waits for the data
	// directories to be read: too short for anybody to miss it.
	loadTimeout = time.Second
)

// heartbeater reports to the NameNodes. All of it belongs to one goroutine.
type heartbeater struct {
	self      protocol.HeartbeatRequest // what stays the same
	store     *chunkstore.Store
	caller    caller
	nodes     *directory // gets the addresses from each response
	standing  *standing
	enrolment *enrolment.Enrolment
	commands  commandExecutor
	scrubbed  func() health.Scrub   // the progress of scrubbing, for the report
	server    func() *health.Server // nil for a separate daemon
	doubts    func() bool           // Config.DoubtsLeader; may be nil
	received  uint64                // the ID of the last command; shows the leader a lost response
	coded     func(bool)            // is told whether the cluster has stripes
	metrics   *metrics
	log       hclog.Logger
	steps     *watchdog.Steps // watches the local work before and after a request
	limit     int             // chunk IDs in a report
	interval  time.Duration
	seq       uint64         // the number of the last heartbeat
	era       chunkstore.Era // the latest seen, in earlier runs too
	failures  int            // heartbeats without a response, in a row
	silent    bool           // no disk responds, so no heartbeats are sent
	loading   bool           // the last report was made before the directories had been read
	inventory inventory

	scrubbedIn func(dir string) chunkstore.ScrubState // the progress of scrubbing in one directory
	settled    func([]chunkstore.VolumeStatus)        // gets the directories once all changes are reported

	keyring            *encryption.Keyring
	encryptionRequired func() // is called whenever a response says so
}

// commandExecutor carries out the commands of an era's leader.
type commandExecutor interface {
	Take(chunkstore.Era, []protocol.Command)
	Decline(_ *protocol.Command, why error)
	Results() (list, stripes []protocol.CommandResult, acknowledge func())
}

// inventory is the progress of a full inventory that a NameNode has asked for. Each heartbeat carries one page.
type inventory struct {
	running bool
	after   uint64 // the last chunk ID reported
}

func newHeartbeater(n node, self string, caller caller, nodes *directory, commands commandExecutor) *heartbeater {
	identity := n.store.Identity()
	return &heartbeater{
		self: protocol.HeartbeatRequest{
			ID: n.config.ID, URL: self, Rack: n.config.Rack,
			Instance: identity.Instance, Incarnation: identity.Incarnation, Batching: true, MaxLevel: maxLevel,
		},
		store: n.store, caller: caller, nodes: nodes, standing: n.standing, enrolment: n.enrolment, commands: commands, metrics: n.metrics,
		scrubbed:   func() (none health.Scrub) { return none },
		coded:      func(bool) {},
		scrubbedIn: func(string) (none chunkstore.ScrubState) { return none },
		settled:    func([]chunkstore.VolumeStatus) {},
		server:     n.config.Server,
		doubts:     n.config.DoubtsLeader,
		keyring:    cmp.Or(n.config.Keyring, new(encryption.Keyring)), encryptionRequired: func() {},
		log: n.log.Named("heartbeat"), limit: n.config.Limits.ReportSize, interval: n.config.HeartbeatInterval, era: identity.Era(),
	}
}

// run sends heartbeats until ctx ends. The first waits up to loadTimeout for the directories to be read, so
// that a node with few chunks is complete in its first heartbeat.
func (h *heartbeater) run(ctx context.Context) {
	timeout, cancel := context.WithTimeout(ctx, loadTimeout)
	_ = h.store.WaitLoaded(timeout) // each heartbeat asks anew
	cancel()
	for ctx.Err() == nil {
		started, pause := time.Now(), h.interval
		if h.works() {
			pause = h.beat(ctx)
		}
		h.rest(ctx, started, pause)
	}
}

// works tells whether to send a heartbeat. A node none of whose disks responds stays silent, so that the
// NameNodes take it for down and copy its chunks from other replicas.
func (h *heartbeater) works() bool {
	err := h.store.Responds()
	if (err != nil) != h.silent {
		h.silent = err != nil
		if h.silent {
			h.log.Error("this DataNode sends no heartbeats until a disk responds, so that other DataNodes take over", "error", err)
		} else {
			h.log.Info("a disk responds again, and this DataNode reports again")
		}
	}
	return !h.silent
}

// rest waits until pause has passed since the last heartbeat started, or until ctx ends. Urgent news shortens
// the pause to urgentInterval.
func (h *heartbeater) rest(ctx context.Context, started time.Time, pause time.Duration) {
	timer := time.NewTimer(pause - time.Since(started))
	defer timer.Stop()
	urgent := h.store.Urgent()
	if h.standing.refused() != nil {
		urgent = nil // nobody would listen; it stays to be told
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
			return
		case <-urgent:
			timer.Reset(min(pause, urgentInterval) - time.Since(started))
		}
	}
}

// beat sends one heartbeat and returns the time from its beginning to that of
// the next.
func (h *heartbeater) beat(ctx context.Context) time.Duration {
	h.steps.Begin()
	results, stripes, acknowledge := h.commands.Results() // first, so that the report has what they speak of
	volumes := h.store.Volumes()
	reportIsComplete := h.store.BeginReport() // call it once the leader knows all chunks
	report := h.report()
	request := h.request(report)
	request.Commands = &protocol.CommandReport{Received: h.received, Results: results}
	request.Stripes = stripes
	h.steps.End()
	timeout, cancel := context.WithTimeout(ctx, max(minTimeout, 2*h.interval))
	defer cancel()
	var reply protocol.HeartbeatReply
	var err error
	if request.Stamp, err = h.enrolment.Ensure(timeout, h.caller); err == nil {
		if h.enrolment.Encrypts() {
			request.URL = peer.WithTLS(request.URL)
		}
		err = h.caller.Do(timeout, protocol.Heartbeat, leader.Request{Body: request, Out: &reply})
	}
	h.steps.Begin()
	defer h.steps.End()
	if err == nil {
		err = h.accept(reply)
	}
	switch code := dfs.CodeOf(err); {
	case ctx.Err() != nil:
		return h.interval // the node is being closed
	case code == dfs.Conflict || code == dfs.WrongCluster: // a wrong identity, which will last
		return refusedFactor * h.refused(err)
	case code == dfs.Unreachable, code == dfs.Unauthenticated, code == dfs.Forbidden: // somebody may be mending it just now
		return h.refused(err)
	case err != nil:
		return h.failed(err)
	}
	if reply.UsedIncarnation > 0 { // the leader has seen this count of starts before
		return h.startAbove(reply.UsedIncarnation)
	}
	mustEnrol := h.enrolment.Heard(reply.Stamp) // the security settings have changed
	if request.Starting {                       // the leader has only registered the node
		h.succeeded(report, reply)
		return shortestInterval // the report is not acknowledged, so the next heartbeat repeats it
	}
	h.store.Acknowledge(report)
	acknowledge()
	h.coded(reply.Coded)
	h.store.SetBalancing(reply.BalanceDisks)
	// Only a node with a draining disk gets access tokens for its peers.
	if slices.ContainsFunc(request.Vitals.Disks, func(d health.Disk) bool { return d.Draining }) {
		h.nodes.setPeers(reply.Nodes)
	} else {
		h.nodes.setPeers(nil)
	}
	h.succeeded(report, reply)
	pause := h.planNext(report, reply)
	// With nothing left to load, report or list, the leader knows all chunks of this node.
	if !h.loading && !report.More && !reply.WantInventory && !h.inventory.running {
		h.settled(volumes)
		reportIsComplete()
	}
	if mustEnrol {
		return min(pause, shortestInterval)
	}
	return pause
}

// startAbove raises this process's incarnation above the one that the leader has seen already, so that the
// leader takes a new inventory. It returns the time until the next heartbeat.
func (h *heartbeater) startAbove(used uint64) time.Duration {
	if err := h.store.RaiseIncarnation(used + 1); err != nil {
		return h.failed(err)
	}
	h.self.Incarnation = h.store.Identity().Incarnation
	h.log.Warn("the data directories are read-only, or were rolled back to an earlier state; what they lack is repaired from other DataNodes", "incarnation", h.self.Incarnation)
	return shortestInterval
}

func (h *heartbeater) report() *chunkstore.Report {
	h.loading = h.store.Ready() != nil
	if h.inventory.running {
		return h.store.ReportPage(h.inventory.after, h.limit)
	}
	return h.store.Report(h.limit)
}

func (h *heartbeater) request(report *chunkstore.Report) protocol.HeartbeatRequest {
	h.seq++
	request := h.self
	request.Seq = h.seq
	request.Generation, request.Term = h.era.Generation, h.era.Term
	request.Used = h.store.Totals().Used
	reason, obstacle := h.store.Obstacle()
	request.Unwritable, request.Reason = obstacle != nil, string(reason)
	if !request.Unwritable && h.standing.standstill() != nil {
		request.Unwritable, request.Reason = true, string(disk.Unresponsive)
	}
	if !request.Unwritable && !h.standing.isAccepted() { // it refuses chunks until the response has arrived
		request.Unwritable, request.Reason, request.Starting = true, string(disk.Reading), true
	}
	if !h.standing.wasAccepted() {
		// Any report that the leader has of this incarnation is from an earlier process, whose start
		// the disks have not kept. The number 0 shows that, however many heartbeats have failed.
		request.Starting = true
		request.Seq = 0
	}
	if space, err := h.store.Space(); err == nil { // it fails only if no directory is in service
		request.Capacity, request.Free = space.Capacity, space.Free
		request.Reserve = h.store.Lendable() // the part of the reserve that may still be used
	}
	request.Unreachable, request.Vitals = h.nodes.unreachable(), h.vitals()
	request.PairReport = h.store.PairReport()
	request.ChunkCount, request.Digest = report.Count, report.Digest
	request.Added, request.Removed, request.Corrupt = report.Added, report.Removed, report.Corrupt
	if page := report.Page; page != nil {
		request.Inventory = &protocol.InventoryPage{After: page.After, Through: page.Through, Last: page.Last, Chunks: page.Chunks}
	}
	return request
}

// accept applies the settings in a response. It fails for a response from an older era or from another cluster.
func (h *heartbeater) accept(reply protocol.HeartbeatReply) error {
	era := eraOf(reply)
	if era.Before(h.era) {
		return dfs.Errorf(dfs.Unavailable, "the response is from %s, which %s has replaced", era, h.era)
	}
	if reply.ClusterID == "" {
		return dfs.Errorf(dfs.Unavailable, "the response does not say which cluster it comes from")
	}
	if err := h.store.SetClusterID(reply.ClusterID); err != nil {
		return err
	}
	if reply.UsedIncarnation == 0 { // such a response says nothing about pairs or the level
		h.store.SetLevel(reply.Level)
		if err := h.store.SetPairs(reply.Pairs); err != nil {
			h.log.Debug("whether the cluster has pairs is saved later", "error", err)
		}
	}
	if era.Generation != h.era.Generation { // a restored namespace has other stripes
		h.store.SweepPairs(true) // checks that two shards of one stripe never share a disk
	}
	h.era = era
	h.nodes.learn(reply.Nodes)
	if reply.EncryptionRequired {
		h.encryptionRequired()
	}
	if interval := time.Duration(reply.Interval) * time.Millisecond; interval > 0 {
		h.interval = min(max(interval, shortestInterval), longestInterval)
	}
	return nil
}

func (h *heartbeater) succeeded(report *chunkstore.Report, reply protocol.HeartbeatReply) {
	h.metrics.heartbeats.WithLabelValues("accepted").Inc()
	if h.standing.accept() {
		h.log.Info("accepted by the NameNodes", "cluster", reply.ClusterID, "chunks", report.Count)
	} else if h.failures > 0 {
		h.log.Info("the NameNodes respond again", "missed", h.failures)
	}
	h.failures = 0
	h.obey(reply)
}

// planNext moves the inventory on, and returns the time until the next heartbeat.
func (h *heartbeater) planNext(report *chunkstore.Report, reply protocol.HeartbeatReply) time.Duration {
	wasRunning := h.inventory.running
	switch {
	case wasRunning && !report.Page.Last: // the next page follows at once
		h.inventory.after = report.Page.Through
		return 0
	case wasRunning: // that was the last page
		h.inventory = inventory{running: reply.WantInventory}
		return h.interval // if it was in vain, there is no hurry to repeat it
	case reply.WantInventory && h.loading:
		return h.interval // an inventory now would seem to say that no chunks are held
	case reply.WantInventory:
		h.log.Info("a NameNode asks for the inventory", "chunks", report.Count)
		h.inventory = inventory{running: true}
		return 0
	case report.More: // some changes did not fit
		return 0
	}
	return h.interval
}

// eraOf returns the era of the leader that sent a response.
func eraOf(reply protocol.HeartbeatReply) chunkstore.Era {
	return chunkstore.Era{Generation: reply.Generation, Term: reply.Term}
}

// obey saves the leader's term durably, and only then passes on its commands, so that commands of earlier
// leaders are refused even after a restart. While the leader may have been rolled back, it declines all
// commands but those that only add replicas.
func (h *heartbeater) obey(reply protocol.HeartbeatReply) {
	era := eraOf(reply)
	err := h.store.RaiseTerm(era.Generation, era.Term)
	if len(reply.Commands) == 0 {
		return
	}
	if err != nil { // to the leader, the response is lost
		h.log.Warn("the leader's commands are ignored because its term could not be saved", "orders", len(reply.Commands), "generation", era.Generation, "term", era.Term, "error", err)
		return
	}
	h.received = reply.Commands[len(reply.Commands)-1].ID
	doubted := h.doubts != nil && h.doubts()
	var taken []protocol.Command
	for _, command := range reply.Commands {
		if doubted && !command.Additive() {
			h.commands.Decline(&command, errors.New("the leader may have been rolled back"))
			continue
		}
		taken = append(taken, command)
	}
	h.commands.Take(era, taken)
}

// refused notes that the NameNodes do not accept who this node claims to be, or
// where. It goes on trying, for that can be put right at the other end.
func (h *heartbeater) refused(err error) time.Duration {
	h.metrics.heartbeats.WithLabelValues("refused").Inc()
	h.enrolment.Heard("") // its keys may be why
	if h.standing.refuse(err) {
		h.log.Error("this DataNode is refused and takes no chunks", "error", err)
	}
	return h.interval
}

func (h *heartbeater) failed(err error) time.Duration {
	h.metrics.heartbeats.WithLabelValues("failed").Inc()
	h.failures++
	if h.failures == 1 {
		h.log.Warn("a heartbeat got no response; retrying", "error", err)
	}
	return h.interval
}
