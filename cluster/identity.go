package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftport"
	"github.com/dfs-go/dfs-go/cluster/internal/seat"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	meetInterval   = time.Second // between probes of members whose process is not known yet
	refusedEvery   = time.Second // at least, between two calls of Config.Refused
	generationWait = time.Second // how long a new leader waits for members to report their generation
)

// identity answers which process acts as each member, this one included, and at which address. A member's seat is
// the right to act under its ID. Only one process has it at a time, which keeps out copies of a directory and old
// processes. The claims to seats are kept in the port's seat.Table.
type identity struct {
	life  *lifecycle
	state *raftState
	raft  *raft.Raft
	port  *raftport.Port
	view  *raftport.View

	instance          string             // Config.Instance, the ID of the directory
	incarnation       member.Incarnation // this start of the process
	generation        func() uint64      // Config.Generation; a restore or a recovery raises it
	address           string             // advertised
	addressConfigured bool               // configured, not guessed
}

// rejections limits how often Config.Refused is called.
type rejections struct {
	life   *lifecycle
	report func(error)

	mu   sync.Mutex
	last time.Time // guarded by mu
}

// record passes on that another member refuses this process.
func (r *rejections) record(err error) {
	if r.life.isClosed() {
		return
	}
	r.mu.Lock()
	due := time.Since(r.last) >= refusedEvery
	if due {
		r.last = time.Now()
	}
	r.mu.Unlock()
	if due {
		r.report(err)
	}
}

// RaftAddr returns the host:port that peers dial.
func (n *identity) RaftAddr() string { return n.address }

// Incarnation returns which process this node is.
func (n *identity) Incarnation() member.Incarnation { return n.incarnation }

// meetMembers keeps probing the members whose process is not known yet, so that an election need not wait for those
// probes.
func (n *identity) meetMembers() {
	for dfs.Sleep(n.life.ctx, meetInterval) == nil {
		n.port.ProbeAll(n.life.ctx, n.unmet())
	}
}

// findMoved keeps looking for members on other hosts than those of the configuration.
func (n *identity) findMoved(hosts []string) {
	for dfs.Sleep(n.life.ctx, meetInterval) == nil {
		n.port.FindMoved(hosts)
	}
}

// unmet returns the other members whose process this node does not know.
func (n *identity) unmet() (members []raft.Server) {
	for _, s := range n.state.servers() {
		if id := dfs.NodeID(s.ID); id != n.state.id && !n.port.Seats.Settled(id) {
			members = append(members, s)
		}
	}
	return members
}

// checkGeneration returns dfs.Conflict if another member is of a later generation, which means that a restore or a
// recovery has replaced this group. If a majority of the old group is switched on again, it may elect a leader before
// it hears of that, and all that this leader acknowledged would be lost. Only members whose process is not known are
// probed, so an ordinary failover waits for nobody.
func (n *identity) checkGeneration(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, generationWait)
	defer cancel()
	for _, response := range n.port.ProbeAll(ctx, n.unmet()) {
		if response.Err == nil && response.Info.Generation > n.generation() {
			return dfs.Errorf(dfs.Conflict, "%s is of generation %d of the cluster: a restore or a recovery has replaced this Raft group, whose members can only join as new members", response.Info.ID, response.Info.Generation)
		}
	}
	return nil
}

// CheckSeat returns nil if the process with this instance and incarnation responds at raftAddr, and may act as the
// member id or join under that ID. The process then has the seat. Only the leader's verdict is final. Errors:
//
//   - dfs.Conflict, with advice on how to come back: the process runs on a copy of a directory, was superseded,
//     or has forgotten something;
//   - dfs.Unavailable: that cannot be found out now.
func (n *identity) CheckSeat(ctx context.Context, id dfs.NodeID, instance string, inc member.Incarnation, raftAddr string) error {
	return n.claimSeat(ctx, seat.Claim{ID: id, Instance: instance, Incarnation: inc}, raftAddr)
}

// TakeSeat is CheckSeat on an operator's command: the process may take the seat even from a live process that acts
// as id. The present holder keeps the seat if the new process lacks entries that id has acknowledged, or cannot be
// reached. Only this node learns of the change.
func (n *identity) TakeSeat(ctx context.Context, id dfs.NodeID, instance string, inc member.Incarnation, raftAddr string) error {
	return n.claimSeat(ctx, seat.Claim{ID: id, Instance: instance, Incarnation: inc, Ordered: true}, raftAddr)
}

// claimSeat looks for the claiming process at raftAddr, and gives it the seat if its claim holds.
func (n *identity) claimSeat(ctx context.Context, c seat.Claim, raftAddr string) error {
	id, instance, inc := c.ID, c.Instance, c.Incarnation
	if err := member.Check(id, raftAddr); err != nil {
		return err
	}
	if id == n.state.id {
		return n.checkOwn(instance, inc)
	}
	found, err := n.port.Probe(ctx, raftAddr, id)
	isClaimant := found.Instance == instance && found.Incarnation.Nonce == inc.Nonce
	if err == nil && isClaimant {
		return n.admit(ctx, seat.Claim{Info: found, Ordered: c.Ordered}, raftAddr)
	}
	// The claimant was not found at that address, so it cannot get the seat, and nothing is known of its log.
	// Evaluate its claim anyway: it may have to be told to stop.
	const takeSeat = false
	c.Blind = true
	verdict, reason := n.port.Seats.Decide(ctx, c, takeSeat)
	switch {
	case verdict != wire.StatusOK:
		return dfs.Errorf(verdict.Code(), "%s", reason)
	case err == nil:
		return dfs.Errorf(dfs.Conflict, "the process that responds at %s as %s is not the one that advertises this address: stop it, or correct the address", raftAddr, id)
	}
	return dfs.Errorf(dfs.Unavailable, "%s is unreachable at its advertised address %s%w", id, raftAddr, dfs.Private(err, ""))
}

// checkOwn refuses every claim to this node's ID but that of this very process.
func (n *identity) checkOwn(instance string, inc member.Incarnation) error {
	if instance == n.instance && inc.Nonce == n.incarnation.Nonce {
		return nil
	}
	return dfs.Errorf(dfs.Conflict, "%s already runs at %s and is the leader: stop it before starting a replacement", n.state.id, n.address)
}

// admit gives a process that was found at addr its seat, or says why not.
func (n *identity) admit(ctx context.Context, c seat.Claim, addr string) error {
	if c.ID == n.state.id {
		return n.checkOwn(c.Instance, c.Incarnation)
	}
	c.There = n.view.AddressOf(c.ID) == addr // it is at the member's configured address
	if verdict, reason := n.port.Seats.Admit(ctx, c); verdict != wire.StatusOK {
		return dfs.Errorf(verdict.Code(), "%s", reason)
	}
	return nil
}

// Progress says how far a member has come for certain.
type Progress struct {
	ID          dfs.NodeID
	Incarnation member.Incarnation
	Term, Index uint64 // in Term, the member has acknowledged the log at least up to Index, which is committed
}

// Progress returns what the members have acknowledged in the term of this
// leader, itself included; nil when it does not lead. Entries that are not
// committed do not count: another leader may replace them.
func (n *identity) Progress() []Progress {
	term := n.view.TermLed()
	last, committed := n.raft.LastIndex(), n.raft.CommitIndex()
	var all []Progress
	for _, s := range n.state.servers() {
		p := Progress{ID: dfs.NodeID(s.ID), Term: term}
		if p.ID == n.state.id {
			p.Incarnation, p.Index = n.incarnation, min(last, committed)
		} else {
			holder, acked, _ := n.port.Seats.State(p.ID)
			if acked.Term != term || acked.Index == 0 { // it has acknowledged nothing to this leader
				continue
			}
			p.Incarnation, p.Index = holder, min(acked.Index, committed)
		}
		all = append(all, p)
	}
	// Unless this node has led throughout, another leader may have replaced the acknowledged entries.
	if term == 0 || n.view.TermLed() != term {
		return nil
	}
	return all
}

// MemberInfo is a member and what it says of itself.
type MemberInfo struct {
	Member   Member
	PeerInfo member.Info
	Err      error // why it could not be asked
}

// MemberInfos asks all members at once.
func (n *identity) MemberInfos(ctx context.Context) ([]MemberInfo, error) {
	members, err := n.state.Members()
	if err != nil {
		return nil, err
	}
	servers := make([]raft.Server, len(members))
	for i, m := range members {
		servers[i] = raft.Server{ID: raft.ServerID(m.ID), Address: raft.ServerAddress(m.RaftAddr)}
	}
	infos := make([]MemberInfo, len(members))
	for i, response := range n.port.ProbeAll(ctx, servers) {
		infos[i] = MemberInfo{Member: members[i], PeerInfo: response.Info, Err: response.Err}
		ownAddressResponded := response.Err == nil && members[i].ID == n.state.id
		if ownAddressResponded && response.Info.Incarnation.Nonce != n.incarnation.Nonce {
			infos[i].Err = dfs.Errorf(dfs.Conflict, "another process responds at %s", members[i].RaftAddr)
		}
	}
	return infos, nil
}

// AddressSaid tells whether this node's advertised address was configured. Otherwise
// the node has guessed it, and others may know better.
func (n *identity) AddressSaid() bool { return n.addressConfigured }

// NeedsAddressUpdate tells whether this node's address in the Raft configuration should be replaced by its
// advertised address. If the two differ, a configured address always wins. A guessed one wins only if a probe does
// not find this process at the address in the Raft configuration.
func (n *identity) NeedsAddressUpdate() bool {
	own, listed := membership{servers: n.state.servers()}.find(raft.ServerID(n.state.id))
	if !listed || string(own.Address) == n.address {
		return false
	}
	if n.AddressSaid() {
		return true
	}
	found, err := n.port.Probe(n.life.ctx, string(own.Address), n.state.id)
	return err != nil || found.Incarnation.Nonce != n.incarnation.Nonce
}
