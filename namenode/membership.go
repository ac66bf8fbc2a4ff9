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
	watchInterval     = time.Second     // between looks at one's own membership
	leaderlessTimeout = 3 * time.Second // without a leader before others are asked
	watchTimeout      = 8 * time.Second // for the leader to answer, which may dial first
)

// askForAdmission asks the leader of an existing group whether this NameNode, which has no state, may act as a
// member. It may only if it never had state, as opposed to having lost it. NotFound means that it has not been added
// yet.
func (n *self) askForAdmission(ctx context.Context, group dfs.ClusterID) error {
	select {
	case <-n.opened:
	case <-ctx.Done():
		return ctx.Err()
	}
	caller, err := leader.New(leader.Config{Endpoints: n.others(), ClusterID: group, TLSIdentity: n.guard.TLSIdentity, Network: n.config.Network, Logger: n.logger})
	if err != nil {
		return err
	}
	defer caller.Close()
	rejection := n.announceTo(ctx, caller, cluster.EntryID{})
	if dfs.CodeOf(rejection) != dfs.Conflict || len(n.config.Join) == 0 {
		return rejection
	}
	// A Conflict normally means that this NameNode has lost its state. But one that joins also gets a Conflict until
	// it has been added, and then only has to wait. The list of members tells the two cases apart.
	var view protocol.LeaderReply
	if err := caller.Do(ctx, protocol.GetLeader, leader.Request{Out: &view}); err != nil {
		return err
	}
	if !slices.ContainsFunc(view.Members, func(m protocol.Member) bool { return m.ID == n.config.ID }) {
		return dfs.Errorf(dfs.NotFound, "%s", dfs.MessageOf(rejection))
	}
	return n.announceTo(ctx, caller, cluster.EntryID{}) // it may have been added in between
}

// announceTo sends the leader this NameNode's identity and addresses, and an entry that is committed here. If the
// leader's log conflicts with that entry, the others were rolled back, and this NameNode stops taking entries to
// preserve its own log. A NameNode without state passes the zero entry.
func (n *self) announceTo(ctx context.Context, caller *leader.Caller, committed cluster.EntryID) error {
	url, guessed := n.member.AdvertisedURL()
	var reply protocol.AnnounceReply
	err := caller.Do(ctx, protocol.Announce, leader.Request{Out: &reply, Body: protocol.AnnounceRequest{
		ID: n.config.ID, Instance: n.member.Meta.Current().Instance, URL: url, GuessedURL: guessed, RaftAddr: n.group.RaftAddr(),
		Incarnation: n.member.Incarnation.Count, Nonce: n.member.Incarnation.Nonce, GuessedRaftAddr: !n.group.AddressSaid(),
		LastCommitted: n.member.DescribeCommitted(committed),
	}})
	if err != nil {
		return err
	}
	if reply.Conflict == "" || n.group.Preserved() { // no conflict, or one is known already
		return nil
	}
	n.logger.Error("the other NameNodes were rolled back and have lost acknowledged changes, which only this one has; it takes no more entries; keep its directories, and follow 'dfs status'", "proof", reply.Conflict)
	if err := n.group.Preserve(reply.Conflict); err != nil {
		n.logger.Error("the conflict could not be saved; do not restart this NameNode while the others run", "error", err)
	}
	return nil
}

// caller returns a client for the other NameNodes that this one knows of.
func (n *self) caller() (*leader.Caller, error) {
	return leader.New(leader.Config{Endpoints: n.others(), ClusterID: n.member.ClusterID(), TLSIdentity: n.guard.TLSIdentity, Network: n.config.Network, Logger: n.logger})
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
	delete(urls, n.member.URL())
	delete(urls, n.member.RecordedURL(n.config.ID))
	list := make([]string, 0, len(urls))
	for url := range urls {
		list = append(list, url)
	}
	slices.Sort(list)
	return list
}

// membershipWatch announces this NameNode's addresses to the leader, and notices when this NameNode has been removed
// from the group. Its announcements also check that a new leader has not been rolled back; see member.Doubts. A doubt
// is a log entry that this NameNode saw committed, and that the current leader has yet to confirm having.
type membershipWatch struct {
	*self
	rejected chan struct{} // signals that another member has rejected this process

	// What follows belongs to the goroutine of run.
	wasMember  bool      // this NameNode was a member at some time
	compared   bool      // the flag -peers was compared with the membership
	problem    string    // why its announcement was last refused, so that each reason is logged once
	announced  bool      // the leader has accepted an announcement since the start
	lastLeader time.Time // when a leader was last known
}

func newMembershipWatch(n *self) *membershipWatch {
	return &membershipWatch{self: n, rejected: make(chan struct{}, 1)}
}

// DoubtsLeader tells whether the leader's log may have been rolled back. It is true if the leader lacks an entry that
// this NameNode saw committed. After a start or a change of leader, it is also true until the leader has confirmed
// having that entry. Call it only after Open.
func (n *NameNode) DoubtsLeader() bool {
	return n.member.Doubts.Any() || n.group.Preserved()
}

// recordRejection makes this NameNode ask the leader at once whether it may go on.
func (w *membershipWatch) recordRejection(err error) {
	w.logger.Warn("another NameNode rejects this one's membership claim, or contradicts its log", "error", err)
	select {
	case w.rejected <- struct{}{}:
	default: // about to ask
	}
}

// run makes this NameNode's address known to the leader after each start, and notices when this NameNode is no longer
// a member. It has to ask for that, because the leader simply stops talking to a removed NameNode.
func (w *membershipWatch) run(ctx context.Context) {
	w.wasMember = w.group.HasState()
	w.lastLeader = time.Now()
	w.doubt()
	ticker := time.NewTicker(watchInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			w.look(ctx)
		case <-w.rejected:
			w.doubt()
			w.announce(ctx) // the leader decides whether this NameNode may go on
		}
	}
}

// look runs every watchInterval. A leader has nothing to announce. A member that knows a leader announces itself if
// necessary. A member that has been without a leader for leaderlessTimeout asks the other NameNodes.
func (w *membershipWatch) look(ctx context.Context) {
	// A leader settles its own doubts. Read them first, so that a doubt about a successor is not among them.
	doubted := w.member.Doubts.All()
	if w.current.Leads() {
		w.wasMember = true
		w.lastLeader = time.Now()
		w.member.Doubts.Settle(doubted...)
		w.comparePeers()
		return
	}
	if found, err := w.isMember(); err == nil && found {
		w.wasMember = true
	}
	if _, ok := w.member.KnownLeader(); ok && w.wasMember {
		w.lastLeader = time.Now()
		w.comparePeers()
		w.announceIfNeeded(ctx)
		return
	}
	w.doubt()
	if w.wasMember && time.Since(w.lastLeader) > leaderlessTimeout {
		w.announce(ctx) // it may have moved, so that the leader cannot reach it, or be no member any more
	}
}

// doubt adds the last committed entry to the doubts, so that no leader is trusted until it confirms having that
// entry.
func (w *membershipWatch) doubt() { w.member.Doubts.Add(w.group.LastCommitted()) }

// comparePeers logs once, when the group is known, how -peers differs from it.
func (w *membershipWatch) comparePeers() {
	if !w.compared && w.member.ClusterID() != "" {
		w.compared = true
		w.reportContradictions()
	}
}

// announceIfNeeded announces this NameNode, unless the leader knows its addresses and no entry is in doubt. After a
// failure the next look tries again.
func (w *membershipWatch) announceIfNeeded(ctx context.Context) {
	known := w.announced
	if !known {
		known = w.isRecordedAsIs() && !w.group.NeedsAddressUpdate()
	}
	if known && !w.member.Doubts.Any() {
		return
	}
	if w.announce(ctx) {
		w.announced = true
	}
}

// announce tells the leader this NameNode's addresses, and returns whether the leader has accepted them. It ends this
// NameNode if the leader responds that it was removed, or has lost its state. Those responses can be trusted: a leader
// confirms its leadership before it gives them.
func (w *membershipWatch) announce(ctx context.Context) (accepted bool) {
	caller, err := w.caller()
	if err != nil {
		return false // nobody else is known
	}
	defer caller.Close()
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	switch err := w.announceWithDoubts(ctx, caller); {
	case err == nil:
		w.member.URLSettled.Store(true)
		return true
	case dfs.CodeOf(err) == dfs.Forbidden: // it was removed
		w.leaveForGood()
	case dfs.CodeOf(err) == dfs.Conflict: // for example, it has lost its state
		w.member.Fatal(err)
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
	entries := w.member.Doubts.All()
	if len(entries) == 0 {
		entries = append(entries, w.group.LastCommitted())
	}
	for _, entry := range entries {
		if err := w.announceTo(ctx, caller, entry); err != nil {
			return err
		}
		w.member.Doubts.Settle(entry)
	}
	return nil
}

// leaveForGood ends a NameNode that was removed.
func (w *membershipWatch) leaveForGood() {
	w.logger.Warn("this NameNode was removed from the Raft group")
	if err := w.member.Meta.SetRemoved(); err != nil {
		w.logger.Error("the removal could not be saved", "error", err)
	}
	w.member.Fatal(dfs.Errorf(dfs.Conflict, "%s", metadir.RemovedAdvice(w.config.ID, w.config.MetaDir)))
}

// isRecordedAsIs tells whether the state already has this NameNode's current instance, addresses and incarnation.
func (n *self) isRecordedAsIs() (same bool) {
	url, _ := n.member.AdvertisedURL()
	n.machine.Read(func(s *fsm.State) {
		m, ok := s.Member(n.config.ID)
		if !ok || m.Removed || m.Instance != n.member.Meta.Current().Instance {
			return
		}
		sameAddresses := m.URL == url && m.RaftAddr == n.group.RaftAddr()
		same = sameAddresses && m.Incarnation == fsm.Incarnation(n.member.Incarnation)
	})
	return same
}
