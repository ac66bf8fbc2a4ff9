package roles

import (
	"cmp"
	"io"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// Description summarises the settings that one daemon gets from a config file and the environment. Defaults are
// filled in unless a field says otherwise.
type Description struct {
	Role       settings.Role `json:"role"`
	ID         string        `json:"id,omitempty"`             // a gateway has none
	Listen     []string      `json:"listen"`                   // [HOST]:PORT; a NameNode has two: HTTP, then Raft
	URL        string        `json:"url,omitempty"`            // advertised base URL; "" if it is not set
	RaftAddr   string        `json:"raft_advertise,omitempty"` // advertised Raft HOST:PORT; "" if it is not set
	NameNodes  []string      `json:"namenodes,omitempty"`      // base URLs of its NameNodes, or of its Raft peers
	Dirs       []string      `json:"directories,omitempty"`    // the meta-dir, or the data directories
	BackupDir  string        `json:"backup_dir,omitempty"`
	Reserve    int64         `json:"reserve,omitempty"` // bytes of each data disk; 0 for the default, which depends on the disk
	SecretFile string        `json:"secret_file,omitempty"`

	Flags     *settings.Flags `json:"-"`
	CheckRole func() error    `json:"-"` // the checks that are specific to the role; see Check
}

// Describe returns a Description for each section of the config file name, in the order of the file. It reads no
// other file, and changes nothing. Errors: *arguments.Error, with file and line.
func (c *Loader) Describe(name string) ([]Description, error) {
	file, err := settings.Read(name)
	if err != nil {
		return nil, err
	}
	if err := file.RequireSection(); err != nil {
		return nil, err
	}
	noLog := func(_, _, _ string) hclog.Logger { return hclog.NewNullLogger() }
	quiet := &Loader{Stdout: io.Discard, ClientFlags: c.ClientFlags, Logger: noLog}
	describe := map[settings.Role]func(Source) (Description, error){
		settings.NameNode: quiet.describeNameNode, settings.DataNode: quiet.describeDataNode, settings.Gateway: quiet.describeGateway,
	}
	daemons := make([]Description, len(file.Sections))
	for i, section := range file.Sections {
		if daemons[i], err = describe[section.Role](Source{File: file}); err != nil {
			return nil, err
		}
	}
	return daemons, nil
}

// DescribeNameNode describes the NameNode of config, without filling in defaults. The function check returns the
// error with which the NameNode would refuse to start; it becomes part of Description.CheckRole.
func DescribeNameNode(config namenode.Config, flags *settings.Flags, check func() error) Description {
	d := Description{
		Role: settings.NameNode, ID: string(config.ID), Listen: []string{config.Addr, config.RaftAddr}, URL: config.Advertise, RaftAddr: config.RaftAdvertise,
		NameNodes: config.Join, Dirs: []string{config.MetaDir}, BackupDir: config.BackupDir, SecretFile: config.SecretFile, Flags: flags,
		CheckRole: func() error { return cmp.Or(check(), CheckAuditFile("-audit-file", config.AuditFile, config.MetaDir)) },
	}
	if !writesBackups(&config) {
		d.BackupDir = ""
	}
	for _, peer := range config.Peers {
		d.NameNodes = append(d.NameNodes, peer.URL)
	}
	return d
}

// DescribeDataNode is DescribeNameNode for a DataNode.
func DescribeDataNode(config datanode.Config, flags *settings.Flags, check func() error) Description {
	return Description{
		Role: settings.DataNode, ID: string(config.ID), Listen: []string{config.Addr}, URL: config.Self, NameNodes: config.NameNodes,
		Dirs: config.DataDirs, Reserve: config.Reserve, SecretFile: config.SecretFile, Flags: flags, CheckRole: check,
	}
}

// DescribeGateway is DescribeNameNode for a gateway. The caller fills in NameNodes and SecretFile.
func DescribeGateway(protocols *Protocols, flags *settings.Flags, check func() error) Description {
	return Description{Role: settings.Gateway, Listen: protocols.Addresses(), Flags: flags, CheckRole: check}
}

func (c *Loader) describeNameNode(from Source) (Description, error) {
	config, flags, err := c.LoadNameNode(from, namenode.Config{})
	if err != nil {
		return Description{}, err
	}
	return DescribeNameNode(config.WithDefaults(), flags, func() error {
		n, err := namenode.New(config)
		if err != nil {
			return err
		}
		return n.Check()
	}), nil
}

func (c *Loader) describeDataNode(from Source) (Description, error) {
	config, flags, err := c.LoadDataNode(from, datanode.Config{})
	return DescribeDataNode(config, flags, func() error {
		d, err := datanode.New(config)
		if err != nil {
			return err
		}
		return d.Check()
	}), err
}

func (c *Loader) describeGateway(from Source) (Description, error) {
	g, err := c.LoadGateway(from, Protocols{})
	if err != nil {
		return Description{}, err
	}
	set := g.Settings.Set
	d := DescribeGateway(&g.Protocols, g.Settings, func() error {
		if err := g.connect(set, &g.Protocols.Gateway); err != nil {
			return err
		}
		return g.Protocols.Check()
	})
	// Loader.ClientFlags has defined these two flags.
	d.NameNodes = arguments.SplitList(set.Lookup("namenodes").Value.String())
	d.SecretFile = cmp.Or(set.Lookup("secret-file").Value.String(), arguments.EnvOr(arguments.SecretFileVariable, ""))
	return d, nil
}

// Addresses returns the addresses that the gateway listens on.
func (p *Protocols) Addresses() []string {
	return slices.DeleteFunc([]string{p.S3, p.WebDAV, p.SFTP, p.Metrics}, func(address string) bool { return address == "" })
}
