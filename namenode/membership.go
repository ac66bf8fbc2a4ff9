package namenode

import (
	"context"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/namenode/metadir"
)

const (
	watchInterval = time.Second     // between looks at one's own membership
	loneliness    = 3 * time.Second // without a leader before others are asked
	watchTimeout  = 8 * time.Second // for the leader to answer, which may dial first
)

// askForAdmission asks the leader of an existing group whether this NameNode,
// which has no state, may take its place as a member: only if it never had any.
// NotFound means that it has not been added yet.
func (n *self) askForAdmission(ctx context.Context, group dfs.ClusterID) error {
	select {
	case <-n.opened:
	case <-ctx.Done():
		return ctx.Err()
	}
	caller, err := leader.New(leader.Config{Endpoints: n.others(), ClusterID: group, Party: n.guard.Party, Network: n.config.Network, Logger: n.logger})
	if err != nil {
		return err
	}
	defer caller.Close()
	refusal := n.announceTo(ctx, caller, cluster.EntryID{})
	if dfs.CodeOf(refusal) != dfs.Conflict || len(n.config.Join) == 0 {
		return refusal
	}
	// The leader gives that code also to one that it has not added yet, which only has to wait.
	var view protocol.LeaderReply
	if err := caller.Do(ctx, protocol.GetLeader, leader.Call{Out: &view}); err != nil {
		return err
	}
	if !slices.ContainsFunc(view.Members, func(m protocol.Member) bool { return m.ID == n.config.ID }) {
		return dfs.Errorf(dfs.NotFound, "%s", dfs.MessageOf(refusal))
	}
	return n.announceTo(ctx, caller, cluster.EntryID{}) // it may have been added in between
}

func (n *self) announceTo(ctx context.Context, caller *leader.Caller, committed cluster.EntryID) error {
	url, guessed := n.saidURL()
	var reply protocol.AnnounceReply
	err := caller.Do(ctx, protocol.Announce, leader.Call{Out: &reply, Body: protocol.AnnounceRequest{
		ID: n.config.ID, Instance: n.meta.Current().Instance, URL: url, GuessedURL: guessed, RaftAddr: n.group.RaftAddr(),
		Incarnation: n.incarnation.Count, Nonce: n.incarnation.Nonce, GuessedRaftAddr: !n.group.AddressSaid(),
		LastCommitted: n.describeCommitted(committed),
	}})
	if err != nil || reply.Conflict == "" || n.group.Preserved() {
		return err
	}
	n.logger.Error("the other NameNodes were rolled back and have lost acknowledged changes, which only this one has; it takes no more entries; keep its directories, and follow 'dfs status'", "proof", reply.Conflict)
	if err := n.group.Preserve(reply.Conflict); err != nil {
		n.logger.Error("the conflict could not be saved; do not restart this NameNode while the others run", "error", err)
	}
	return nil
}

func (n *self) describeCommitted(entry cluster.EntryID) protocol.LastCommitted {
	return protocol.LastCommitted{Generation: n.meta.Current().Generation, CommittedIndex: entry.Index, CommittedTerm: entry.Term, CommittedCRC: entry.Checksum}
}

// lacks tells whether the log is of a generation and does not have an entry.
func (n *self) lacks(generation uint64, entry cluster.EntryID) bool {
	return generation == n.meta.Current().Generation && n.group.Lacks(entry)
}

// caller reaches the other NameNodes this one knows of.
func (n *self) caller() (*leader.Caller, error) {
	return leader.New(leader.Config{Endpoints: n.others(), ClusterID: n.clusterID(), Party: n.guard.Party, Network: n.config.Network, Logger: n.logger})
}

// others returns the base URLs of the other NameNodes.
func (n *self) others() []string {
	urls := make(map[string]bool)
	for _, peer := range n.config.Peers {
		urls[peer.URL] = true
	}
	for _, url := range n.config.Join {
		urls[url] = true
	}
	n.machine.Read(func(s *fsm.State) {
		for _, m := range s.Members() {
			if !m.Removed && m.URL != "" {
				urls[m.URL] = true
			}
		}
	})
	delete(urls, n.ownURL())
	delete(urls, n.recordedURL(n.config.ID))
	list := make([]string, 0, len(urls))
	for url := range urls {
		list = append(list, url)
	}
	slices.Sort(list)
	return list
}

// membershipWatch has the group know where this NameNode is, and notices when it is no
// member of it any more.
type membershipWatch struct {
	*self
	leads   func() bool
	fatal   func(error)
	outcast chan struct{} // a token when another member takes this process for none

	doubts doubts

	// What follows belongs to the goroutine of run.
	member     bool   // was one at some time
	compared   bool   // -peers with what the group knows
	problem    string // why its announcement was refused
	announced  bool   // in this run
	lastLeader time.Time
}

func newMembershipWatch(n *self, leads func() bool, fatal func(error)) *membershipWatch {
	return &membershipWatch{self: n, leads: leads, fatal: fatal, outcast: make(chan struct{}, 1)}
}

// DoubtsLeader tells whether the leader may be of a history that was rolled back: it lacks a committed
// entry of this NameNode, or was not asked since this one started or the leader changed. It may be called after Open.
func (n *NameNode) DoubtsLeader() bool {
	return n.membership.doubts.any() || n.group.Preserved()
}

// entryToCompare returns the committed entry by which a leader's status tells whether it was rolled back.
// The last one does not show that once such a leader, in a term that is used twice, has appended to this log.
func (n *NameNode) entryToCompare() cluster.EntryID {
	last := n.group.LastCommitted() // first: a doubt is noted before the entries of a new leader are
	if doubted := n.membership.doubts.all(); len(doubted) > 0 {
		return doubted[0]
	}
	return last
}

// noteOutcast makes this NameNode ask the leader at once whether it may go on.
func (w *membershipWatch) noteOutcast(err error) {
	w.logger.Warn("another NameNode rejects this one's membership claim, or contradicts its log", "error", err)
	select {
	case w.outcast <- struct{}{}:
	default: // about to ask
	}
}

// run makes this NameNode's address known to the leader after each start, and notices
// when it is no longer a member: the leader stops talking to a removed NameNode, so that
// it has to ask.
func (w *membershipWatch) run(ctx context.Context) {
	w.member, w.lastLeader = w.group.HasState(), time.Now()
	w.doubt()
	ticker := time.NewTicker(watchInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			w.look(ctx)
		case <-w.outcast:
			w.doubt()
			w.announce(ctx) // the leader's word is final
		}
	}
}

func (w *membershipWatch) look(ctx context.Context) {
	if doubted := w.doubts.all(); w.leads() {
		w.member, w.lastLeader = true, time.Now()
		w.doubts.settle(doubted...)
		w.comparePeers()
		return
	}
	if found, err := w.isMember(); err == nil && found {
		w.member = true
	}
	if _, ok := w.leader(); ok && w.member {
		w.lastLeader = time.Now()
		w.comparePeers()
		w.announceOnce(ctx)
		return
	}
	w.doubt()
	if w.member && time.Since(w.lastLeader) > loneliness {
		w.announce(ctx) // it may have moved, so that the leader cannot reach it, or be no member any more
	}
}

// doubt trusts no leader until one has confirmed that it has what is committed here.
func (w *membershipWatch) doubt() { w.doubts.add(w.group.LastCommitted()) }

// comparePeers says once, when the group is known, what -peers has wrong.
func (w *membershipWatch) comparePeers() {
	if !w.compared && w.clusterID() != "" {
		w.compared = true
		w.reportContradictions()
	}
}

// announceOnce makes the address known; what fails is tried again later, but
// for the refusal of a member that has lost its memory.
func (w *membershipWatch) announceOnce(ctx context.Context) {
	known := w.announced || w.knownAsIs() && !w.group.NeedsAddressUpdate()
	if known && !w.doubts.any() {
		return
	}
	if w.announce(ctx) {
		w.announced = true
	}
}

// announce tells the leader where this NameNode is, and learns from its answer
// when it may not go on: it was removed, or it has lost its memory. The leader
// answers that only after it has made sure that it leads.
func (w *membershipWatch) announce(ctx context.Context) (done bool) {
	caller, err := w.caller()
	if err != nil {
		return false // nobody else is known
	}
	defer caller.Close()
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	switch err := w.announceWithDoubts(ctx, caller); {
	case err == nil:
		w.urlSettled.Store(true)
		return true
	case dfs.CodeOf(err) == dfs.Forbidden:
		w.leaveForGood()
	case dfs.CodeOf(err) == dfs.Conflict:
		w.fatal(err)
	case dfs.CodeOf(err) == dfs.Unauthenticated:
		if w.problem != err.Error() {
			w.problem = err.Error()
			w.logger.Error("this NameNode and the others do not trust each other", "error", err)
		}
	case dfs.CodeOf(err) == dfs.Unreachable:
		if w.problem != err.Error() {
			w.problem = err.Error()
			w.logger.Error("this NameNode is unreachable at its advertised address", "error", err)
		}
	default:
		w.logger.Debug("the leader could not be told this NameNode's address yet", "error", err)
	}
	return false
}

// announceWithDoubts announces once for each entry that is in doubt, and at least once.
func (w *membershipWatch) announceWithDoubts(ctx context.Context, caller *leader.Caller) error {
	entries := w.doubts.all()
	if len(entries) == 0 {
		entries = append(entries, w.group.LastCommitted())
	}
	for _, entry := range entries {
		if err := w.announceTo(ctx, caller, entry); err != nil {
			return err
		}
		w.doubts.settle(entry)
	}
	return nil
}

// leaveForGood ends a NameNode that was removed.
func (w *membershipWatch) leaveForGood() {
	w.logger.Warn("this NameNode was removed from the Raft group")
	if err := w.meta.SetRemoved(); err != nil {
		w.logger.Error("the removal could not be saved", "error", err)
	}
	w.fatal(dfs.Errorf(dfs.Conflict, "%s", metadir.RemovedAdvice(w.config.ID, w.config.MetaDir)))
}

// knownAsIs tells whether the state already says the truth of this NameNode.
func (n *self) knownAsIs() (same bool) {
	url, _ := n.saidURL()
	n.machine.Read(func(s *fsm.State) {
		m, ok := s.Member(n.config.ID)
		same = ok && !m.Removed && m.Instance == n.meta.Current().Instance && m.URL == url && m.RaftAddr == n.group.RaftAddr() &&
			m.Incarnation == fsm.Incarnation(n.incarnation)
	})
	return same
}

// lockedOut tells whether the key of a DataNode was revoked.
func (n *self) lockedOut(id dfs.NodeID) bool {
	enrolment, known := n.machine.Policy().Node(id)
	return known && enrolment.Key == ""
}
