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
	// RecordURL has the group know where this NameNode is.
	RecordURL(ctx context.Context, url string) error
	// HandOver gives the leadership to a voter that is fit for it. With an empty ID it tries every
	// voter, also those that are not. HandedOver is when it last tried.
	HandOver(ctx context.Context, to dfs.NodeID) error
	HandedOver() time.Time
}

// NameNodeContacts tracks whether the leader and the other NameNodes reach each other, and compares their clocks.
type NameNodeContacts struct {
	*Prober
	ctx   context.Context // ends with the leadership
	peers Peers

	seated map[dfs.NodeID]uint64 // the nonce of each member's process when the leadership began

	wasReached bool // by a witness, in this leadership and since its last attempt to hand over; only LookAround uses it

	mu    sync.Mutex
	known map[dfs.NodeID]nameNodeContact // guarded by mu
}

// newNameNodeContacts returns the contacts of a term that lasts until ctx ends.
func newNameNodeContacts(ctx context.Context, p *Prober, peers Peers) *NameNodeContacts {
	seated := make(map[dfs.NodeID]uint64)
	p.self.Machine.Read(func(s *fsm.State) {
		for _, m := range s.Members() {
			seated[m.ID] = m.Incarnation.Nonce
		}
	})
	return &NameNodeContacts{Prober: p, ctx: ctx, peers: peers, seated: seated, known: make(map[dfs.NodeID]nameNodeContact)}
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
		return nameNodeContact{problem: (&Sightings{leader: f.self.ID, own: problem}).Problem(url)}
	}
	f.recordClock(id, f.of(id).skew, response.Skew)
	return nameNodeContact{reached: true, problem: clockProblem(response.Skew, f.self.ID), incarnation: response.Incarnation, nonce: response.Nonce, version: response.Version, skew: response.Skew}
}

// of returns what was last seen of a NameNode.
func (f *NameNodeContacts) of(id dfs.NodeID) nameNodeContact {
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

// handOverIfUnreachable hands the leadership over when all that can be asked say that they do not
// reach this NameNode. It begins with the voters that it reaches itself.
func (f *NameNodeContacts) handOverIfUnreachable(members []cluster.Member) {
	self := f.Itself()
	witnesses := []probe.Witness(nil)
	var successors []dfs.NodeID
	for _, m := range members {
		if !f.of(m.ID).reached {
			continue
		}
		witnesses = append(witnesses, probe.Witness{Role: dfs.RoleNameNode, ID: m.ID, URL: f.peers.URLOf(m.ID)})
		if m.Voter {
			successors = append(successors, m.ID)
		}
	}
	for range 2 { // once may have been a hiccup
		denied, reached := f.ask(witnesses, self)
		f.wasReached = f.wasReached || reached
		if denied == 0 || reached || f.ctx.Err() != nil {
			return
		}
	}
	isNewFault := f.wasReached
	if !isNewFault && time.Since(f.peers.HandedOver()) < handOverPause {
		return
	}
	f.wasReached = false
	if f.correctGuess(witnesses, self.URL) || len(successors) == 0 {
		return
	}
	f.self.Logger.Error("no other NameNode reaches this one, so leadership is being transferred; check this machine's firewall, or set -advertise to a URL that all NameNodes, DataNodes and clients reach (on a server, --advertise to such a host)", "url", self.URL)
	f.handOverToOneOf(append(successors, "")) // "": at last, any voter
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
			denies := ok && !reaches && (len(f.controls(w.ID, self.Want.ID)) == 0 || f.credible(ctx, w, self))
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
	known := f.of(m.ID)
	m.Incarnation, m.Version, m.Problem = known.incarnation, known.version, known.problem
}
