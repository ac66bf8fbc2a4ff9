package namenode

import (
	"context"
	"io"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// maxBackups is how many callers may wait for a backup, including the one that is being served.
const maxBackups = 8

// backups serves the requests for a backup of the state, one at a time.
type backups struct {
	*self
	waiting chan struct{} // a semaphore with a token for each caller, waiting or served
	serving chan struct{} // a semaphore with one token, for the caller who is served
}

func newBackups(n *self) *backups {
	return &backups{self: n, waiting: make(chan struct{}, maxBackups), serving: make(chan struct{}, 1)}
}

// enter waits until no other caller is served. The caller must call leave.
func (b *backups) enter(ctx context.Context) (leave func(), err error) {
	select {
	case b.waiting <- struct{}{}:
	default:
		return nil, dfs.Errorf(dfs.OverLimit, "%d backups are being made or waited for; try again", maxBackups)
	}
	select {
	case b.serving <- struct{}{}:
		return func() { <-b.serving; <-b.waiting }, nil
	case <-ctx.Done():
		<-b.waiting
		return nil, dfs.Errorf(dfs.Timeout, "another backup is being sent, and takes long; try again: %w", ctx.Err())
	}
}

// backupCluster sends a backup, once the state has reached the requested log index. With the flag "leader", only a
// confirmed leader responds. The backup is of a frozen copy, so a slow caller does not hold up the Raft log.
func (b *backups) backupCluster(c *api.Request) (api.Reply, error) {
	atLeast, err := c.Index(protocol.QueryAtLeast)
	if err != nil {
		return api.Reply{}, err
	}
	byLeader, err := c.Flag(protocol.QueryLeader)
	if err != nil {
		return api.Reply{}, err
	}
	compressed, err := c.Flag(protocol.QueryCompressed)
	if err != nil {
		return api.Reply{}, err
	}
	write := backup.Write
	if compressed {
		write = backup.WriteCompressed
	}
	if byLeader {
		if b.current.Leading() == nil {
			return api.Reply{}, api.NotLeader()
		}
		if err := b.group.ReadIndex(c.Context()); err != nil {
			return api.Reply{}, err
		}
	}
	if err := b.member.WaitApplied(c.Context(), atLeast); err != nil {
		return api.Reply{}, err
	}
	leave, err := b.enter(c.Context())
	if err != nil {
		return api.Reply{}, err
	}
	state, header, err := b.freeze()
	if err != nil {
		leave()
		return api.Reply{}, err
	}
	// Record the new backup in the replicated state at once, because the caller may stop this NameNode next.
	if leader := b.current.Leading(); leader != nil {
		leader.RecordBackups()
	}
	name := backup.Name(header.ClusterID, b.config.ID, state.AppliedIndex())
	return api.OK(&api.File{Name: name, Close: leave, Write: func(w io.Writer) error {
		_, err := write(w, state, header)
		if err == nil {
			b.member.Backups.Sent.Store(state.AppliedIndex())
		}
		return err
	}}), nil
}

// clusterToBackUp returns the cluster ID, or "" while no backup should be made. A backup must wait until the state has
// caught up, because the last Raft snapshot may be older than the last backup. It must also wait until the members are
// known, which a NameNode that joins learns only after it has got the state.
func (n *NameNode) clusterToBackUp() (id dfs.ClusterID) {
	if _, err := n.group.Members(); err != nil || !n.settings.Current().CaughtUp {
		return ""
	}
	n.machine.Read(func(s *fsm.State) { id = s.ClusterID() })
	return id
}

// freeze returns a frozen state for a backup, and a header with the facts that the state does not hold.
func (b *backups) freeze() (*fsm.State, backup.Header, error) {
	if err := b.machine.Halted(); err != nil {
		return nil, backup.Header{}, err
	}
	state := b.machine.Freeze()
	if state.ClusterID() == "" {
		return nil, backup.Header{}, dfs.Errorf(dfs.Unavailable, "this NameNode belongs to no cluster yet: there is nothing to back up")
	}
	members, err := b.group.Members()
	if err != nil {
		return nil, backup.Header{}, err
	}
	header := backup.Header{NodeID: b.config.ID, Created: b.asOf(state), Term: b.group.Term(), ClusterID: state.ClusterID(), Members: []backup.Member{}}
	header.ClockJumpedFrom = b.member.Meta.Current().ClockJumpedFrom
	for _, m := range members { // from Raft, because the state knows only the members that have announced themselves
		header.Members = append(header.Members, backup.Member{ID: m.ID, URL: b.member.URLOf(m.ID), RaftAddr: m.RaftAddr})
	}
	b.member.Backups.Begun.Store(state.AppliedIndex())
	return state, header, nil
}

// asOf returns the time up to which a state is known to be current. Normally that is now. But a NameNode that has not
// heard from the leader for a heartbeat interval may be cut off. Then it is the time of the last contact or of the last
// applied entry, whichever is later.
func (b *backups) asOf(s *fsm.State) time.Time {
	now := b.config.Now()
	var heard time.Time
	if contact := b.group.LastContact(); !contact.IsZero() {
		heard = now.Add(-time.Since(contact)) // contact is by time.Now, which config.Now may differ from
	}
	if lastEntry := s.Clock(); lastEntry.After(heard) {
		heard = lastEntry
	}
	if heard.After(now) || now.Sub(heard) < b.config.HeartbeatInterval {
		return now.UTC()
	}
	return heard.UTC()
}

// takeSnapshot has Raft take a snapshot, once the state has reached the requested index.
func (b *backups) takeSnapshot(c *api.Request) (api.Reply, error) {
	var request protocol.SnapshotRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if err := b.member.WaitApplied(c.Context(), request.AtLeast); err != nil {
		return api.Reply{}, err
	}
	index, err := b.group.Snapshot(c.Context())
	if err != nil {
		return api.Reply{}, err
	}
	return api.OK(protocol.SnapshotReply{Index: index}), nil
}

// backupInterval returns the time between two backups of this NameNode, 0 while it makes none.
func (n *NameNode) backupInterval() time.Duration {
	if n.backupScheduler == nil {
		return 0
	}
	interval, _ := n.backupScheduler.Schedule()
	return interval
}
