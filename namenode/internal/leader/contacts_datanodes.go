package leader

import (
	"context"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
)

// This file decides whose heartbeats are accepted. A DataNode "counts" once it has been reached at the URL that it
// advertises (Admit). Round keeps dialling it, and it stops counting when nobody has reached it for
// unreachableAfter. A stranger is a sender of heartbeats whose ID is not registered.

const (
	admissionTimeout = time.Second // how long a heartbeat waits for its DataNode to be probed
	admissionRetry   = time.Second // before a DataNode that was refused is probed again
	maxDials         = 64          // concurrent probes outside Round, which itself runs half as many
	maxContacts      = 1 << 13     // once there are so many, strangers get no new contact
	maxEvictionScan  = 64          // contacts that hasCapacity examines for eviction
	strangerAge      = time.Minute // a stranger that has been silent for so long is forgotten

	complaintPause = 2 * time.Second  // before a DataNode is dialled again because somebody complains
	complaintAge   = 30 * time.Second // how long a complaint is shown
	maxComplaints  = 16               // that are kept about one DataNode
)

// Claim is who a DataNode says it is, and where.
type Claim struct {
	ID          dfs.NodeID
	URL         string
	Instance    string
	Incarnation uint64
}

// ClaimOf returns the claim that a DataNode was registered with.
func ClaimOf(node *fsm.Node) Claim {
	return Claim{node.ID, node.URL, node.Instance, node.Incarnation}
}

// Subject returns the DataNode as the subject of a probe.
func (c *Claim) Subject(cluster dfs.ClusterID) Subject {
	return Subject{URL: c.URL, Want: probe.Want{
		ID: c.ID, Role: dfs.RoleDataNode, ClusterID: cluster, Instance: c.Instance, Incarnation: c.Incarnation,
	}}
}

// contact is what the leader knows about reaching one DataNode. It belongs to one Claim: a heartbeat with another
// URL, instance or incarnation starts a new contact. A contact is in one of three states:
//
//   - admitted: counts is set, and Round dials the DataNode regularly;
//   - refused: rejection is set, and a heartbeat starts a new probe after admissionRetry;
//   - undecided: neither is set, and a heartbeat starts a probe and waits for it.
type contact struct {
	claim     Claim
	counts    bool          // its heartbeats are accepted
	rejection error         // the response to its heartbeats while it is refused
	heard     time.Time     // its last heartbeat
	reached   time.Time     // when anybody last reached it, or else when the contact was made; in running time
	tried     time.Time     // the last attempt to reach it
	dialing   chan struct{} // closed when the attempt under way is over; nil when there is none

	leaderReaches bool      // the leader itself reached it in the last attempt
	lost          time.Time // when the leader ceased to reach it

	stranger bool // its ID was not registered when it was last heard
	outdated bool // its heartbeats are refused for its version

	problem    string        // what the last probe has found wrong; "" for nothing
	reason     string        // the last reason that it gave for taking no chunks
	vitals     health.Vitals // from its last heartbeat
	version    string
	skew       time.Duration        // how far its clock is ahead of the leader's
	complaints map[string]time.Time // who complained, and when
}

// DataNodeContacts tracks which DataNodes the leader and its witnesses can reach.
type DataNodeContacts struct {
	*Prober
	ctx      context.Context // ends with the leadership
	dials    chan struct{}   // a semaphore for the probes outside Round
	attempts chan func()     // probes for Run to start; never full, as each holds a slot of dials

	mu      sync.Mutex // guards all that follows, and each contact
	nodes   map[dfs.NodeID]*contact
	moves   map[dfs.NodeID]string // the new URLs of DataNodes that an operator has readdressed
	waiting int                   // heartbeats that are blocked in Admit
}

// newDataNodeContacts returns the contacts of a term that lasts until ctx ends.
func newDataNodeContacts(ctx context.Context, p *Prober) *DataNodeContacts {
	return &DataNodeContacts{
		Prober: p, ctx: ctx, dials: make(chan struct{}, maxDials), attempts: make(chan func(), maxDials),
		nodes: make(map[dfs.NodeID]*contact), moves: make(map[dfs.NodeID]string),
	}
}

// Run carries out the probes that heartbeats and complaints have asked for, until the leadership ends.
func (c *DataNodeContacts) Run() error {
	var attempts sync.WaitGroup
	defer attempts.Wait()
	for {
		select {
		case attempt := <-c.attempts:
			attempts.Go(attempt)
		case <-c.ctx.Done():
			return c.ctx.Err()
		}
	}
}

// Admit returns nil if the heartbeat of a DataNode is accepted, and else the reason. A new claim is probed first.
// Admit waits up to admissionTimeout for that, and the probe goes on after Admit has returned.
//
// known says that the state has the DataNode's ID. settled says that the state has the whole claim and lists the
// DataNode as up. An earlier leader has then admitted it, and it needs no probe.
func (c *DataNodeContacts) Admit(ctx context.Context, who Claim, known, settled bool) error {
	timeout := time.NewTimer(admissionTimeout)
	defer timeout.Stop()
	for {
		dialing, err := c.tryAdmit(who, known, settled)
		if dialing == nil {
			return err
		}
		select {
		case <-dialing:
			c.leaveQueue()
			continue // to read the result of the probe
		case <-timeout.C:
		case <-ctx.Done():
		case <-c.ctx.Done():
		}
		c.leaveQueue()
		return beingDialled(who)
	}
}

func beingDialled(who Claim) error {
	return dfs.Errorf(dfs.Unavailable, "DataNode %s is being probed at %s; try again", who.ID, who.URL)
}

func (c *DataNodeContacts) leaveQueue() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting--
}

// tryAdmit is one try of Admit. It returns either the decision, with a nil channel, or a channel that is closed when
// the probe ends. After waiting on the channel, the caller must call leaveQueue.
func (c *DataNodeContacts) tryAdmit(who Claim, known, settled bool) (dialing <-chan struct{}, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	k := c.nodes[who.ID]
	if k == nil || k.claim != who {
		if k == nil && !c.hasCapacity() && !known { // a registered DataNode always gets a contact
			return nil, dfs.Errorf(dfs.OverLimit, "too many new DataNodes are being probed; try again")
		}
		k = &contact{claim: who, counts: settled, reached: c.running()}
		c.nodes[who.ID] = k
	}
	k.heard = now
	k.stranger = !known
	k.outdated = false
	if k.counts {
		return nil, nil
	}
	probeDue := k.rejection == nil || now.Sub(k.tried) >= admissionRetry
	if probeDue && k.dialing == nil {
		c.startProbe(k, c.probeAndAdmit)
	}
	switch {
	case k.rejection != nil:
		return nil, k.rejection
	case k.dialing == nil || c.waiting >= c.maxWaiting: // too many probes, or too many waiting heartbeats
		return nil, beingDialled(who)
	}
	c.waiting++
	return k.dialing, nil
}

// hasCapacity tells whether another contact fits. If the table is full, it first evicts strangers whose probes have
// failed. The caller holds mu.
func (c *DataNodeContacts) hasCapacity() bool {
	examined := 0
	for id, k := range c.nodes {
		if len(c.nodes) < maxContacts || examined == maxEvictionScan {
			break
		}
		examined++
		if k.stranger && k.rejection != nil && k.dialing == nil {
			delete(c.nodes, id)
		}
	}
	return len(c.nodes) < maxContacts
}

// startProbe has Run call attempt in the background, and sets k.dialing until that has returned. It does nothing if
// maxDials probes are under way. The caller holds mu.
func (c *DataNodeContacts) startProbe(k *contact, attempt func(*contact)) {
	select {
	case c.dials <- struct{}{}:
	default:
		return
	}
	done := make(chan struct{})
	k.dialing, k.tried = done, time.Now()
	c.attempts <- func() {
		defer func() { <-c.dials }()
		attempt(k)
		c.mu.Lock()
		k.dialing = nil
		c.mu.Unlock()
		close(done)
	}
}

// probeAndAdmit probes a DataNode that does not count yet, and admits or refuses it.
func (c *DataNodeContacts) probeAndAdmit(k *contact) {
	seen, response := c.See(c.ctx, k.claim.Subject(c.self.ClusterID()))
	if c.ctx.Err() != nil {
		return // a cancelled probe says nothing about the DataNode
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	k.leaderReaches = seen.own == ""
	k.tried = time.Now()
	c.record(k, response)
	if seen.Admits() {
		k.counts, k.rejection = true, nil
		k.reached = c.running()
		k.problem = seen.Problem(k.claim.URL)
		return
	}
	c.refuse(k, &seen)
}

// record notes the version and the clock skew from a probe's response. The caller holds mu.
func (c *DataNodeContacts) record(k *contact, response probe.Response) {
	if response.ID == k.claim.ID {
		c.logClockChange(k.claim.ID, k.skew, response.Skew)
		k.version, k.skew = response.Version, response.Skew
	}
}

// refuse makes Admit reject the DataNode's heartbeats. The caller holds mu.
func (c *DataNodeContacts) refuse(k *contact, seen *Sightings) {
	alreadyRefused := k.rejection != nil
	k.counts = false
	k.problem = seen.Problem(k.claim.URL)
	why := DescribeProblem(seen.own)
	if seen.own == "" { // the leader has reached it, but no witness has
		why = listed(seen.deniedBy) + " cannot reach it there"
	}
	k.rejection = dfs.Errorf(dfs.Unreachable, "this DataNode cannot be reached at %s: %s; set -self to a URL that the NameNodes and the clients reach (on a server, --advertise to such a host)", k.claim.URL, why)
	if !alreadyRefused {
		c.self.Logger.Warn("DataNode is not used: it cannot be reached", "id", k.claim.ID, "url", k.claim.URL, "because", why)
	}
}

// RecordOutdated takes note of a registered DataNode whose heartbeat was refused for its version. It is dialled
// until it has said which version that is.
func (c *DataNodeContacts) RecordOutdated(who Claim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.nodes[who.ID]
	if k == nil || k.claim != who {
		if k != nil && k.counts && time.Since(k.heard) < c.suspectAfter {
			return // another process has that ID, and works
		}
		k = &contact{claim: who}
		c.nodes[who.ID] = k
	}
	k.heard = time.Now()
	k.counts = false
	k.outdated = true
	if k.version == "" && k.dialing == nil && time.Since(k.tried) >= complaintPause {
		c.startProbe(k, func(k *contact) { c.dialFromLeader(k) })
	}
}

// Lost notes that a DataNode is down. It must pass a new probe before its heartbeats are accepted again.
func (c *DataNodeContacts) Lost(id dfs.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k := c.nodes[id]; k != nil {
		k.counts = false
	}
}

// Moved admits a DataNode that an operator has readdressed, and that was just reached at its new URL.
func (c *DataNodeContacts) Moved(who Claim, response probe.Response) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	k := &contact{claim: who, counts: true, heard: now, reached: c.running(), tried: now, leaderReaches: true}
	c.record(k, response)
	c.nodes[who.ID] = k
	c.moves[who.ID] = who.URL
}

// Superseded refuses heartbeats that still carry the old URL after an operator has readdressed the DataNode, unless
// the DataNode has restarted since.
func (c *DataNodeContacts) Superseded(request *protocol.HeartbeatRequest) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	url := c.moves[request.ID]
	if url == "" || peer.SameAddress(url, request.URL) {
		return nil
	}
	k := c.nodes[request.ID]
	sameProcess := k != nil && k.claim.Instance == request.Instance && k.claim.Incarnation == request.Incarnation
	if !sameProcess {
		return nil
	}
	return dfs.Errorf(dfs.Conflict, "DataNode %s was readdressed to %s; start it again with -self %s (on a server, --advertise with that host), or readdress it back", request.ID, url, url)
}

// Round dials all DataNodes that count, and asks witnesses about those that the leader does not reach.
func (c *DataNodeContacts) Round() {
	due := c.due()
	dialling := new(errgroup.Group)
	dialling.SetLimit(maxDials / 2)
	unreached := make(map[*contact]Sightings)
	for _, k := range due {
		dialling.Go(func() error {
			if seen := c.dialFromLeader(k); seen.own != "" {
				c.mu.Lock()
				unreached[k] = seen
				c.mu.Unlock()
			}
			return nil
		})
	}
	_ = dialling.Wait() // always nil
	for k, seen := range unreached {
		dialling.Go(func() error { c.askAbout(k, seen); return nil })
	}
	_ = dialling.Wait() // always nil
}

// due returns the contacts of the DataNodes that count. It first makes contacts for the DataNodes that an earlier
// leader has admitted. It also forgets the strangers that have fallen silent.
func (c *DataNodeContacts) due() (due []*contact) {
	var known []fsm.Node
	c.self.Machine.Read(func(s *fsm.State) { known = s.Nodes() })
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	registered := make(map[dfs.NodeID]bool, len(known))
	for i := range known {
		node := &known[i]
		registered[node.ID] = true
		k := c.nodes[node.ID]
		if k == nil && node.Liveness == fsm.Up && node.URL != "" {
			k = &contact{claim: ClaimOf(node), counts: true, reached: c.running()}
			c.nodes[node.ID] = k
		}
		if k != nil && k.counts && k.claim.URL != "" {
			due = append(due, k)
		}
	}
	maps.DeleteFunc(c.moves, func(id dfs.NodeID, _ string) bool { return !registered[id] })
	for id, k := range c.nodes {
		if !registered[id] && now.Sub(k.heard) > strangerAge {
			delete(c.nodes, id)
		}
	}
	return due
}

// dialFromLeader dials a DataNode without witnesses, and records the result in its contact.
func (c *DataNodeContacts) dialFromLeader(k *contact) Sightings {
	subject := k.claim.Subject(c.self.ClusterID())
	response, problem := c.Dial(c.ctx, subject)
	if c.ctx.Err() != nil {
		return Sightings{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if k.leaderReaches && problem != "" {
		k.lost = now
	}
	k.leaderReaches = problem == ""
	k.tried = now
	c.record(k, response)
	if problem == "" {
		k.reached = c.running()
		k.problem = ""
	}
	return c.sighting(subject, response, problem)
}

// askAbout asks witnesses about a DataNode that the leader does not reach. It refuses the DataNode once nobody has
// reached it for unreachableAfter.
func (c *DataNodeContacts) askAbout(k *contact, seen Sightings) {
	begun := c.running()
	const enough = 1 // witnesses that reach it
	reachedBy, deniedBy := c.askWitnesses(c.ctx, k.claim.Subject(c.self.ClusterID()), enough)
	seen.confirm(reachedBy, deniedBy)
	if c.ctx.Err() != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !k.counts {
		return
	}
	k.problem = seen.Problem(k.claim.URL)
	switch seen.evaluate(c.cutOff()) {
	case isReached, notEvaluated: // in doubt, the time does not count against it
		k.reached = c.running()
	case notReached:
		if begun.Sub(k.reached) > c.unreachableAfter {
			c.refuse(k, &seen)
		}
	}
}

// cutOff tells whether the leader reaches so few DataNodes that its own network is suspect. The caller holds mu.
func (c *DataNodeContacts) cutOff() bool {
	reached, reporting := 0, 0
	for _, k := range c.nodes {
		if !k.counts || k.tried.IsZero() || time.Since(k.heard) > c.suspectAfter {
			continue
		}
		reporting++
		if k.leaderReaches {
			reached++
		}
	}
	return cutOff(reached, reporting)
}

// Complain notes that a caller, from, cannot reach some DataNodes, and has them probed soon. The complaint is shown
// to operators, but only the probe can get a DataNode refused.
func (c *DataNodeContacts) Complain(from string, ids []dfs.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for _, id := range ids {
		k := c.nodes[id]
		if k == nil || string(id) == from {
			continue
		}
		k.forgetComplaints(now)
		if _, repeated := k.complaints[from]; repeated || len(k.complaints) < maxComplaints {
			if k.complaints == nil {
				k.complaints = make(map[string]time.Time)
			}
			k.complaints[from] = now
		}
		if k.counts && k.dialing == nil && now.Sub(k.tried) >= complaintPause {
			c.startProbe(k, func(k *contact) {
				if seen := c.dialFromLeader(k); seen.own != "" {
					c.askAbout(k, seen)
				}
			})
		}
	}
}

// forgetComplaints drops the complaints that are older than complaintAge.
func (k *contact) forgetComplaints(now time.Time) {
	for from, at := range k.complaints {
		if now.Sub(at) > complaintAge {
			delete(k.complaints, from)
		}
	}
}

// Skews returns how far the clocks of the DataNodes are ahead of the leader's,
// and how many DataNodes nobody reaches.
func (c *DataNodeContacts) Skews() (skews map[dfs.NodeID]time.Duration, unreachable int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	skews = make(map[dfs.NodeID]time.Duration, len(c.nodes))
	for id, k := range c.nodes {
		skews[id] = k.skew
		if k.rejection != nil {
			unreachable++
		}
	}
	return skews, unreachable
}
