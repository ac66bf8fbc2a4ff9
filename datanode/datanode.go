package datanode

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/enrolment"
	"github.com/dfs-go/dfs-go/datanode/internal/maintenance"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/inspect"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
	"github.com/dfs-go/dfs-go/internal/serve/malformed"
)

const (
	readHeaderTimeout = 5 * time.Second
	idleTimeout       = 60 * time.Second
	maxHeaderBytes    = 64 << 10

	// closeTimeout is how long a disk that hangs can hold up Close.
	closeTimeout = 15 * time.Second
)

// DataNode is one DataNode. Open it once, close it once.
type DataNode struct {
	config Config
	log    hclog.Logger

	self     string // the base URL that the node announces
	store    *chunkstore.Store
	caller   *leader.Caller // sends requests to the NameNodes
	http     *http.Server
	pipes    *pipeListener // connections from gateways in this process; see Connect
	server   *server       // the handlers behind http
	gate     *gate         // counts running requests, and refuses new ones after Close
	forward  *forwarder    // passes chunks on along a pipeline
	standing *standing     // whether the NameNodes accept this node

	inspector *inspect.Inspector   // logs and profiles for operators
	secrets   credential.Secrets   // empty without a secret file
	enrolment *enrolment.Enrolment // certificate and keys; authorizes requests

	stopTasks  context.CancelFunc
	goroutines sync.WaitGroup
	done       chan struct{} // closed when the node has stopped, by itself or by Close
	stopOnce   sync.Once     // sets fault and closes done
	fault      error         // why the node has stopped; nil after Close
}

// New checks the configuration. It fails with Invalid and names everything that
// is wrong with it.
func New(config Config) (*DataNode, error) {
	config, err := config.complete()
	if err != nil {
		return nil, err
	}
	if err := config.Keyring.Load(); err != nil {
		return nil, err
	}
	var secrets credential.Secrets
	if config.SecretFile != "" {
		if secrets, err = credential.ReadSecrets(config.SecretFile); err != nil {
			return nil, err
		}
		secrets.All = nil // the join strings are all that a DataNode needs
	}
	log := config.Logger.Named("datanode").With("id", config.ID)
	return &DataNode{config: config, secrets: secrets, log: log, gate: newGate(), pipes: newPipeListener(), done: make(chan struct{})}, nil
}

// Open listens on the address, opens the data directories, and begins to serve and to send heartbeats. It waits
// neither for a NameNode nor until the directories have been read. The context applies only to this call. Open fails
// with Conflict when the address or a directory is in use, and otherwise like chunkstore.Open. After a failure,
// nothing stays open.
func (d *DataNode) Open(ctx context.Context) (err error) {
	listener, err := listen(ctx, d.config.Network, d.config.Addr)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, listener.Close())
		}
	}()
	d.self = d.config.Self
	if d.self == "" {
		d.self = selfURL(d.config.Addr, listener.Addr())
	}
	if err := d.protectDirs(); err != nil {
		return err
	}
	syncs := newSyncTimes()
	d.store, err = chunkstore.Open(chunkstore.Config{
		Dirs: d.config.DataDirs, DirSettings: d.config.Disks, NodeID: d.config.ID, Reserve: d.config.Reserve,
		TrashKeep: d.config.TrashKeep, Unpacked: d.config.Unpacked, Hook: d.config.DiskHook,
		Synced: syncs.observer, Admit: d.admitDir, Siblings: d.findSiblings, Logger: d.log,
		Encrypted: func(dir string) bool { return d.config.Keyring.Report(dir).Encrypted() },
	})
	if err != nil {
		return err
	}
	d.enrolment, err = enrolment.Open(enrolment.Config{
		ID: d.config.ID, Hosts: edge.Hosts(d.self, d.config.Addr), Secrets: d.secrets, Insecure: d.config.Insecure,
		Kept: d.store.Identity().Trust, Keep: d.store.SetTrust, Logger: d.log,
	})
	if err != nil {
		return errors.Join(err, d.store.Close())
	}
	d.caller, err = leader.New(leader.Config{
		Endpoints: d.config.NameNodes, Remembered: d.config.Remembered, Setting: "-namenode",
		ClusterID: d.store.Identity().ClusterID, TLSIdentity: d.enrolment.TLSIdentity, Logger: d.log,
		Network: d.config.Network,
	})
	if err != nil {
		return errors.Join(err, d.store.Close())
	}
	d.start(listener, syncs)
	return nil
}

// node is what the parts of a running DataNode have in common.
type node struct {
	config    Config
	store     *chunkstore.Store
	standing  *standing
	metrics   *metrics
	log       hclog.Logger
	enrolment *enrolment.Enrolment
	layouts   *layouts     // cached stripes, for degraded reads
	losses    *lossReports // which failed disks the NameNodes know of
}

// start builds the parts of the node and starts their goroutines, which run until Close.
func (d *DataNode) start(listener net.Listener, syncs syncTimes) {
	progress := newProgress() // the watchdog of the heartbeat and maintenance loops
	d.standing = &standing{progress: progress}
	shared := node{
		config: d.config, store: d.store, enrolment: d.enrolment, standing: d.standing, log: d.log,
		metrics: newMetrics(d.store),
		layouts: &layouts{self: d.config.ID, caller: d.caller},
		losses:  &lossReports{reported: make(map[string]bool)},
	}
	shared.metrics.registerProgress(progress, d.config.DroppedLogLines)
	nodes := newDirectory(d.caller)
	d.forward = newForwarder(shared, nodes)
	worker := d.newMaintenance()
	shared.metrics.registry.MustRegister(append(worker.Collectors(), d.enrolment.Collector(), syncs)...)

	server := newServer(shared, d.gate, d.forward, worker)
	d.server, d.inspector = server, server.inspector
	connections := admission.NewConnections(d.config.Memory.Connections())
	d.http = d.newHTTPServer(server.handler())
	connections.Watch(d.http)
	if d.config.SecretFile != "" {
		listener = edge.Listen(listener, d.tlsConfig())
	}
	listener = connections.Listen(listener)

	heartbeats := newHeartbeater(shared, d.self, d.caller, nodes, worker)
	heartbeats.scrubProgress = func() health.Scrub { return scrubVitals(worker) }
	heartbeats.dirScrubProgress = worker.ProgressIn
	heartbeats.setHasStripes = shared.layouts.hasStripes.Store
	heartbeats.onEncryptionRequired = sync.OnceFunc(func() { d.goroutines.Go(d.recordRequired) })
	heartbeats.onAllReported = shared.losses.record
	heartbeats.steps = &progress.heartbeats

	ctx, cancel := context.WithCancel(context.Background())
	d.stopTasks = cancel
	d.goroutines.Go(func() { progress.run(ctx, d.log) })
	d.goroutines.Go(func() { admission.Relieve(ctx, server.budget, connections) }) // frees memory after bursts
	d.goroutines.Go(func() { heartbeats.run(ctx) })
	d.goroutines.Go(func() { worker.Run(ctx, &progress.maintenance) })
	d.goroutines.Go(func() { d.scrubWhenLoaded(ctx, worker) })
	for _, from := range []net.Listener{corkedListener{listener}, connections.Listen(d.pipes)} {
		d.goroutines.Go(func() {
			if err := d.http.Serve(from); !errors.Is(err, http.ErrServerClosed) {
				d.stopped(dfs.Errorf(dfs.Internal, "DataNode %s cannot serve any more: %w", d.config.ID, err))
			}
		})
	}
	d.log.Info("DataNode is serving", "url", d.self, "dirs", d.config.DataDirs)
}

func (d *DataNode) newHTTPServer(handler http.Handler) *http.Server {
	httpServer := &http.Server{
		Handler:           malformed.Handler(handler),
		ConnState:         malformed.State,
		ReadHeaderTimeout: readHeaderTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ConnContext:       withCork,

		DisableGeneralOptionsHandler: true, // OPTIONS is answered like every other method

		ErrorLog: d.log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	edge.Harden(httpServer)
	return httpServer
}

// scrubWhenLoaded waits until the data directories have been read, and then runs the scrubber if it is enabled. If
// the directories cannot be read, it ends Wait with that fault.
func (d *DataNode) scrubWhenLoaded(ctx context.Context, worker *maintenance.Worker) {
	err := d.store.WaitLoaded(ctx)
	switch {
	case ctx.Err() != nil: // the node is being closed
	case err != nil:
		d.stopped(err) // without chunks there is nothing to serve
	default:
		debug.FreeOSMemory() // most of the memory that loading has used is garbage now
		if d.config.ScrubRate > 0 || d.config.ScrubAuto {
			worker.Scrub(ctx)
		}
	}
}

// tlsConfig returns the TLS configuration of the listener. Daemons and clients of the cluster get the DataNode's own
// certificate, and check the node ID in it. That certificate names no host, so other programs get
// Config.HostCertificate if there is one.
func (d *DataNode) tlsConfig() *tls.Config {
	config := credential.ServerConfig(d.enrolment.TLSIdentity, "http/1.1")
	config.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		nodeCertificate := d.enrolment.TLSIdentity().Certificate
		if d.config.HostCertificate == nil || credential.IsOfTLSIdentity(hello) {
			return nodeCertificate, nil
		}
		return cmp.Or(d.config.HostCertificate(), nodeCertificate), nil
	}
	return config
}

// newMaintenance returns the worker that carries out the leader's commands and scrubs the disks.
func (d *DataNode) newMaintenance() *maintenance.Worker {
	const firstOfPipeline = false // a chunk that repair has copied is cached like a forwarded upload
	timeout := d.config.Limits.ForwardTimeout
	return maintenance.New(maintenance.Config{
		Self: d.config.ID, Copies: d.config.Limits.Copies, Timeout: timeout, Allowed: paceOf(timeout).allowed,
		ScrubRate: d.config.ScrubRate, ScrubInterval: d.config.ScrubInterval, Now: d.config.Now,
		CacheCopies: d.config.Cache.keeps(firstOfPipeline), RepairShare: d.config.RepairShare,
	}, d.store, d.forward.peers, d.log)
}

// ID returns the ID of the node.
func (d *DataNode) ID() dfs.NodeID { return d.config.ID }

// URL returns the base URL that the node announces. It is known after Open.
func (d *DataNode) URL() string { return d.self }

// Wait returns when the node has stopped: with nil after Close, or with the
// fault that keeps it from serving. A refused identity is no such fault: it may
// be put right outside, and until then /health and /ready tell of it.
func (d *DataNode) Wait() error {
	<-d.done
	return d.fault
}

// Close refuses new requests, lets running ones finish until ctx ends, cuts off
// the rest, and waits for everything that Open has started. If a disk hangs, Close
// abandons the goroutines that wait for that disk, and fails with Internal.
func (d *DataNode) Close(ctx context.Context) error {
	if d.http == nil {
		d.stopped(nil) // never opened
		return nil
	}
	select {
	case <-d.gate.close():
	case <-ctx.Done():
		d.log.Warn("some transfers are cut off")
	}
	closeErr := d.http.Close()
	d.stopTasks()
	abandoned := d.awaitGoroutines() // not nil if a disk hangs
	d.inspector.Close()
	d.forward.close()
	d.caller.Close()
	err := errors.Join(closeErr, abandoned, d.store.Close())
	d.stopped(nil)
	return err
}

// awaitGoroutines waits for the background tasks, and for the requests that were cut off and still hold files. It
// fails after closeTimeout.
func (d *DataNode) awaitGoroutines() error {
	ended := make(chan struct{})
	go func() { // outlives this call while a disk hangs
		defer close(ended)
		<-d.gate.close()
		d.goroutines.Wait()
	}()
	timeout := time.NewTimer(closeTimeout)
	defer timeout.Stop()
	select {
	case <-ended:
		return nil
	case <-timeout.C:
		return dfs.Errorf(dfs.Internal, "DataNode %s waits for a disk that does not respond; some requests are abandoned", d.config.ID)
	}
}

// stopped makes Wait return the fault. Only the first call has an effect.
func (d *DataNode) stopped(fault error) {
	d.stopOnce.Do(func() {
		d.fault = fault
		close(d.done)
	})
}

func listen(ctx context.Context, over network.Network, addr string) (net.Listener, error) {
	listener, err := network.Listen(ctx, over, addr)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, dfs.Errorf(dfs.Conflict, "the address %s is in use by another process; stop that, or choose another with -addr (on a server, --port-base)", addr)
	case err != nil:
		return nil, dfs.Errorf(dfs.Invalid, "the address %s cannot be listened on: %w", addr, err)
	}
	return listener, nil
}
