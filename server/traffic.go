package server

import (
	"context"
	"strings"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/internal/entry"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// Whether chunk traffic is encrypted is decided by --init. The cluster keeps it, and each server
// notes it at its first start.

// chooseEncryption is for the first start.
func (s *serverSetup) chooseEncryption(found *entry.Cluster) error {
	s.record.Encrypted = found.Encrypted || s.flags.init && s.flags.encrypt
	return s.checkEncryption()
}

// checkEncryption refuses a flag that says something else than the cluster.
func (s *serverSetup) checkEncryption() error {
	switch {
	case !s.flags.given("encrypt-traffic") || s.flags.encrypt == s.record.Encrypted:
		return nil
	case s.record.Encrypted:
		return arguments.Errorf("this cluster encrypts its chunk traffic, and that cannot be turned off; leave --encrypt-traffic out")
	}
	return arguments.Errorf("--encrypt-traffic applies only when --init creates a cluster; leave it out, and see docs/runbooks/certificates.md for an existing one")
}

// planEncryption moves the DataNode to https, and has the NameNode tell its cluster.
func (s *serverSetup) planEncryption(p *serverPlan) error {
	if !s.record.Encrypted {
		return nil
	}
	p.nameNode.EncryptTraffic = true
	address, plain := strings.CutPrefix(p.dataNode.Self, "http://")
	if flags := p.settings[settings.DataNode]; plain && flags.Set.Changed("self") {
		return flags.Locate(arguments.Errorf("-self of the datanode must begin with https://, because this cluster encrypts its chunk traffic"))
	}
	if plain {
		p.dataNode.Self = "https://" + address
	}
	return nil
}

// awaitEncryption keeps a founder from issuing a token before joining servers would learn of it.
func (s *server) awaitEncryption(ctx context.Context) error {
	if !s.record.Encrypted {
		return nil
	}
	security, err := admin.New(s.client).Security(ctx)
	if err == nil && !security.EncryptTraffic {
		return dfs.Errorf(dfs.Unavailable, "the leader has not noted yet that chunk traffic is encrypted")
	}
	return err
}
