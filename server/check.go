package server

import (
	"cmp"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/server/daemon"
	"github.com/dfs-go/dfs-go/server/internal/entry"
	"github.com/dfs-go/dfs-go/server/roles"
	"github.com/dfs-go/dfs-go/server/roles/settings"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// DefaultDir is the directory of a server without --dir.
const DefaultDir = "/var/lib/dfs"

// LocalDir returns the directory of the server on this machine: that of the env file in use, or
// the default. It returns "" if there is none.
func LocalDir() string {
	dir := filepath.Dir(arguments.EnvOr(arguments.MembersFileVariable, filepath.Join(DefaultDir, serverdir.Members)))
	if !serverdir.IsServer(dir) {
		return ""
	}
	return dir
}

// DirOf returns the directory of the server that a config file is for: either the file lies in that directory, or the
// local server remembers the file as its --config. It returns "" for a file of separate daemons.
func DirOf(file string) string {
	if dir := filepath.Dir(file); serverdir.IsServer(dir) {
		return dir
	}
	dir := LocalDir()
	if dir == "" {
		return ""
	}
	record, err := serverdir.Inspect(roles.Resolve(dir)).Load()
	if err != nil || record == nil {
		return ""
	}
	if record.Config == "" || roles.Resolve(record.Config) != roles.Resolve(file) {
		return ""
	}
	return dir
}

// inspect plans the next start in a directory, and changes nothing. file replaces its config file, unless it is "".
// The record is nil if no server has started there yet.
func inspect(c *daemon.Console, dir, file string) (*serverSetup, *serverdir.Record, error) {
	s := &serverSetup{console: c, dir: serverdir.Inspect(roles.Resolve(dir)), logger: hclog.NewNullLogger()}
	s.flags = &Config{dir: dir, given: func(string) bool { return false }}
	masterKey, err := arguments.MasterKeyFile()
	if err != nil {
		return nil, nil, err
	}
	if s.dir.Keyring, err = unlockServerDir(s.dir.Path, masterKey); err != nil {
		return nil, nil, arguments.Errorf("%s", err)
	}
	record, err := s.dir.Load()
	if err != nil {
		return nil, nil, arguments.Errorf("%s", err)
	}
	s.record = cmp.Or(record, &serverdir.Record{Backups: true, Host: entry.DefaultHost()})
	s.record.Config = cmp.Or(file, s.record.Config)
	if err := s.makePlan(); err != nil {
		return nil, nil, arguments.Errorf("%s", err)
	}
	return s, record, nil
}

// Describe returns the roles that the next start in a directory would run, with file in
// place of its config file unless that is "". The directory need not be a server's yet. It changes nothing.
func Describe(c *daemon.Console, dir, file string) ([]roles.Description, error) {
	s, record, err := inspect(c, dir, file)
	if err != nil {
		return nil, err
	}
	p := s.plan
	// Each description carries a check. That of the DataNode covers the NameNode too, and makePlan has checked the
	// gateway.
	noCheck := func() error { return nil }
	checkNodes := func() error {
		if record == nil { // it has no IDs and no secret yet
			return nil
		}
		if err := s.unlockRoleDirs(s.record.Settings); err != nil {
			return err
		}
		disks := lookAtDisks(p.dataNode.DataDirs)
		return cmp.Or(s.checkDisks(disks, p.dataNode.DataDirs), s.checkRoles())
	}
	nameNode := roles.DescribeNameNode(p.nameNode, p.settings[settings.NameNode], noCheck)
	nameNode.ID = "" // unless this server starts with a NameNode
	if p.startsWithNameNode(s.record) {
		nameNode.ID = string(s.record.NameNodeID)
	}
	dataNode := roles.DescribeDataNode(p.dataNodeConfig(s.record, nil), p.settings[settings.DataNode], checkNodes)
	gateway := roles.DescribeGateway(&p.gateway, p.settings[settings.Gateway], noCheck)
	gateway.URL, gateway.SecretFile = p.s3URL, s.secretFile()
	return []roles.Description{nameNode, dataNode, gateway}, nil
}
