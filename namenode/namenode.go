package namenode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/api/namespace"
	"github.com/dfs-go/dfs-go/namenode/internal/api/nodes"
	"github.com/dfs-go/dfs-go/namenode/internal/api/overview"
	"github.com/dfs-go/dfs-go/namenode/internal/api/security"
	"github.com/dfs-go/dfs-go/namenode/internal/api/webhooks"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
	"github.com/dfs-go/dfs-go/namenode/internal/settings"
	"github.com/dfs-go/dfs-go/namenode/metadir"
	"github.com/dfs-go/dfs-go/namenode/renewal"
)

// NameNode is one NameNode of a group.
type NameNode struct {
	*self
	metrics   *metrics
	calls     *api.Server
	proposals *member.Proposer     // set before opened is closed
	namespace *namespace.Namespace // likewise
	nodes     *nodes.Table         // likewise
	members   *nodes.Members       // likewise
	webhooks  *webhooks.Webhooks   // likewise
	security  *security.Security   // likewise
	overview  *overview.Overview   // likewise
	settings  *settings.Settings   // likewise
	applied   *appliedSettings     // likewise
	surveys   chan struct{}        // one for the caller of fsck being served
	backups   *backups
	keeper    *backup.Keeper // nil when none are kept

	progress   *progress
	inspection *nodes.Inspection

	guarded chan struct{} // closed when the guard is open, which is before the namespace loads

	began  time.Time
	server *http.Server
	page   Page // nil for none

	certificate *edge.CertFiles // the operator's; nil for none

	membership *membershipWatch
	desk       *probe.Desk // where others ask what this NameNode reaches

	lead       atomic.Pointer[leadership]   // nil while another NameNode leads
	clock      atomic.Pointer[leader.Clock] // that of lead, and set before it
	handedOver atomic.Pointer[time.Time]    // when it last did because nobody reached it

	ctx        context.Context // ends with Close
	cancel     context.CancelFunc
	serving    context.Context // ends before ctx: files are not sent to their end then
	endServing context.CancelFunc
	background sync.WaitGroup

	failOnce sync.Once
	failed   chan struct{}
	failure  error // set before failed is closed
}

// New checks the configuration; nothing is opened or started yet.
func New(config Config) (*NameNode, error) {
	config.setDefaults()
	if err := config.validate(); err != nil {
		return nil, err
	}
	if err := config.Keyring.Load(); err != nil {
		return nil, err
	}
	n := &NameNode{
		self:    &self{config: config, logger: config.Logger.Named("namenode"), opened: make(chan struct{})},
		began:   time.Now(),
		guarded: make(chan struct{}),
		failed:  make(chan struct{}),
		surveys: make(chan struct{}, 1),
	}
	own := config.LocalValues()
	n.values.Store(own)
	n.machine = fsm.New(n.fatal)
	var err error
	if n.guard, err = n.newGuard(); err != nil {
		return nil, err
	}
	if config.CertFile != "" {
		if n.certificate, err = edge.LoadCertFiles(config.CertFile, config.KeyFile); err != nil {
			return nil, err
		}
	}
	n.peers = peer.New(peer.Config{
		DialTimeout: time.Second, IdlePerHost: 32, ClusterID: n.clusterID, Wrap: config.carry, Network: config.Network,
		Party: n.guard.Party, Mint: n.guard.Mint, RefuseLinkLocal: !config.AllowLinkLocal,
	})
	n.desk = probe.NewDesk(n.dialer(), n.clusterID, n.dialRaft)
	n.inspection = n.newInspection()
	n.backups = newBackups(n.self, n.leading)
	n.progress = newProgress(n.self, &n.background)
	n.membership = newMembershipWatch(n.self, n.leads, n.fatal)
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.serving, n.endServing = context.WithCancel(n.ctx)
	n.calls = n.newCalls()
	n.metrics = newMetrics(n)
	if config.BackupDir != "" {
		n.keeper = backup.NewKeeper(backup.KeeperConfig{
			ID: config.ID, Shelf: config.BackupShelf, Dir: config.BackupDir, Key: config.backupKey(),
			Interval: own.Duration(clusterconfig.BackupInterval), Keep: int(own.Number(clusterconfig.BackupKeep)),
			ClusterID: n.clusterToBackUp, Freeze: n.freezeForKeeper, Now: config.Now, Failed: n.metrics.backupFailures.Inc, Logger: n.logger,
		})
	}
	return n, nil
}

// Open takes the meta-dir and the ports, starts Raft, and then serves. It
// returns when the server answers; there may be no leader yet. While a large
// namespace loads, callers are told how far it is, and the end of ctx ends the load.
// On an error nothing is left open.
func (n *NameNode) Open(ctx context.Context) (err error) {
	var cleanup []func() error
	defer func() {
		if err == nil {
			return
		}
		n.cancel()
		for i := len(cleanup) - 1; i >= 0; i-- {
			err = errors.Join(err, cleanup[i]())
		}
	}()
	if err := n.protectMetaDir(); err != nil {
		return err
	}
	if err := renewal.RefuseHalfDone(n.config.MetaDir, n.config.ID); err != nil {
		return err
	}
	if n.meta, err = metadir.Open(n.config.MetaDir, n.config.ID); err != nil {
		return err
	}
	cleanup = append(cleanup, n.meta.Close)
	n.meta.NoteSnapshot()
	n.incarnation = newIncarnation(n.meta.Current().Incarnation)
	auditLog, err := n.openGuard()
	if err != nil {
		return err
	}
	close(n.guarded)
	listener, err := n.listen(ctx)
	if err != nil {
		return err
	}
	n.guessedURL = guessedURL(listener.Addr(), n.guard.Party().Mode)
	load := newLoading(n.self, n.progress.steps, n.fatal)
	n.serveHTTP(listener, load)
	watching, endWatch := context.WithCancel(n.ctx)
	defer endWatch()
	n.background.Go(func() { load.watch(watching) })
	n.background.Go(func() { load.log(watching) })
	cleanup = append(cleanup, func() error {
		defer n.background.Wait()
		return n.server.Close()
	})
	if n.group, err = n.openGroup(ctx, load); err != nil {
		if ctx.Err() != nil { // the snapshot is not to blame
			return fmt.Errorf("the NameNode was stopped while it loaded its namespace: %w", ctx.Err())
		}
		return err
	}
	n.proposals = member.New(n.ctx, member.Config{Group: timedLog{n.log(), n.metrics.commits}, Machine: n.machine, StateLimit: n.stateLimit, Now: n.clusterTime, Check: n.checkCommand, MakeWay: n.makeWay, Recall: n.recall, HandsOver: n.group.HandsOver})
	n.openSettings(auditLog)
	n.openHandlers()
	close(n.opened)
	load.finish(n.withPage(n.calls.Routes(n.endpoints(), n.metrics.handler())))
	n.background.Go(func() { n.membership.run(n.ctx) })
	n.background.Go(func() { n.progress.run(n.ctx) })
	n.background.Go(func() { n.proposals.Recollect(n.ctx) })
	n.background.Go(func() { n.security.Run(n.ctx) })
	n.background.Go(func() { n.webhooks.Run(n.ctx) })
	n.background.Go(func() { n.overview.Run(n.ctx) })
	n.background.Go(func() { n.followEncryption(n.ctx) })
	n.background.Go(func() { n.settings.Run(n.ctx) })
	n.background.Go(func() { auditLog.Run(n.ctx) })
	if n.keeper != nil {
		n.background.Go(func() { n.keeper.Run(n.serving) })
	}
	n.background.Go(func() { n.calls.Relieve(n.ctx) })
	n.logger.Info("NameNode started", "id", n.config.ID, "url", n.ownURL(), "raft", n.group.RaftAddr(), "meta_dir", n.config.MetaDir)
	return nil
}

// openHandlers puts together what answers calls.
func (n *NameNode) openHandlers() {
	n.security = security.New(security.Config{
		Guard: n.guard, State: n.proposals, Peers: n.peers, Members: n.memberTargets, Leads: n.leads, WaitApplied: n.waitApplied,
		LeaderTerm: func() uint64 { return n.group.LeaderTerm() }, Nodes: func() protocol.NodesReply { return n.nodes.Describe() },
		IsServer: n.config.Server, Epoch: n.config.Epoch, Logger: n.logger,
		DashboardURL: n.config.DashboardURL, AllowLinkLocal: n.config.AllowLinkLocal, Network: n.config.Network,
	})
	n.webhooks = webhooks.New(webhooks.Config{
		State: n.proposals, Machine: n.machine, Keyring: n.guard.Keyring, Leads: n.leads, Logger: n.logger,
		AllowLinkLocal: n.config.AllowLinkLocal, Network: n.config.Network,
	})
	n.namespace = namespace.New(namespace.Config{
		State: n.proposals, Duties: n.leading, Holds: n.statChunks, Awaits: n.awaitChunk, Contents: n.chunkContents, Settings: n.values.Load, Surveys: n.surveys, Logger: n.logger,
		Now:      n.clusterTime,
		NoteRead: n.webhooks.NoteRead, Listened: n.webhooks.Listened, Audited: n.applied.audit.On, Nodes: func() protocol.NodesReply { return n.nodes.Describe() },
	})
	n.nodes = nodes.NewTable(nodes.TableConfig{
		ID: n.config.ID, MetaDir: n.config.MetaDir, ClusterID: n.clusterID, State: n.proposals, Leading: n.leadingNodes, Alone: n.alone,
		Stamp: n.security.Stamp, Fatal: n.fatal, Logger: n.logger,
	})
	n.members = nodes.NewMembers(nodes.MembersConfig{
		LockedOut: n.lockedOut, Lacks: n.lacks, CheckJoiner: n.checkJoiner,
		ID: n.config.ID, Starts: n.incarnation.Count, ClusterID: n.clusterID, Group: n.group, State: n.proposals, Leading: n.leadingMembers,
		Leader: n.leader, URLOf: n.urlOf, Dialer: n.dialer(), MoveDataNode: n.nodes.Readdress, Logger: n.logger,
	})
	n.overview = n.newOverview()
	n.metrics.registry.MustRegister(n.overview.Collector())
}

func (n *NameNode) listen(ctx context.Context) (net.Listener, error) {
	if n.config.Listener != nil {
		return n.config.Listener, nil
	}
	listener, err := network.ListenAlso(ctx, n.config.Network, n.config.Addr, n.config.SharedIPs, func(err error) {
		n.logger.Warn("a shared address is not served", "error", err)
	})
	if err != nil {
		return nil, dfs.Errorf(dfs.Conflict, "the HTTP port cannot be opened: %w; choose another -addr (on a server, --port-base) or stop what uses it", err)
	}
	return listener, nil
}

func (n *NameNode) openGroup(ctx context.Context, load *loading) (*cluster.Group, error) {
	machine := &metadir.StateMachine{Machine: n.machine, Dir: n.config.MetaDir, Check: n.meta.Check, OnState: n.learnCluster, Saved: n.meta.NoteSnapshot, Steps: &n.progress.applies}
	return cluster.Open(ctx, cluster.Config{
		ID:                n.config.ID,
		Instance:          n.meta.Current().Instance,
		Dir:               filepath.Join(n.config.MetaDir, "raft"),
		RaftAddr:          n.config.RaftAddr,
		Advertise:         n.config.RaftAdvertise,
		Listener:          n.config.RaftListener,
		Network:           n.config.Network,
		Peers:             n.config.Peers,
		BootstrapWithAll:  n.config.Server,
		MovedTo:           n.config.MovedTo,
		Party:             n.guard.Party,
		Incarnation:       n.incarnation,
		Version:           dfs.Version,
		Levels:            cluster.Levels{Min: fsm.MinLevel, Max: cmp.Or(n.config.maxLevel, fsm.MaxLevel)},
		Floor:             dfs.FloorLevel,
		Generation:        n.generation,
		Level:             n.level,
		Known:             n.knownMember,
		Memory:            n.memory,
		Foresee:           n.foresight.Read,
		Refused:           n.membership.noteOutcast,
		NewLeader:         n.membership.doubts.add,
		DoubtsLeader:      n.membership.doubts.any,
		Join:              len(n.config.Join) > 0,
		FSM:               n.wrapped(machine),
		VerifySnapshot:    func(r io.Reader) error { return machine.Verify(r, n.clusterID(), n.progress.received.Moved) },
		Loading:           func(read, size int64) error { return load.note(ctx, read, size) },
		CheckEntry:        fsm.CheckGroup,
		ClusterID:         n.clusterID,
		Admit:             n.askForAdmission,
		Lead:              n.leadGroup,
		HoldsBack:         n.holdsBack,
		Check:             n.meta.Check,
		Timing:            n.config.Timing,
		SnapshotThreshold: n.config.SnapshotThreshold,
		SnapshotInterval:  n.config.SnapshotInterval,
		TrailingLogs:      n.config.TrailingLogs,
		DiskTimeout:       n.config.DiskTimeout,
		Moved:             n.progress.received.Moved,
		Synced:            func(took time.Duration) { n.metrics.syncs.Observe(took.Seconds()) },
		Fatal:             n.fatal,
		Logger:            n.config.Logger,
	})
}

// log is the group as changes need it.
func (n *NameNode) log() member.Group {
	if n.config.room != nil {
		return roomOf{n.group, n.config.room}
	}
	return n.group
}

// roomOf is a group of which somebody else says whether there is room for more log.
type roomOf struct {
	member.Group
	room func() error
}

// Room is part of member.Group.
func (r roomOf) Room() error { return r.room() }

// learnCluster is called by the state machine when it first sees the ID, and
// when it has restored a state.
func (n *NameNode) learnCluster(id dfs.ClusterID, generation uint64) {
	if err := n.meta.Learn(id, generation); err != nil {
		n.fatal(err)
	}
}

func (n *NameNode) serveHTTP(listener net.Listener, handler http.Handler) {
	if n.config.SecretFile != "" {
		listener = edge.Listen(listener, n.tlsConfig())
	}
	if n.certificate != nil {
		n.background.Go(func() { n.certificate.Run(n.ctx, n.logger) })
	}
	n.server, listener = n.calls.HTTPServer(n.ctx, listener, n.behindProxies(handler))
	n.background.Go(func() {
		if err := n.server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			n.fatal(dfs.Errorf(dfs.Internal, "the HTTP server stopped: %w", err))
		}
	})
}

// URL returns the base URL that others reach this NameNode by.
func (n *NameNode) URL() string { return n.ownURL() }

// RaftAddr returns the address that peers reach this NameNode by.
func (n *NameNode) RaftAddr() string { return n.group.RaftAddr() }

// MetaDir returns the directory that holds everything this NameNode knows.
func (n *NameNode) MetaDir() string { return n.config.MetaDir }

// ID returns the NameNode's ID.
func (n *NameNode) ID() dfs.NodeID { return n.config.ID }

// fatal takes note of the first reason why the process must end.
func (n *NameNode) fatal(err error) {
	n.failOnce.Do(func() {
		n.failure = err
		close(n.failed)
	})
}

// Failed is closed when something happened after which the process must end.
func (n *NameNode) Failed() <-chan struct{} { return n.failed }

func (n *NameNode) hasFailed() bool {
	select {
	case <-n.failed:
		return true
	default:
		return false
	}
}

// Wait returns when the NameNode cannot go on, with the reason; nil after Close.
func (n *NameNode) Wait() error {
	select {
	case <-n.failed:
		return n.failure
	case <-n.ctx.Done():
		return nil
	}
}

// Close hands leadership over, ends Raft, then the server, and lets go of the
// meta-dir. Calls under way are answered or sent to the new leader; ctx bounds
// how long that may take.
func (n *NameNode) Close(ctx context.Context) error {
	n.endServing()
	err := n.group.Close(ctx)
	if shutdown := n.server.Shutdown(ctx); shutdown != nil {
		err = errors.Join(err, n.server.Close())
	}
	n.cancel()
	if n.page != nil {
		n.page.Close()
	}
	n.proposals.Close()
	n.namespace.Close()
	n.background.Wait()
	n.inspection.Inspector.Close()
	n.peers.Close()
	return errors.Join(err, n.meta.Close())
}

func (n *NameNode) wrapped(machine *metadir.StateMachine) raft.FSM {
	if n.config.wrapFSM != nil {
		return n.config.wrapFSM(machine)
	}
	return machine
}
