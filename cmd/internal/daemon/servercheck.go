package daemon

import (
	"cmp"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/daemon/serverdir"
	"github.com/dfs-go/dfs-go/cmd/internal/daemon/settings"
	"github.com/dfs-go/dfs-go/cmd/internal/entry"
)

const defaultServerDir = "/var/lib/dfs"

// LocalServer returns the directory of the server on this machine: that of the env file in use, or
// the default. It returns "" if there is none.
func LocalServer() string {
	dir := filepath.Dir(arguments.EnvOr(arguments.MembersFileVariable, filepath.Join(defaultServerDir, serverdir.Members)))
	if !serverdir.IsServer(dir) {
		return ""
	}
	return dir
}

// ServerOf returns the directory of the server that a config file is for: the file lies in it, or
// the local server remembers it as its --config. It returns "" for a file of separate daemons.
func ServerOf(file string) string {
	if dir := filepath.Dir(file); serverdir.IsServer(dir) {
		return dir
	}
	dir := LocalServer()
	if dir == "" {
		return ""
	}
	record, err := serverdir.Inspect(resolve(dir)).Load()
	if err != nil || record == nil || record.Config == "" || resolve(record.Config) != resolve(file) {
		return ""
	}
	return dir
}

// DescribeServer returns the roles that the next start in a directory would run, with file in
// place of its config file unless that is "". The directory need not be a server's yet. It changes nothing.
func (c *Console) DescribeServer(dir, file string) ([]Description, error) {
	s := &serverSetup{console: c, dir: serverdir.Inspect(resolve(dir)), logger: hclog.NewNullLogger()}
	s.flags = &serverFlags{dir: dir, given: func(string) bool { return false }}
	record, err := s.dir.Load()
	if err != nil {
		return nil, arguments.Errorf("%s", err)
	}
	s.record = cmp.Or(record, &serverdir.Record{Backups: true, Settings: serverdir.Settings{Host: entry.DefaultHost()}})
	s.record.Config = cmp.Or(file, s.record.Config)
	if err := s.makePlan(); err != nil {
		return nil, arguments.Errorf("%s", err)
	}
	p := s.plan
	n, d := p.nameNode, p.dataNode
	nameNode := Description{
		Role: settings.NameNode, Listen: []string{n.Addr, n.RaftAddr}, URL: n.Advertise, RaftAddr: n.RaftAdvertise,
		Dirs: []string{n.MetaDir}, BackupDir: n.BackupDir, SecretFile: n.SecretFile, flags: p.settings[settings.NameNode],
		check: func() error { return checkAuditFile("-audit-file", n.AuditFile, n.MetaDir) },
	}
	dataNode := Description{
		Role: settings.DataNode, ID: string(s.record.DataNodeID), Listen: []string{d.Addr}, URL: d.Self,
		Dirs: d.DataDirs, Reserve: d.Reserve, SecretFile: d.SecretFile, flags: p.settings[settings.DataNode],
		check: func() error {
			if record == nil { // it has no IDs and no secret yet
				return nil
			}
			return firstOf(s.checkDisks(lookAtDisks(d.DataDirs), d.DataDirs), s.checkRoles())
		},
	}
	if (&server{serverSetup: s}).hasNameNode() {
		nameNode.ID = string(s.record.NameNodeID)
	}
	gateway := Description{
		Role: settings.Gateway, Listen: p.gateway.addresses(), URL: p.s3URL, SecretFile: d.SecretFile, flags: p.settings[settings.Gateway],
		check: func() error { return nil }, // makePlan has made it
	}
	return []Description{nameNode, dataNode, gateway}, nil
}
