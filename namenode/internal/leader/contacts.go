package leader

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/internal/runclock"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

// The contacts files verify that the other daemons can be reached at the addresses that they advertise, and that
// the leader can be reached itself. No advertised address is trusted: the leader dials a daemon before admitting
// it, and asks another daemon, a witness, to do the same (docs/decisions/0018-addresses-are-probed.md).
// A witness that fails must then reach a control, a daemon that should be reachable, or its failure does not count.
//
//   - contacts_sightings.go: what follows from who reached a daemon and who did not
//   - this file: dials somebody, and asks witnesses
//   - contacts_datanodes.go: which DataNodes' heartbeats are accepted
//   - contacts_namenodes.go: the other members of the group, and when to hand over to one

const (
	maxWitnessMembers = 4 // NameNodes asked about one daemon
	maxWitnessNodes   = 2 // DataNodes asked besides; also the number of controls for one witness
)

// Dialer reaches daemons where they are said to be, and has others do so.
type Dialer interface {
	// Dial checks that the wanted daemon responds at url. The problem is "" if it does.
	Dial(ctx context.Context, url string, want probe.Want) (probe.Response, probe.Problem)
	// Ask has a witness dial a daemon. ok is false if the witness itself gave no answer.
	Ask(ctx context.Context, witness probe.Witness, request protocol.ReachRequest) (reached, ok bool)
}

// Prober finds out who answers where, with the help of witnesses: other daemons
// that are asked to reach somebody.
type Prober struct {
	self   *member.Self
	Dialer Dialer

	ownDataNode      dfs.NodeID      // in the leader's process; "" for none
	runningTime      *runclock.Clock // stands still while the leader is stalled; nil until its tasks are prepared
	suspectAfter     time.Duration   // see Config.SuspectAfter
	unreachableAfter time.Duration   // see Config.UnreachableAfter
	maxWaiting       int             // see Options.MaxWaiting
}

// running returns the leader's running time, or the plain time before its tasks are prepared.
func (p *Prober) running() time.Time {
	if p.runningTime == nil {
		return time.Now()
	}
	return p.runningTime.Now()
}

// Itself returns the leader as the subject of a probe by others.
func (p *Prober) Itself() Subject {
	self := p.self
	return Subject{URL: self.URL(), Want: probe.Want{
		ID: self.ID, Role: dfs.RoleNameNode, Instance: self.Meta.Current().Instance, Nonce: self.Incarnation.Nonce,
	}}
}

// Subject is a daemon that is to be reached, and where.
type Subject struct {
	Want     probe.Want
	URL      string
	RaftAddr string // "" when it is not to be dialled
}

func (s *Subject) request() protocol.ReachRequest {
	return protocol.ReachRequest{
		ID: s.Want.ID, Role: s.Want.Role, Instance: s.Want.Instance, Nonce: s.Want.Nonce, URL: s.URL, RaftAddr: s.RaftAddr,
	}
}

// Dial has the leader itself dial a subject, at its URL and at its Raft address. The problem is "" on success.
func (p *Prober) Dial(ctx context.Context, s Subject) (probe.Response, probe.Problem) {
	response, problem := p.Dialer.Dial(ctx, s.URL, s.Want)
	if problem == "" && s.RaftAddr != "" {
		problem = p.self.DialRaft(ctx, s.RaftAddr, s.Want)
	}
	return response, problem
}

// See dials a daemon that is to be admitted, and asks witnesses to dial it too.
func (p *Prober) See(ctx context.Context, s Subject) (Sightings, probe.Response) {
	response, problem := p.Dial(ctx, s)
	seen := p.sighting(s, response, problem)
	reachedBy, deniedBy := p.askWitnesses(ctx, s, seen.enough())
	seen.confirm(reachedBy, deniedBy)
	return seen, response
}

// sighting returns the Sightings that follow from the leader's own attempt, before any witness is asked.
func (p *Prober) sighting(s Subject, response probe.Response, problem probe.Problem) Sightings {
	isOwn := s.Want.Role == dfs.RoleDataNode && s.Want.ID == p.ownDataNode
	return Sightings{leader: p.self.ID, own: problem, onlySlow: isOwn && response.Slow}
}

// askWitnesses asks other daemons to dial the subject, and stops once enough of them have reached it. deniedBy has
// the witnesses that failed to reach it and are credible.
func (p *Prober) askWitnesses(ctx context.Context, s Subject, enough int) (reachedBy, deniedBy []dfs.NodeID) {
	witnesses := p.witnesses(s)
	ctx, cancel := context.WithCancel(ctx)
	type result struct {
		witness         dfs.NodeID
		reached, denied bool // neither, if the witness gave no answer or is not credible
	}
	results := make(chan result, len(witnesses))
	var asking sync.WaitGroup
	defer func() {
		cancel()
		asking.Wait()
	}()
	for _, w := range witnesses {
		asking.Go(func() {
			reached, ok := p.Dialer.Ask(ctx, w, s.request())
			denied := ok && !reached && p.credible(ctx, w, s)
			results <- result{witness: w.ID, reached: ok && reached, denied: denied}
		})
	}
	for range witnesses {
		switch r := <-results; {
		case r.reached:
			reachedBy = append(reachedBy, r.witness)
		case r.denied:
			deniedBy = append(deniedBy, r.witness)
		}
		if len(reachedBy) >= enough {
			break
		}
	}
	return reachedBy, deniedBy
}

// credible tells whether a witness's failure to reach a daemon means anything. It does if the witness reaches a
// control: another DataNode or, if there is none, this leader.
func (p *Prober) credible(ctx context.Context, w probe.Witness, about Subject) bool {
	controls := p.controls(w.ID, about.Want.ID)
	if len(controls) == 0 {
		controls = []Subject{p.Itself()}
	}
	for _, control := range controls {
		if reached, ok := p.Dialer.Ask(ctx, w, control.request()); ok && reached {
			return true
		}
	}
	return false
}

// witnesses picks at random a few NameNodes and DataNodes to ask about the subject.
func (p *Prober) witnesses(s Subject) []probe.Witness {
	var members, nodes []probe.Witness
	p.self.Machine.Read(func(state *fsm.State) {
		for _, m := range state.Members() {
			thirdParty := m.ID != p.self.ID && m.ID != s.Want.ID
			if thirdParty && !m.Removed && m.URL != "" {
				members = append(members, probe.Witness{Role: dfs.RoleNameNode, ID: m.ID, URL: m.URL})
			}
		}
		if s.RaftAddr != "" { // DataNodes cannot dial Raft addresses
			return
		}
		for _, node := range state.Nodes() {
			if node.Liveness == fsm.Up && node.URL != "" && node.ID != s.Want.ID {
				nodes = append(nodes, probe.Witness{Role: dfs.RoleDataNode, ID: node.ID, URL: node.URL})
			}
		}
	})
	return append(sample(members, maxWitnessMembers), sample(nodes, maxWitnessNodes)...)
}

// controls picks at random a few DataNodes that a witness should be able to reach. about is the daemon in question.
func (p *Prober) controls(witness, about dfs.NodeID) (controls []Subject) {
	p.self.Machine.Read(func(state *fsm.State) {
		for _, node := range state.Nodes() {
			thirdParty := node.ID != witness && node.ID != about
			if thirdParty && node.Liveness == fsm.Up && node.URL != "" {
				controls = append(controls, Subject{URL: node.URL, Want: probe.Want{ID: node.ID, Role: dfs.RoleDataNode, Instance: node.Instance}})
			}
		}
	})
	return sample(controls, maxWitnessNodes)
}

// sample shuffles list in place, and returns at most limit of its elements.
func sample[T any](list []T, limit int) []T {
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list[:min(len(list), limit)]
}

// MustReach returns dfs.Unreachable unless the expected daemon is verified at the subject's address, by the rule of
// Sightings.Admits. The error names another daemon that responds there only if it belongs to this cluster.
func (p *Prober) MustReach(ctx context.Context, s Subject) (probe.Response, error) {
	seen, response := p.See(ctx, s)
	if seen.Admits() {
		return response, nil
	}
	where := s.URL
	if s.RaftAddr != "" {
		where += " and " + s.RaftAddr
	}
	why := DescribeProblem(seen.own)
	switch {
	case seen.own == protocol.ReachAnother && response.ID != s.Want.ID && p.knows(response.ID):
		why = fmt.Sprintf("another daemon (%s) responds there", response.ID)
	case seen.own == protocol.ReachAnother && response.ID == s.Want.ID:
		why = fmt.Sprintf("the daemon there identifies as %s, but has another directory, another cluster or another role", response.ID)
	case seen.own == "": // the leader has reached it, but no witness has
		why = listed(seen.deniedBy) + " cannot reach it there"
	}
	return response, dfs.Errorf(dfs.Unreachable, "%s could not be verified at %s: %s; nothing was changed", s.Want.ID, where, why)
}

// knows tells whether a daemon with this ID is, or was, in the cluster. Only such an ID may be quoted in an error.
func (p *Prober) knows(id dfs.NodeID) (known bool) {
	p.self.Machine.Read(func(s *fsm.State) {
		if _, known = s.Node(id); !known {
			_, known = s.Member(id)
		}
	})
	return known
}

// logClockChange logs when a daemon's clock goes wrong, or is right again.
func (p *Prober) logClockChange(id dfs.NodeID, oldSkew, newSkew time.Duration) {
	oldProblem, problem := clockProblem(oldSkew, p.self.ID), clockProblem(newSkew, p.self.ID)
	switch {
	case problem != "" && oldProblem == "":
		p.self.Logger.Warn("a clock is wrong; have NTP set both", "id", id, "problem", problem)
	case problem == "" && oldProblem != "":
		p.self.Logger.Info("a clock is right again", "id", id)
	}
}
