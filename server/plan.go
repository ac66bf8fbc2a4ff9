package server

import (
	"cmp"
	"errors"
	"io/fs"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/namenode/metadir"
	"github.com/dfs-go/dfs-go/server/internal/entry"
	"github.com/dfs-go/dfs-go/server/roles"
	"github.com/dfs-go/dfs-go/server/roles/settings"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// GatewayTimeout is below the minute after which the tools of S3 give up, so that they hear why.
const GatewayTimeout = 20 * time.Second

// serverPlan is the configuration of a server's roles, but for their IDs and whom they call.
type serverPlan struct {
	nameNode   namenode.Config
	dataNode   datanode.Config
	gateway    roles.Faces
	self       entry.Peer
	s3URL      string
	s3Endpoint string // s3URL under a name that the certificate has
	ports      []entry.Port
	secretFile string
	seed       seed                              // for a cluster that this server founds
	settings   map[settings.Role]*settings.Flags // which were set, and where
	// local is what they say about the settings of the cluster. SIGHUP replaces it.
	local atomic.Pointer[health.LocalSettings]
}

// makePlan reads the settings of the roles as separate daemons would, and adds those of the server.
func (s *serverSetup) makePlan() (err error) {
	p, c := &serverPlan{secretFile: s.secretFile(), settings: make(map[settings.Role]*settings.Flags)}, s.console
	from, err := roleSource(s.dir, s.record.Config, s.logger)
	if err != nil {
		return err
	}
	ports, host := entry.PortsAt(s.record.PortBase), s.record.Host
	listenHost := s.record.Bind
	if listenHost == "" && dfs.IsLoopback(host) {
		listenHost = host
	}
	var flags *settings.Flags // of the role that is being planned
	// listen gives an address its default, and returns where others reach it.
	listen := func(name, setting string, address *string, port int) entry.Peer {
		if !flags.Set.Changed(setting) {
			*address = entry.HostPort(listenHost, port)
		}
		*address = bound(*address, s.record.Bind)
		_, text, _ := net.SplitHostPort(*address) // checkListen has seen both
		port, _ = net.LookupPort("tcp", text)
		p.ports = append(p.ports, entry.Port{Name: name, Listen: *address, Dial: entry.HostPort(host, port)})
		return entry.Peer{Host: host, Port: port}
	}

	p.nameNode, flags, err = c.Loader().LoadNameNode(from)
	if err != nil {
		return err
	}
	p.settings[settings.NameNode] = flags
	n := &p.nameNode
	s.machine.PlaceNameNode(n)
	p.self = listen("the NameNode", "addr", &n.Addr, ports.HTTP)
	n.Advertise, n.RaftAdvertise = p.self.URL(), entry.HostPort(host, listen("Raft", "raft-addr", &n.RaftAddr, ports.Raft).Port)
	n.MetaDir, n.SecretFile, n.Server = s.dir.File(serverdir.Meta), s.secretFile(), true
	n.DefaultAuditFile = s.dir.File(serverdir.Audit)
	n.DroppedLogLines, n.RecentLog = c.DroppedLines, c.RecentLines
	n.AdoptSecret = n.AdoptSecret || s.flags.adoptSecret
	for _, peer := range s.flags.peers {
		n.MovedTo = append(n.MovedTo, peer.Host)
	}
	if s.record.Backups && n.BackupDir == "" {
		n.BackupDir, n.BackupShelf = s.dir.File(serverdir.Backups), s.dir.BackupShelf()
	}

	p.dataNode, flags, err = c.Loader().LoadDataNode(from)
	if err != nil {
		return err
	}
	p.settings[settings.DataNode] = flags
	d := &p.dataNode
	s.machine.PlaceDataNode(d)
	d.Self = cmp.Or(d.Self, "http://"+entry.HostPort(host, listen("the DataNode", "addr", &d.Addr, ports.Data).Port))
	d.DataDirs, d.SecretFile = s.dataDirs(s.record.Settings), s.secretFile()
	d.DroppedLogLines, d.RecentLog = c.DroppedLines, c.RecentLines

	p.gateway, flags, err = gatewayFaces(c.Loader(), s.dir, from)
	if err != nil {
		return err
	}
	p.settings[settings.Gateway] = flags
	p.local.Store(roles.LocalSettings(p.settings[settings.NameNode], flags))
	n.LocalSettings = p.local.Load
	g := &p.gateway
	g.Gate.Memory = n.Memory
	p.s3URL = listen("S3", "s3", &g.S3, ports.S3).URL()
	p.ports[len(p.ports)-1].Dial = "" // only clients need it
	g.WebDAV, g.SFTP, g.Metrics = bound(g.WebDAV, s.record.Bind), bound(g.SFTP, s.record.Bind), bound(g.Metrics, s.record.Bind)
	for _, port := range []entry.Port{{Name: "WebDAV", Listen: g.WebDAV}, {Name: "SFTP", Listen: g.SFTP}, {Name: "the metrics of the gateway", Listen: g.Metrics}} {
		if port.Listen != "" {
			p.ports = append(p.ports, port)
		}
	}
	if err := s.planFront(p); err != nil {
		return err
	}
	d.S3Endpoint = p.s3Endpoint
	s.planRequirement(p)
	s.plan = p
	return cmp.Or(flags.Locate(g.Check()), roles.CheckOverlap(roles.Description{Dirs: append([]string{n.MetaDir, s.dir.Path}, d.DataDirs...)}))
}

// bound gives an address like ":9101" the IP address of --bind, if any. One with a host stays.
func bound(address, ip string) string {
	port, noHost := strings.CutPrefix(address, ":")
	if !noHost {
		return address
	}
	return net.JoinHostPort(ip, port)
}

// roleSource reads the config file, which is optional unless --config names it.
func roleSource(dir *serverdir.Dir, config string, logger hclog.Logger) (from roles.Source, err error) {
	from = roles.Source{Host: roles.ServerHost, Logger: logger}
	name := cmp.Or(config, dir.File("config.yaml"))
	_, missing := os.Lstat(name)
	if missing == nil || config != "" {
		from.File, err = settings.Read(name)
	}
	return from, err
}

func gatewayFaces(loader *roles.Loader, dir *serverdir.Dir, from roles.Source) (roles.Faces, *settings.Flags, error) {
	g, err := loader.LoadGateway(from, func(defaults *roles.Faces) {
		defaults.S3 = ":0" // makePlan chooses the port
		defaults.SFTPConfig.HostKeyFile = dir.File("gateway/sftp_host_key")
	})
	if err != nil {
		return roles.Faces{}, nil, err
	}
	logger := loader.GatewayLogger(g)
	gate := &g.Faces.Gate
	gate.Logger, gate.Client.Logger, gate.Client.Timeout = logger.Named("gateway"), logger.Named("gateway.client"), GatewayTimeout
	if timeout := g.Settings.Set.Lookup("timeout"); timeout.Changed {
		if gate.Client.Timeout, err = arguments.ParseDuration(timeout.Value.String()); err != nil {
			return roles.Faces{}, nil, err
		}
	}
	return g.Faces, g.Settings, nil
}

func (s *serverSetup) secretFile() string {
	return cmp.Or(s.record.SecretFile, s.dir.File(serverdir.Secret))
}

func (s *serverSetup) dataDirs(of serverdir.Settings) []string {
	if len(of.DataDirs) == 0 {
		return []string{s.dir.File(serverdir.Data)}
	}
	return of.DataDirs
}

func (p *serverPlan) dataNodeConfig(r *serverdir.Record, urls []string) datanode.Config {
	config := p.dataNode
	config.ID, config.NameNodes = r.DataNodeID, urls
	return config
}

// newNameNode returns one that founds the cluster, or else one that waits to be added if it has no state.
func (p *serverPlan) newNameNode(r *serverdir.Record, urls []string) (_ *namenode.NameNode, err error) {
	config := p.nameNode
	config.ID = r.NameNodeID
	switch {
	case r.ClusterID != "":
		config.Join = urls[:min(len(urls), maxJoinURLs)]
	case r.Peers != "":
		if config.Peers, err = cluster.ParsePeers(r.Peers); err != nil {
			return nil, err
		}
	}
	return namenode.New(config)
}

const maxJoinURLs = 15 // as for -join

// wasRemoved tells whether the NameNode of this directory was removed from the Raft group.
func (p *serverPlan) wasRemoved() bool {
	meta, err := metadir.ReadIdentity(p.nameNode.MetaDir)
	return err == nil && meta.Removed
}

// hasNameNode tells whether a server starts with one: it founds the cluster, or has had one before.
func (p *serverPlan) hasNameNode(r *serverdir.Record) bool {
	meta, err := metadir.ReadIdentity(p.nameNode.MetaDir)
	if errors.Is(err, fs.ErrNotExist) {
		return r.ClusterID == ""
	}
	return !meta.Removed // the NameNode explains any other error
}
