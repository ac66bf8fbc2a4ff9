package daemon

import (
	"cmp"
	"io"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/cmd/internal/daemon/settings"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/namenode"
)

// Description is what a config file and the environment make of one daemon. Defaults are filled
// in unless a field says otherwise.
type Description struct {
	Role       settings.Role `json:"role"`
	ID         string        `json:"id,omitempty"`             // a gateway has none
	Listen     []string      `json:"listen"`                   // [HOST]:PORT; of a NameNode HTTP, then Raft
	URL        string        `json:"url,omitempty"`            // that others are told; "" when it is left to be guessed
	RaftAddr   string        `json:"raft_advertise,omitempty"` // HOST:PORT that other NameNodes are told; likewise
	NameNodes  []string      `json:"namenodes,omitempty"`      // base URLs of those that it calls, or that are its peers
	Dirs       []string      `json:"directories,omitempty"`    // the meta-dir, or the data directories
	BackupDir  string        `json:"backup_dir,omitempty"`
	Reserve    int64         `json:"reserve,omitempty"` // bytes of each data disk; 0 for the default, which depends on the disk
	SecretFile string        `json:"secret_file,omitempty"`

	flags *settings.Flags
	check func() error // what only this role knows
}

// Describe returns the daemons of a config file, in its order. It reads no other file, and changes
// nothing. Errors: *arguments.Error, with file and line.
func (c *Console) Describe(file string) ([]Description, error) {
	sections, err := settings.Read(file)
	if err != nil {
		return nil, err
	}
	nowhere := io.Discard
	quiet := &Console{Stdout: &nowhere, Stderr: &nowhere, NewRoot: c.NewRoot}
	describe := map[settings.Role]func([]string) (Description, error){
		settings.NameNode: quiet.describeNameNode, settings.DataNode: quiet.describeDataNode, settings.Gateway: quiet.describeGateway,
	}
	daemons := make([]Description, len(sections))
	for i, section := range sections {
		if daemons[i], err = describe[section.Role]([]string{"--" + settings.ConfigFlag, file}); err != nil {
			return nil, err
		}
		daemons[i].Role, daemons[i].flags = section.Role, quiet.settings
	}
	return daemons, nil
}

func (c *Console) describeNameNode(args []string) (Description, error) {
	config, err := c.nameNodeConfig(args)
	if err != nil {
		return Description{}, err
	}
	full := config.WithDefaults()
	d := Description{
		ID: string(full.ID), Listen: []string{full.Addr, full.RaftAddr}, URL: full.Advertise, RaftAddr: full.RaftAdvertise,
		NameNodes: full.Join, Dirs: []string{full.MetaDir}, BackupDir: full.BackupDir, SecretFile: full.SecretFile,
		check: func() error {
			n, err := namenode.New(config)
			if err != nil {
				return err
			}
			return firstOf(n.Check(), checkAuditFile("-audit-file", full.AuditFile, full.MetaDir))
		},
	}
	for _, peer := range full.Peers {
		d.NameNodes = append(d.NameNodes, peer.URL)
	}
	return d, nil
}

func (c *Console) describeDataNode(args []string) (Description, error) {
	config, err := c.dataNodeConfig(args)
	return Description{
		ID: string(config.ID), Listen: []string{config.Addr}, URL: config.Self, NameNodes: config.NameNodes,
		Dirs: config.DataDirs, Reserve: config.Reserve, SecretFile: config.SecretFile,
		check: func() error {
			d, err := datanode.New(config)
			if err != nil {
				return err
			}
			return d.Check()
		},
	}, err
}

func (c *Console) describeGateway(args []string) (Description, error) {
	root, connect := c.NewRoot()
	g := &gatewayCommand{console: c, connect: connect}
	command := g.command()
	root.AddCommand(command)
	verb.AdaptFlags(root)
	if err := command.ParseFlags(args); err != nil {
		return Description{}, arguments.Errorf("%s", err)
	}
	if err := g.configure(command); err != nil {
		return Description{}, err
	}
	value := func(name string) string { return command.Flag(name).Value.String() }
	d := Description{
		NameNodes: arguments.SplitList(value("namenodes")), SecretFile: cmp.Or(value("secret-file"), arguments.EnvOr(arguments.SecretFileVariable, "")),
		check: func() error {
			if err := connect(command, &g.faces.gate); err != nil {
				return err
			}
			return g.faces.check()
		},
	}
	for _, address := range []string{g.faces.s3, g.faces.webdav, g.faces.sftp, g.faces.metrics} {
		if address != "" {
			d.Listen = append(d.Listen, address)
		}
	}
	return d, nil
}
