package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/client/members"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
	"github.com/dfs-go/dfs-go/server/daemon"
	"github.com/dfs-go/dfs-go/server/internal/entry"
	"github.com/dfs-go/dfs-go/server/roles"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

const (
	startingPause = 200 * time.Millisecond // between rounds, until the server works
	growingPause  = time.Second            // while the Raft group is not complete
	steadyPause   = 3 * time.Second
	roundTimeout  = 10 * time.Second // of one request in a round
	// readyAfter is when a server counts as started although its cluster has no leader: the
	// other machines may wait for this one.
	readyAfter = 20 * time.Second
)

// server is the daemon of 'dfs server'. Open starts the roles that need no other server. From then on, run repeats
// a round every few seconds: it asks the leader for the Raft group, and calls follow to act on the response.
type server struct {
	console *daemon.Console
	flags   *Config
	dir     *serverdir.Dir
	logger  hclog.Logger
	record  *serverdir.Record // these two come from setUp
	plan    *serverPlan

	client   *client.Client
	members  atomic.Pointer[[]string]          // the base URLs of the NameNodes, as last seen
	leader   atomic.Pointer[string]            // the leader's base URL in the last round; "" if that found none
	dataNode atomic.Pointer[datanode.DataNode] // nil until it is open
	reporter *reporter                         // set by Open
	config   *gatewayConfig                    // set by Open

	mu           sync.Mutex     // held by Open, Close, reload and each round; guards the record and this block
	daemon.Group                // the DataNode, then the gateway
	voter        voter          // the NameNode, if any
	relay        portRelay      // on the port of the NameNode while there is none
	began        time.Time      // of Open
	serving      bool           // the gateway is running
	access       accessFiles    // the gateway's certificate, and the env file
	secret       secretFollower // rotations of the secret
	next         storedFlags    // those of 'dfs server next-start'

	stopRounds context.CancelFunc
	woken      chan struct{}  // ends the pause between two rounds; set by Open
	tasks      sync.WaitGroup // rounds, reports, names and watchdog
	watchers   sync.WaitGroup // one for each role
	ending     sync.Once
	done       chan struct{} // closed by end
	fault      error         // why the server has ended; set before done is closed
}

// Open implements daemon.Daemon.
func (s *server) Open(ctx context.Context) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.began = time.Now()
	s.woken = make(chan struct{}, 1)
	s.config = newGatewayConfig(s.dir, s.plan, string(s.record.DataNodeID), s.logger)
	s.reporter = &reporter{dir: s.dir, plan: s.plan, config: s.config, voter: &s.voter, nameNodeID: string(s.record.NameNodeID), voters: s.record.Voters}
	tlsNames := s.record.TLSNames // the NameNode calls the function without mu, so it must not read the record
	s.plan.nameNode.TLSNames = func() []string { return slices.Concat(tlsNames, s.config.Addresses()) }
	s.plan.nameNode.OwnDataNode = s.record.DataNodeID
	ownGateway := roles.OwnGateway{Endpoint: s.plan.s3Endpoint, OwnCertificate: s.plan.gateway.Gateway.CertFile != ""}
	roles.WithDashboard(&s.plan.nameNode, s.openReplica, ownGateway)
	// Have a round save a new member at once: until then, a lone voter knows of no other server.
	s.plan.nameNode.MembersChanged = s.wake
	s.shareAddresses()
	s.restoreNames() // the saved addresses of other servers, in case DNS is down
	s.leader.Store(new(""))
	s.relay = portRelay{
		dir: s.dir, plan: s.plan, logger: s.logger.Named("relay"),
		members: func() []string { return *s.members.Load() }, leader: func() string { return *s.leader.Load() },
	}
	if err := s.openRoles(ctx); err != nil {
		return errors.Join(err, s.closeRoles(ctx))
	}
	ctx, s.stopRounds = context.WithCancel(context.WithoutCancel(ctx))
	s.tasks.Go(func() { s.run(ctx) })
	s.tasks.Go(func() { s.reporter.run(ctx) })
	s.tasks.Go(func() { s.keepNames(ctx) })
	if within, err := daemon.SystemdWatchdog(); err != nil {
		s.logger.Warn("the watchdog of systemd is not fed", "error", err)
	} else if within > 0 {
		s.tasks.Go(func() { s.keepAlive(ctx, within) })
	}
	return nil
}

// openRoles starts the NameNode or else the relay, and then the DataNode. The gateway is started by a round.
func (s *server) openRoles(ctx context.Context) error {
	urls := slices.Concat(members.Read(s.dir.File(serverdir.Members)), s.flags.peerURLs())
	if s.plan.startsWithNameNode(s.record) {
		urls = append(urls, s.plan.self.URL())
	}
	urls = sortedUnique(urls)
	if len(urls) == 0 {
		return fmt.Errorf("%s is missing, so this server does not know where its cluster is; start it once with --peers", s.dir.File(serverdir.Members))
	}
	s.members.Store(&urls)
	config, err := s.clientConfig(client.Config{Timeout: roundTimeout, Logger: s.logger})
	if err != nil {
		return err
	}
	if s.client, err = client.New(config); err != nil {
		return err
	}
	s.access = accessFiles{dir: s.dir, plan: s.plan, config: s.config, client: s.client, renewRelay: s.relay.renew}
	s.secret = secretFollower{dir: s.dir, file: s.plan.secretFile, client: s.client, changed: s.access.expire}
	s.voter = voter{
		dir: s.dir, plan: s.plan, record: s.record, logger: s.logger, client: s.client,
		members: func() []string { return *s.members.Load() }, freePort: s.relay.stop, end: s.end, wake: s.wake,
	}
	if err := s.voter.open(ctx); err != nil {
		return err
	}
	if err := s.startRelay(ctx); err != nil {
		s.logRetry(err)
	}
	s.reporter.report("") // so that the first heartbeat has a report
	s.plan.dataNode.Server = s.reporter.latest.Load
	s.plan.dataNode.HostCertificate = s.access.certificate.Load
	s.plan.dataNode.DoubtsLeader = s.voter.doubtsLeader
	s.plan.dataNode.Disks = s.diskSettings()
	s.plan.dataNode.Remembered = func() []string { return *s.members.Load() }
	node, err := datanode.New(s.plan.dataNodeConfig(s.record, urls))
	if err != nil {
		return err
	}
	if err := s.startRole(ctx, "the DataNode", node); err != nil {
		return err
	}
	s.dataNode.Store(node)
	s.record.HasStore = true
	return s.dir.Save(s.record) // the flags of this start have worked, so they are remembered from now on
}

// openReplica is the byterange.LocalOpener of the gateway and the dashboard, which may serve before the DataNode is open.
func (s *server) openReplica(ctx context.Context, id dfs.ChunkID, proof string) (byterange.LocalReplica, error) {
	node := s.dataNode.Load()
	if node == nil {
		return nil, dfs.Errorf(dfs.Unavailable, "the DataNode of this server is still starting")
	}
	return node.OpenReplica(ctx, id, proof)
}

// clientConfig returns config with the addresses of the NameNodes and the cluster's secret added.
func (s *server) clientConfig(config client.Config) (_ client.Config, err error) {
	config.NameNodes = *s.members.Load()
	config.Remembered = func() []string { return *s.members.Load() }
	config.SecretFile = s.plan.secretFile
	config.Network = s.plan.nameNode.Network
	config.Credential, err = credential.ReadPrivate(config.SecretFile)
	return config, err
}

// startRole opens a role, and ends the whole server if that role fails later.
func (s *server) startRole(ctx context.Context, name string, role daemon.Daemon) error {
	if err := s.Start(ctx, name, role); err != nil {
		return err
	}
	s.watchers.Go(func() {
		if err := role.Wait(); err != nil {
			s.end(fmt.Errorf("%s: %w", name, err))
		}
	})
	return nil
}

// end makes Wait return fault, which is nil after Close. Only the first call counts.
func (s *server) end(fault error) {
	s.ending.Do(func() {
		s.fault = fault
		close(s.done)
	})
}

// Wait implements daemon.Daemon.
func (s *server) Wait() error {
	<-s.done
	return s.fault
}

// Close implements daemon.Daemon.
func (s *server) Close(ctx context.Context) error {
	s.notify(daemon.NotifyStopping)
	s.stopRounds()
	s.tasks.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.end(nil)
	s.announceRestart(ctx)
	return s.closeRoles(ctx)
}

func (s *server) closeRoles(ctx context.Context) error {
	err := errors.Join(s.relay.stop(), s.Stop(ctx), s.voter.stop())
	s.watchers.Wait()
	if s.client != nil {
		s.client.Close()
	}
	return err
}

// run repeats rounds until ctx ends, and tells systemd when the server is ready. It logs an error once, not in
// every round. It does not log unresponsive peers before readyAfter, because they may be starting too.
func (s *server) run(ctx context.Context) {
	began := time.Now()
	ready := false // systemd was told that the server is ready
	logged := ""   // the error that was logged last
	for {
		wait, err := s.round(ctx)
		overdue := time.Since(began) > readyAfter
		loading := s.voter.loading.Load()
		switch {
		case err == nil:
			logged = ""
		case loading && isUnresponsivePeer(err): // the NameNode logs its progress, and a leader may depend on it
		case !overdue && isUnresponsivePeer(err): // the peers may be starting too
		case ctx.Err() == nil && err.Error() != logged:
			logged = err.Error()
			s.logRetry(err)
		}
		switch {
		case ready:
		case loading:
			// A rolling restart relies on this server's vote once it is ready, so ask for more time instead. That
			// cannot go on for ever, because the NameNode ends a load that stalls.
			s.notify(daemon.NotifyExtend)
		case wait > startingPause || overdue: // round returns a longer pause once the server works
			ready = true
			s.notify(daemon.NotifyReady)
		}
		if overdue { // a start that takes long is not worth the fast rounds of startingPause
			wait = max(wait, growingPause)
		}
		select {
		case <-ctx.Done():
		case <-s.woken:
		case <-time.After(wait):
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// wake has the next round begin at once.
func (s *server) wake() {
	select {
	case s.woken <- struct{}{}:
	default:
	}
}

func (s *server) logRetry(err error) {
	if errors.As(err, new(leaderless)) {
		s.logger.Warn("this server retries", "error", err, "hint", s.addressHint())
	} else {
		s.logger.Warn("this server retries", "error", err)
	}
}

// leaderless marks the error of a round that has found no leader. logRetry adds a hint on addresses to it.
type leaderless struct{ error }

func (l leaderless) Unwrap() error { return l.error }

// localFailure marks a failure on this machine, so that isUnresponsivePeer does not blame a peer. The error code
// alone can be the same, for example for a port that is in use.
type localFailure struct{ error }

func (l localFailure) Unwrap() error { return l.error }

// isUnresponsivePeer tells whether a round has only waited in vain for other servers, which may be starting too.
func isUnresponsivePeer(err error) bool {
	return dfs.Unanswered(err) && !errors.As(err, new(localFailure))
}

// round makes one pass of the main loop, and returns the pause before the next.
func (s *server) round(ctx context.Context) (time.Duration, error) {
	s.mu.Lock()
	s.voter.reapLoad() // takes over a NameNode that has loaded, before the wait for a leader
	s.mu.Unlock()
	group, err := entry.AskLeader(ctx, s.client, *s.leader.Load())
	s.leader.Store(new(group.LeaderURL()))
	if dfs.Unanswered(err) {
		err = leaderless{err}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	err = errors.Join(s.voter.reap(), err)
	if err == nil {
		err = s.follow(ctx, group)
	}
	s.voter.restart(ctx)
	err = errors.Join(err, s.serveFront(ctx, err))
	started := s.serving && s.access.keyKnown && s.record.Welcomed
	switch {
	case !started, s.secret.reply.Rotating: // a rotation of the secret waits for this server's reports
		return startingPause, err
	case s.voter.expectsChange(group):
		return growingPause, err
	}
	return steadyPause, err
}

// follow brings this server in line with what the leader says: its members file, settings, NameNode, secret,
// certificates, gateway and env file. The caller holds mu.
func (s *server) follow(ctx context.Context, group entry.Group) error {
	r := s.record
	switch {
	case !group.Leads() || group.ClusterID == "":
		return leaderless{dfs.Errorf(dfs.Unavailable, "the cluster has no leader")}
	case r.ClusterID == "":
		if err := s.learnCluster(ctx, group); err != nil {
			return err
		}
	case group.ClusterID != string(r.ClusterID):
		return dfs.Errorf(dfs.WrongCluster, "%s is of cluster %s, and this server of %s", group.Leader.URL, group.ClusterID, r.ClusterID)
	}
	urls := members.Update(*s.members.Load(), group.Group)
	s.members.Store(&urls)
	// The settings come first, because the ports that are opened below also listen on the shared addresses.
	configErr := s.config.follow(ctx, s.client, group.ConfigVersion())
	s.shareAddresses()
	accepted, err := s.checkAccepted(entry.ByItself(ctx), group.Group)
	if accepted {
		err = s.voter.follow(ctx, group)
	}
	// Each step is made whatever the others do: a full disk must not keep the gateway from serving.
	err = errors.Join(err,
		s.dir.Write(serverdir.Members, members.Format(urls)),
		s.followRequirement(group.Group),
		s.secret.follow(ctx, r, s.voter.current()),
		configErr,
		s.access.renew(ctx, r.Settings, &s.secret, s.reporter.gateway.Load()),
		s.startGateway(ctx, withLeader))
	if accepted || r.Welcomed {
		err = errors.Join(err, s.publish(entry.ByItself(ctx)))
	}
	// The stored flags can go once they have worked. They may have changed the server's address, so the Raft group must
	// also list its NameNode, if any, at the present one.
	working := accepted && r.Welcomed && s.serving
	atThisAddress := func(m admin.Member) bool { return m.URL == s.plan.self.URL() }
	addressKnown := !s.voter.hasNameNode() || slices.ContainsFunc(group.Members, atThisAddress)
	if working && addressKnown {
		err = errors.Join(err, s.next.finish(r))
	}
	return err
}

// The values of startGateway's hasLeader.
const withLeader, withoutLeader = true, false

// startGateway starts the gateway unless it runs. If the gateway cannot be opened because the cluster does not
// respond, a later round retries. Any other failure to open it ends the server.
func (s *server) startGateway(ctx context.Context, hasLeader bool) (err error) {
	if s.serving {
		return nil
	}
	if !s.record.Welcomed && !s.config.fetched {
		return dfs.Errorf(dfs.Unavailable, "the leader has not told the settings of the cluster yet")
	}
	if err := s.applySeed(entry.ByItself(ctx)); err != nil {
		return err
	}
	if hasLeader {
		if err := s.fetchHostKey(entry.ByItself(ctx)); err != nil {
			return fmt.Errorf("fetch the host key for SFTP: %w", err)
		}
	}
	protocols := s.plan.gateway // a copy
	gateway := &protocols.Gateway
	gateway.Secured = !hasLeader // so that it opens without asking a leader whether the cluster is secured
	gateway.Starting = s.voter.loading.Load
	gateway.Client.LocalDataNode = string(s.record.DataNodeID)
	gateway.Client.LocalReplicas = clientcore.NewHandle[byterange.LocalOpener](s.openReplica)
	gateway.Client.LocalConnect = s.dataNode.Load().Connect // it was opened before the first round
	if gateway.CertFile == "" {
		gateway.CertFile, gateway.KeyFile = s.dir.File(serverdir.Certificate), s.dir.File(serverdir.Certificate)
	}
	gateway.Client, err = s.clientConfig(gateway.Client)
	if err == nil {
		err = s.config.prepare(&protocols)
	}
	if err == nil {
		err = s.startRole(ctx, "the gateway", &protocols)
	}
	if err != nil {
		if !dfs.Unanswered(err) && ctx.Err() == nil {
			s.end(err)
		}
		return err
	}
	s.serving = true
	s.reporter.gateway.Store(protocols.Opened)
	s.config.protocols = &protocols
	return nil
}

// reload handles SIGHUP: it reads the config file and the secret file again, and has the next round renew the
// certificate. It returns only the error of the secret file.
func (s *server) reload() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.client == nil {
		return errors.New("this server is still starting; send the signal again")
	}
	s.access.expire()
	if err := s.rereadLocal(); err != nil {
		s.logger.Error("the config file could not be reloaded; its earlier values stay in use", "error", err)
	}
	if node := s.voter.current(); node != nil {
		return node.ReloadSecrets()
	}
	_, err := credential.ReadSecrets(s.plan.secretFile) // only a check: the other roles follow the file by themselves
	return err
}

// keepAlive feeds the watchdog of systemd as long as the DataNode's port responds at all. The watchdog is only for
// a process that hangs: each role reports its own problems.
func (s *server) keepAlive(ctx context.Context, within time.Duration) {
	host, port, _ := net.SplitHostPort(s.plan.dataNode.Addr) // the loader has checked the address
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	// A check and a pause each take at most a sixth of the watchdog's time, so one failed check does no harm.
	for ok := true; ok; ok = dfs.Sleep(ctx, within/6) == nil {
		asking, cancel := context.WithTimeout(ctx, within/6)
		if entry.Responds(asking, "http://"+net.JoinHostPort(host, port)) {
			s.notify(daemon.NotifyAlive)
		}
		cancel()
	}
}

func (s *server) notify(message string) {
	if err := daemon.Notify(message); err != nil {
		s.logger.Warn("systemd cannot be notified", "error", err)
	}
}
