package cluster

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/cluster/internal/raftport"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	surveyInterval  = 200 * time.Millisecond // between two surveys, in which all peers are probed
	surveyLogEvery  = 10 * time.Second       // between two log lines about the wait
	admitRetryFirst = 250 * time.Millisecond
	admitRetryMax   = 4 * time.Second
)

// formation is how this node comes to take part in raft, and what it has learned on
// the way.
type formation struct {
	cfg      Config
	address  string // of this node, advertised
	hadState bool   // the directory held state when it was opened
	port     *raftport.Port
	raft     *raft.Raft
	logger   hclog.Logger
	contacts chan dfs.ClusterID // clusters that want to talk raft to this node

	ready   atomic.Bool                   // this node takes part in raft
	founded atomic.Bool                   // see Group.Founded
	cluster atomic.Pointer[dfs.ClusterID] // from peers, before the state machine knows it
}

// run makes this node take part in raft: at once when its directory holds
// state, otherwise when it is certain that this cannot fork the group or lose
// what the group has acknowledged.
func (f *formation) run(ctx context.Context) error {
	switch {
	case f.hadState:
		f.ready.Store(true)
		return nil
	case f.cfg.ClusterID() != "":
		// The cluster ID is only learned from the log. So this node had a log, and has lost it.
		return dfs.Errorf(dfs.Corrupt, "this NameNode belonged to cluster %s, but its Raft log is gone: %s", f.cfg.ClusterID(), raftdir.RejoinAdvice)
	case f.cfg.Join:
		f.logger.Info("waiting to be added to a Raft group", "node", f.cfg.ID, "raft_addr", f.address)
		return f.waitForGroup(ctx)
	case len(f.cfg.Peers) == 0: // a group of one
		return f.bootstrap([]member.Peer{{ID: f.cfg.ID, RaftAddr: f.address}})
	}
	return f.formWithPeers(ctx)
}

// waitForGroup waits until a group contacts this node and admits it. Anyone can dial the port, so it keeps waiting
// after a contact from another cluster than that of -join (WrongCluster), and after a contact that was meant for
// an earlier member at this address (NotFound).
func (f *formation) waitForGroup(ctx context.Context) error {
	for {
		select {
		case id := <-f.contacts:
			err := f.seekAdmission(ctx, id)
			switch dfs.CodeOf(err) {
			case dfs.WrongCluster:
				f.logger.Warn("another cluster is trying to add this NameNode", "cluster", id, "error", err)
			case dfs.NotFound:
				f.logger.Debug("the group calls, but has not added this NameNode yet", "cluster", id, "error", err)
			default: // admitted (nil), or refused for good
				return err
			}
			f.cluster.Store(nil) // not admitted: wait for the next contact
		case <-ctx.Done():
			return nil
		}
	}
}

// formWithPeers looks at the other peers until they show that there is a group
// already, or that there is none.
func (f *formation) formWithPeers(ctx context.Context) error {
	begun := time.Now()
	var logged time.Time // when the wait was last logged
	for {
		found, err := f.surveyPeers(ctx)
		if err != nil {
			return err
		}
		waitIsOver := !f.cfg.BootstrapWithAll && time.Since(begun) >= f.cfg.BootstrapWait // for silent peers
		switch {
		case ctx.Err() != nil:
			return nil
		case found.cluster != "":
			return f.seekAdmission(ctx, found.cluster)
		case found.mayBootstrap(waitIsOver):
			return f.bootstrap(f.cfg.Peers)
		}
		if time.Since(logged) >= surveyLogEvery {
			f.logger.Info("waiting for the other NameNodes", "silent", found.unresponsive, "empty", found.empty, "settling", found.settling)
			logged = time.Now()
		}
		if dfs.Sleep(ctx, surveyInterval) != nil {
			return nil
		}
	}
}

// survey is what a node with an empty directory has learned by probing each of its peers once.
type survey struct {
	cluster      dfs.ClusterID // to which at least one peer belongs; "" for none
	empty        int           // peers whose log holds at most the bootstrap entry
	settling     int           // peers that have a longer log, and will soon know their cluster
	unresponsive []dfs.NodeID
}

// mayBootstrap tells whether there cannot be a group yet. While the wait for silent peers lasts, all peers must be
// empty. After it, a majority of empty nodes is enough: no group can have existed without one of them.
func (s survey) mayBootstrap(waitIsOver bool) bool {
	switch {
	case s.cluster != "" || s.settling > 0:
		return false
	case len(s.unresponsive) == 0:
		return true
	}
	emptyNodes := s.empty + 1 // with this node
	allNodes := emptyNodes + len(s.unresponsive)
	return waitIsOver && emptyNodes > allNodes/2
}

// surveyPeers probes all other peers. It fails if their responses show that the list of peers is wrong.
func (f *formation) surveyPeers(ctx context.Context) (survey, error) {
	others := slices.DeleteFunc(member.Configuration(f.cfg.Peers).Servers, func(s raft.Server) bool {
		return s.ID == raft.ServerID(f.cfg.ID)
	})
	var found survey
	for i, response := range f.port.ProbeAll(ctx, others) {
		info := response.Info
		switch {
		case response.Err != nil:
			f.port.RecordRejection(string(others[i].Address), response.Err)
			found.unresponsive = append(found.unresponsive, dfs.NodeID(others[i].ID))
		case info.ClusterID != "":
			if found.cluster != "" && found.cluster != info.ClusterID {
				return found, dfs.Errorf(dfs.WrongCluster, "the peers belong to two clusters, %s and %s: correct the list of peers", found.cluster, info.ClusterID)
			}
			found.cluster = info.ClusterID
		case info.LastIndex > 1: // more than the bootstrap entry
			found.settling++
		case info.PeersDigest != member.Digest(f.cfg.Peers):
			return found, dfs.Errorf(dfs.Invalid, "%s was given another list of peers than %s: give all of them the same", info.ID, f.cfg.ID)
		default:
			found.empty++
		}
	}
	return found, nil
}

// bootstrap writes the first log entry, the same on all peers.
func (f *formation) bootstrap(peers []member.Peer) error {
	if len(peers)%2 == 0 {
		f.logger.Warn("an even number of NameNodes survives no more failures than one fewer would", "peers", len(peers))
	}
	if err := f.raft.BootstrapCluster(member.Configuration(peers)).Error(); err != nil {
		return dfs.Errorf(dfs.Internal, "cannot write the first entry of the Raft log: %w", err)
	}
	f.founded.Store(true)
	f.ready.Store(true)
	f.logger.Info("started a new Raft group", "peers", len(peers))
	return nil
}

// seekAdmission waits until Config.Admit lets this node take part in the group
// that exists already. The leader then sends it log and configuration.
func (f *formation) seekAdmission(ctx context.Context, id dfs.ClusterID) error {
	f.cluster.Store(&id)
	delay := admitRetryFirst
	for {
		err := f.cfg.Admit(ctx, id)
		if err == nil {
			f.ready.Store(true)
			f.logger.Info("admitted with an empty directory", "cluster", id)
			return nil
		}
		switch dfs.CodeOf(err) {
		case dfs.Unavailable, dfs.NotLeader, dfs.Timeout, dfs.UnknownOutcome: // tried again below
		default:
			return dfs.Errorf(dfs.CodeOf(err), "this NameNode may not take part in cluster %s with an empty directory: %w", id, err)
		}
		f.logger.Warn("not admitted to the Raft group yet", "cluster", id, "error", err, "retry_in", delay)
		if dfs.Sleep(ctx, delay) != nil {
			return nil
		}
		delay = min(2*delay, admitRetryMax)
	}
}

// recordContact remembers that a cluster wants to talk raft to this node.
func (f *formation) recordContact(id dfs.ClusterID) {
	select {
	case f.contacts <- id:
	default: // an earlier contact is still waiting to be handled
	}
}

// learn adopts the cluster ID that another member reports, for the time until the log entry with that ID is applied
// here. Other members refuse to talk to a node that does not know its cluster.
func (f *formation) learn(id dfs.ClusterID) { f.cluster.CompareAndSwap(nil, &id) }
