package server

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/encryption"
	"github.com/dfs-go/dfs-go/server/internal/entry"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// Encryption at rest. New directories are encrypted by serverdir.Dir.Prepare, and the roles check
// their own directories again.

// checkMasterKey fills in the default of --master-key. It refuses an empty name, which would leave new directories
// unencrypted.
func (f *Config) checkMasterKey(set *pflag.FlagSet) (err error) {
	if !set.Changed("master-key") {
		f.masterKey, err = arguments.MasterKeyFile()
	} else if f.masterKey == "" {
		err = arguments.Empty("--master-key")
	}
	return err
}

// unlockServerDir returns a keyring with the master key in keyFile ("" for none), with which it has unlocked dir. It
// must run before anything else looks at dir.
func unlockServerDir(dir, keyFile string) (*encryption.Keyring, error) {
	dir, err := filepath.Abs(dir) // the keyring is asked about it under this name
	if err != nil {
		return nil, err
	}
	keyring := encryption.NewServerKeyring(keyFile, dir)
	if err := keyring.Load(); err != nil {
		return nil, err
	}
	if err := keyring.Unlock(dir); err != nil {
		return nil, err
	}
	return keyring, keyring.CheckRequired(dir)
}

// unlockRoleDirs unlocks the meta-dir and the data directories, and must run before anything else looks at them. It
// includes those that are about to be dropped: they may have the only copy of a chunk.
func (s *serverSetup) unlockRoleDirs(settings serverdir.Settings) error {
	if err := s.dir.Keyring.Unlock(s.dir.File(serverdir.Meta)); err != nil {
		return err
	}
	dirs := s.dataDirs(settings)
	added := without(s.flags.DataDirs, dirs)
	return s.dir.Keyring.UnlockDisks(slices.Concat(dirs, added), s.logger)
}

// chooseRequirement decides at the first start whether encryption at rest is required: the cluster requires it
// already, or --init has a master key. It must run before the secret is written.
func (s *serverSetup) chooseRequirement(found *entry.Cluster) error {
	foundsEncrypted := s.flags.init && s.flags.masterKey != ""
	s.record.RequiresEncryption = found.EncryptionRequired || foundsEncrypted
	return s.checkRequirement()
}

// checkRequirement tells the keyring if the cluster requires encryption, and then refuses a server directory that is
// not encrypted.
func (s *serverSetup) checkRequirement() error {
	if s.record.RequiresEncryption {
		s.dir.Keyring.SetRequired()
	}
	return s.dir.Keyring.CheckRequired(s.dir.Path)
}

// planRequirement hands the keyring to the roles. During a first start that requires encryption, it also has the
// NameNode store that requirement in the cluster. Only a founder needs to, but Record.Founder is not set yet. For a
// server that joins it changes nothing, because its cluster has the requirement already.
func (s *serverSetup) planRequirement(p *serverPlan) {
	p.nameNode.Keyring, p.dataNode.Keyring = s.dir.Keyring, s.dir.Keyring
	p.nameNode.RequireEncryption = s.record.RequiresEncryption && !s.record.Welcomed
	if s.record.RequiresEncryption {
		p.gateway.S3Config.DisksEncrypted = true // so the gateway knows it before it has heard from a leader
	}
}

// followRequirement saves in the record that the cluster requires encryption, once the leader says so.
func (s *server) followRequirement(group admin.Group) error {
	if !group.EncryptionRequired || s.record.RequiresEncryption {
		return nil
	}
	s.dir.Keyring.SetRequired()
	updated := *s.record // a copy, so that the next round retries if Save fails
	updated.RequiresEncryption = true
	if err := s.dir.Save(&updated); err != nil {
		return err
	}
	s.record.RequiresEncryption = true
	return nil
}

// awaitRequirement fails until the leader has recorded that encryption is required. A founder must not issue a join
// token before that, or joining servers would not learn of the requirement.
func (s *server) awaitRequirement(ctx context.Context) error {
	if !s.plan.nameNode.RequireEncryption {
		return nil
	}
	group, err := admin.New(s.client).Leader(ctx)
	if err == nil && !group.EncryptionRequired {
		return dfs.Errorf(dfs.Unavailable, "the leader has not noted yet that encryption at rest is required")
	}
	return err
}
