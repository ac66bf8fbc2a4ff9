package daemon

import (
	"cmp"
	"net"
	"os"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/cmd/internal/daemon/serverdir"
	"github.com/dfs-go/dfs-go/cmd/internal/daemon/settings"
	"github.com/dfs-go/dfs-go/cmd/internal/entry"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
)

// GatewayTimeout is below the minute after which the tools of S3 give up, so that they hear why.
const GatewayTimeout = 20 * time.Second

// serverPlan is the configuration of a server's roles, but for their IDs and whom they call.
type serverPlan struct {
	nameNode namenode.Config
	dataNode datanode.Config
	gateway  faces
	self     entry.Peer
	s3URL    string
	ports    []entry.Port
}

// ownedSettings are those of the roles that a server decides.
var ownedSettings = []string{"id", "meta-dir", "data-dir", "peers", "join", "namenode", "namenodes", "cluster", "secret-file", "advertise", "raft-advertise", "insecure"}

// makePlan reads the settings of the roles as separate daemons would, and adds those of the server.
func (s *serverSetup) makePlan() (err error) {
	p, c := new(serverPlan), s.console
	args, err := s.roleArguments()
	if err != nil {
		return err
	}
	ports, host := entry.PortsAt(s.record.PortBase), s.record.Host
	listenHost := ""
	if dfs.IsLoopback(host) {
		listenHost = host
	}
	// listen gives an address its default, and returns where others reach it.
	listen := func(name, setting string, address *string, port int) entry.Peer {
		if !c.settings.Set.Changed(setting) {
			*address = entry.HostPort(listenHost, port)
		}
		_, text, _ := net.SplitHostPort(*address) // checkListen has seen both
		port, _ = net.LookupPort("tcp", text)
		p.ports = append(p.ports, entry.Port{Name: name, Listen: *address, Dial: entry.HostPort(host, port)})
		return entry.Peer{Host: host, Port: port}
	}

	p.nameNode, err = c.nameNodeConfig(args(settings.NameNode))
	if err := firstOf(err, c.refuseOwned()); err != nil {
		return err
	}
	n := &p.nameNode
	p.self = listen("the NameNode", "addr", &n.Addr, ports.HTTP)
	n.Advertise, n.RaftAdvertise = p.self.URL(), entry.HostPort(host, listen("Raft", "raft-addr", &n.RaftAddr, ports.Raft).Port)
	n.MetaDir, n.SecretFile, n.Server = s.dir.File(serverdir.Meta), s.secretFile(), true
	n.Logger, n.DroppedLogLines, n.RecentLog = s.logger, c.droppedLines, c.recentLines
	withDashboard(n)

	p.dataNode, err = c.dataNodeConfig(args(settings.DataNode))
	if err := firstOf(err, c.refuseOwned()); err != nil {
		return err
	}
	d := &p.dataNode
	d.Self = cmp.Or(d.Self, "http://"+entry.HostPort(host, listen("the DataNode", "addr", &d.Addr, ports.Data).Port))
	d.DataDirs, d.SecretFile = s.dataDirs(s.record.Settings), s.secretFile()
	d.Logger, d.DroppedLogLines, d.RecentLog = s.logger, c.droppedLines, c.recentLines

	if p.gateway, err = s.gatewayFaces(args(settings.Gateway)); err != nil {
		return err
	}
	g := &p.gateway
	p.s3URL = listen("S3", "s3", &g.s3, ports.S3).URL()
	p.ports[len(p.ports)-1].Dial = "" // only clients need it
	for _, port := range []entry.Port{{Name: "WebDAV", Listen: g.webdav}, {Name: "SFTP", Listen: g.sftp}, {Name: "the metrics of the gateway", Listen: g.metrics}} {
		if port.Listen != "" {
			p.ports = append(p.ports, port)
		}
	}
	s.plan = p
	return firstOf(g.check(), CheckOverlap(Description{Dirs: append([]string{n.MetaDir, s.dir.Path}, d.DataDirs...)}))
}

// roleArguments returns the command line of each role.
func (s *serverSetup) roleArguments() (func(settings.Role) []string, error) {
	file := cmp.Or(s.record.Config, s.dir.File("config.yaml"))
	var sections []settings.Section
	if _, err := os.Lstat(file); err == nil || s.record.Config != "" {
		if sections, err = settings.Read(file); err != nil {
			return nil, err
		}
	}
	return func(role settings.Role) []string {
		args := []string{"--log-level", s.flags.logLevel, "--log-format", s.flags.logFormat}
		if slices.ContainsFunc(sections, func(s settings.Section) bool { return s.Role == role }) {
			return append(args, "--"+settings.ConfigFlag, file)
		}
		return args
	}, nil
}

// refuseOwned looks at the settings that were read last.
func (c *Console) refuseOwned() error {
	for _, name := range ownedSettings {
		if c.settings.Set.Changed(name) {
			return c.settings.Locate(arguments.Errorf("-%s of the %s cannot be set, because 'dfs server' decides it; remove it", name, c.settings.Role))
		}
	}
	return nil
}

func (s *serverSetup) gatewayFaces(args []string) (faces, error) {
	root, connect := s.console.NewRoot()
	g := &gatewayCommand{console: s.console, connect: connect}
	command := g.command()
	root.AddCommand(command)
	verb.AdaptFlags(root)
	g.faces.s3, g.faces.sftpConfig.HostKeyFile = ":0", s.dir.File("gateway/sftp_host_key") // defaults; makePlan chooses the port
	if err := command.ParseFlags(args); err != nil {
		return faces{}, arguments.Errorf("%s", err)
	}
	if err := g.configure(command); err != nil {
		return faces{}, err
	}
	gate := &g.faces.gate
	gate.Logger, gate.Client.Logger, gate.Client.Timeout = s.logger.Named("gateway"), s.logger.Named("gateway.client"), GatewayTimeout
	if timeout := command.Flag("timeout"); timeout.Changed {
		var err error
		if gate.Client.Timeout, err = arguments.ParseDuration(timeout.Value.String()); err != nil {
			return faces{}, err
		}
	}
	return g.faces, s.console.refuseOwned()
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
