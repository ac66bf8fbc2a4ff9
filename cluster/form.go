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
	surveyInterval  = 200 * time.Millisecond // between two roll calls, in which all peers are probed
	surveyLogEvery  = 10 * time.Second       // between two log lines about the wait
	admitRetryFirst = 250 * time.Millisecond
	admitRetryMax   = 4 * time.Second
)

// formation is how this node comes to take part in raft, and what it has learned on
// the way.
type formation struct {
	cfg      Config
	address  string // of this node, advertised
	hadState bool   // its directory, when it was opened
	port     *raftport.Port
	raft     *raft.Raft
	logger   hclog.Logger
	contacts chan dfs.ClusterID // clusters that want to talk raft to this node

	ready   atomic.Bool                   // it takes part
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
		// The ID is only learned from the log. Whoever knows it has had one.
		return dfs.Errorf(dfs.Corrupt, "this NameNode belonged to cluster %s, but its Raft log is gone: %s", f.cfg.ClusterID(), raftdir.RejoinAdvice)
	case f.cfg.Join:
		f.logger.Info("waiting to be added to a Raft group", "node", f.cfg.ID, "raft_addr", f.address)
		return f.waitForGroup(ctx)
	case len(f.cfg.Peers) == 0: // a group of one
		return f.bootstrap([]member.Peer{{ID: f.cfg.ID, RaftAddr: f.address}})
	}
	return f.formWithPeers(ctx)
}

// waitForGroup waits until the right group wants to talk raft. Anyone can dial the port, so a connection from
// another cluster than that of -join changes nothing. Nor does one that is meant for an earlier member at this
// address.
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
			default:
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
	begun, logged := time.Now(), time.Time{}
	for {
		found, err := f.callRoll(ctx)
		if err != nil {
			return err
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case found.cluster != "":
			return f.seekAdmission(ctx, found.cluster)
		case found.mayBootstrap(!f.cfg.BootstrapWithAll && time.Since(begun) >= f.cfg.BootstrapWait):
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

// roll is the result of a roll call: what a node with an empty directory learned from its peers.
type roll struct {
	cluster      dfs.ClusterID // to which at least one of them belongs
	empty        int           // have nothing but, at most, the first log entry that all of them bootstrap
	settling     int           // have a log but do not know their cluster yet: they will soon
	unresponsive []dfs.NodeID
}

// mayBootstrap tells whether there cannot be a group yet. Silent peers are
// waited for, but a majority of empty ones, this node included, is enough: no
// group can have existed without one of them.
func (r roll) mayBootstrap(timeoutOver bool) bool {
	switch {
	case r.cluster != "" || r.settling > 0:
		return false
	case len(r.unresponsive) == 0:
		return true
	}
	return timeoutOver && r.empty+1 > (r.empty+1+len(r.unresponsive))/2 // +1 is this node
}

func (f *formation) callRoll(ctx context.Context) (roll, error) {
	others := slices.DeleteFunc(member.Configuration(f.cfg.Peers).Servers, func(s raft.Server) bool {
		return s.ID == raft.ServerID(f.cfg.ID)
	})
	var found roll
	for i, response := range f.port.ProbeAll(ctx, others) {
		info := response.Info
		switch {
		case response.Err != nil:
			f.port.RecordRejection(string(others[i].Address), response.Err)
			found.unresponsive = append(found.unresponsive, dfs.NodeID(others[i].ID))
		case info.ClusterID != "" && found.cluster != "" && info.ClusterID != found.cluster:
			return found, dfs.Errorf(dfs.WrongCluster, "the peers belong to two clusters, %s and %s: correct the list of peers", found.cluster, info.ClusterID)
		case info.ClusterID != "":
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
	default: // known already
	}
}

// learn adopts the cluster ID that another member reports, for the time until the log entry with that ID is applied
// here. Other members refuse to talk to a node that does not know its cluster.
func (f *formation) learn(id dfs.ClusterID) { f.cluster.CompareAndSwap(nil, &id) }
