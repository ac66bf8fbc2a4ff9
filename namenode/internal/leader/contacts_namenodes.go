package leader

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
)

// handOverPause is the shortest time between two handovers of the leadership for the same fault: nobody reaches this
// NameNode, or its clock is wrong. It matters when the NameNode is elected again.
const handOverPause = 30 * time.Second

// witnessDelay is how long one witness has to reach the leader before the next is asked as well.
const witnessDelay = 100 * time.Millisecond

// anyVoter stands for whichever voter can take over the leadership.
const anyVoter dfs.NodeID = ""

// nameNodeContact is what a leader knows of how another NameNode is reached.
type nameNodeContact struct {
	reached     bool
	problem     string
	incarnation uint64
	nonce       uint64 // the random ID of its process
	version     string
	skew        time.Duration // how far its clock is ahead of the leader's
}

// Peers is this NameNode's view of the Raft group, itself included: a *member.Self.
type Peers interface {
	Members() ([]cluster.Member, error)
	URLOf(id dfs.NodeID) string
	// GuessedURL returns the URL that this NameNode has guessed for itself, or "" if one was configured.
	GuessedURL() string
	// RecordURL records this NameNode's URL in the state.
	RecordURL(ctx context.Context, url string) error
	// HandOver gives the leadership to a voter that is fit for it. With anyVoter it tries every voter, fit or not.
	HandOver(ctx context.Context, to dfs.NodeID) error
	// HandedOver returns when HandOver was last tried.
	HandedOver() time.Time
}

// NameNodeContacts tracks whether the leader and the other NameNodes reach each other, and compares their clocks.
type NameNodeContacts struct {
	*Prober
	ctx   context.Context // ends with the leadership
	peers Peers

	noncesAtStart map[dfs.NodeID]uint64 // the nonce of each member's process when the leadership began

	// wasReached says that a witness has reached this leader since it was elected, or last tried to hand over.
	// Only LookAround uses it.
	wasReached bool

	mu    sync.Mutex
	known map[dfs.NodeID]nameNodeContact // guarded by mu
}

// newNameNodeContacts returns the contacts of a term that lasts until ctx ends.
func newNameNodeContacts(ctx context.Context, p *Prober, peers Peers) *NameNodeContacts {
	noncesAtStart := make(map[dfs.NodeID]uint64)
	p.self.Machine.Read(func(s *fsm.State) {
		for _, m := range s.Members() {
			noncesAtStart[m.ID] = m.Incarnation.Nonce
		}
	})
	known := make(map[dfs.NodeID]nameNodeContact)
	return &NameNodeContacts{Prober: p, ctx: ctx, peers: peers, noncesAtStart: noncesAtStart, known: known}
}

// LookAround dials the other NameNodes, and has them dial this one. It hands the leadership over if this NameNode's
// clock is wrong or nobody reaches it: a leader that clients cannot reach is worse than an election.
func (f *NameNodeContacts) LookAround() {
	members, err := f.peers.Members()
	if err != nil {
		return
	}
	known := make(map[dfs.NodeID]nameNodeContact)
	var mu sync.Mutex
	var dialling sync.WaitGroup
	for _, m := range members {
		if m.ID == f.self.ID {
			continue
		}
		dialling.Go(func() {
			seen := f.dial(f.ctx, m.ID)
			mu.Lock()
			defer mu.Unlock()
			known[m.ID] = seen
		})
	}
	dialling.Wait()
	if f.ctx.Err() != nil {
		return
	}
	f.mu.Lock()
	f.known = known
	f.mu.Unlock()
	f.handOverIfClockIsWrong(members)
	f.handOverIfUnreachable(members)
}

// dial probes another NameNode, and returns what it has found. The caller stores that in f.known.
func (f *NameNodeContacts) dial(ctx context.Context, id dfs.NodeID) nameNodeContact {
	url := f.peers.URLOf(id)
	if url == "" {
		return nameNodeContact{problem: "it has not announced its URL yet"}
	}
	var record fsm.Member
	f.self.Machine.Read(func(s *fsm.State) { record, _ = s.Member(id) })
	want := probe.Want{ID: id, Role: dfs.RoleNameNode, ClusterID: f.self.ClusterID(), Instance: record.Instance}
	response, problem := f.Dial(ctx, Subject{URL: url, Want: want})
	if problem != "" {
		seen := Sightings{leader: f.self.ID, own: problem}
		return nameNodeContact{problem: seen.Problem(url)}
	}
	f.logClockChange(id, f.lastSeen(id).skew, response.Skew)
	return nameNodeContact{
		reached: true, problem: clockProblem(response.Skew, f.self.ID),
		incarnation: response.Incarnation, nonce: response.Nonce, version: response.Version, skew: response.Skew,
	}
}

// lastSeen returns what was last seen of a NameNode.
func (f *NameNodeContacts) lastSeen(id dfs.NodeID) nameNodeContact {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.known[id]
}

// AddSkews adds how far the clocks of the NameNodes are ahead of the leader's.
func (f *NameNodeContacts) AddSkews(skews map[dfs.NodeID]time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for id, known := range f.known {
		skews[id] = known.skew
	}
}

// Joined notes a NameNode that was reached when it was let in.
func (f *NameNodeContacts) Joined(id dfs.NodeID, response probe.Response) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.known[id] = nameNodeContact{reached: true, incarnation: response.Incarnation, nonce: response.Nonce, version: response.Version, skew: response.Skew}
}

// handOverIfUnreachable hands the leadership over if the other NameNodes fail to reach this one twice in a row.
// As its successor it prefers a voter that it reaches itself.
func (f *NameNodeContacts) handOverIfUnreachable(members []cluster.Member) {
	self := f.Itself()
	var witnesses []probe.Witness
	var successors []dfs.NodeID
	for _, m := range members {
		if !f.lastSeen(m.ID).reached {
			continue
		}
		witnesses = append(witnesses, probe.Witness{Role: dfs.RoleNameNode, ID: m.ID, URL: f.peers.URLOf(m.ID)})
		if m.Voter {
			successors = append(successors, m.ID)
		}
	}
	for range 2 { // once may have been a hiccup
		denied, reached := f.ask(witnesses, self)
		if reached {
			f.wasReached = true
		}
		if denied == 0 || reached || f.ctx.Err() != nil {
			return
		}
	}
	isNewFault := f.wasReached // it was reachable in between, so handOverPause does not apply
	if !isNewFault && time.Since(f.peers.HandedOver()) < handOverPause {
		return
	}
	f.wasReached = false
	corrected := f.correctGuess(witnesses, self.URL)
	if corrected || len(successors) == 0 {
		return
	}
	f.self.Logger.Error("no other NameNode reaches this one, so leadership is being transferred; check this machine's firewall, or set -advertise to a URL that all NameNodes, DataNodes and clients reach (on a server, --advertise to such a host)", "url", self.URL)
	f.handOverToOneOf(append(successors, anyVoter))
}

// handOverToOneOf tries the successors in turn.
func (f *NameNodeContacts) handOverToOneOf(successors []dfs.NodeID) {
	for _, to := range successors {
		err := f.peers.HandOver(f.ctx, to)
		if err == nil || f.ctx.Err() != nil {
			return
		}
		f.self.Logger.Warn("leadership could not be transferred", "error", err)
	}
}

// ask has witnesses dial this NameNode until one succeeds. denied counts the witnesses that fail although they reach
// a DataNode, or have none to try. Behind a firewall each witness takes a whole timeout, so the requests overlap,
// and start witnessDelay apart.
func (f *NameNodeContacts) ask(witnesses []probe.Witness, self Subject) (denied int, reached bool) {
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for i, w := range witnesses {
		asking.Go(func() {
			if dfs.Sleep(ctx, time.Duration(i)*witnessDelay) != nil {
				return
			}
			reaches, ok := f.Dialer.Ask(ctx, w, self.request())
			denies := false
			if ok && !reaches {
				// Without another control, credible would use this NameNode, which the witness has just missed.
				noControl := len(f.controls(w.ID, self.Want.ID)) == 0
				denies = noControl || f.credible(ctx, w, self)
			}
			mu.Lock()
			defer mu.Unlock()
			if denies {
				denied++
			}
			if ok && reaches {
				reached = true
				cancel()
			}
		})
	}
	asking.Wait()
	return denied, reached
}

// correctGuess is for a leader that nobody reaches at its recorded URL. If it has no configured URL and a witness
// reaches it at the URL that it guesses now, correctGuess records that URL and returns true.
func (f *NameNodeContacts) correctGuess(witnesses []probe.Witness, recorded string) bool {
	url := f.peers.GuessedURL()
	if url == "" || url == recorded {
		return false
	}
	self := f.Itself()
	self.URL = url
	if _, reached := f.ask(witnesses, self); !reached {
		return false
	}
	if err := f.peers.RecordURL(f.ctx, url); err != nil {
		f.self.Logger.Warn("the URL of the leader could not be corrected and will be tried again", "error", err)
		return false
	}
	return true
}

// Show adds to the description of another NameNode what the last probe has found.
func (f *NameNodeContacts) Show(m *protocol.Member) {
	known := f.lastSeen(m.ID)
	m.Incarnation, m.Version, m.Problem = known.incarnation, known.version, known.problem
}
