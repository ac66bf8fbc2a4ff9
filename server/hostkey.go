package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway/sftp"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// All servers show the same SFTP host key. It is derived from the secret of an access key without grants, named
// hostKeyName, which the first server that needs it creates.

const hostKeyName = dfs.SFTPHostKey

// usesClusterHostKey tells whether this server serves SFTP, and the operator has not set sftp-host-key.
func (s *server) usesClusterHostKey() bool {
	return s.plan.gateway.SFTP != "" && !s.plan.settings[settings.Gateway].Set.Changed("sftp-host-key")
}

// lacksHostKey tells whether this server needs the cluster's host key, and has no host key file yet.
func (s *server) lacksHostKey() bool {
	_, err := os.Stat(s.plan.gateway.SFTPConfig.HostKeyFile)
	return s.usesClusterHostKey() && errors.Is(err, fs.ErrNotExist)
}

// fetchHostKey writes the cluster's host key to the host key file, unless that file exists. A server with a different
// host key keeps it, because its clients would refuse a change.
func (s *server) fetchHostKey(ctx context.Context) error {
	if !s.usesClusterHostKey() {
		return nil
	}
	operator := admin.New(s.client)
	file := s.plan.gateway.SFTPConfig.HostKeyFile
	if s.lacksHostKey() {
		_, err := operator.AddKey(ctx, admin.Key{ID: hostKeyName})
		if err != nil && !errors.Is(err, client.ErrExists) {
			return err
		}
	}
	keys, err := operator.Keys(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(keys, func(k admin.Key) bool { return k.ID == hostKeyName })
	if i < 0 {
		return nil // this server has a host key file, and no server has needed the cluster's key yet
	}
	belongsToUser := keys[i].Maker != "" || len(keys[i].Grants) > 0
	if keys[i].Lost || belongsToUser {
		s.logger.Warn("this server has a host key of its own for SFTP, because the key " + hostKeyName + " is lost or belongs to a user; remove that key, and then " + file)
		return nil
	}
	text, err := operator.RevealKey(ctx, hostKeyName)
	if err != nil {
		return err
	}
	key, err := credential.ParseKey(text)
	if err != nil {
		return err
	}
	keySeed := sha256.Sum256(append([]byte("dfs-go ssh host key "), key.Secret[:]...))
	same, err := sftp.OfferHostKey(file, keySeed)
	if err == nil && !same {
		s.logger.Warn("this server keeps its host key for SFTP, which is not the cluster's; to change it, remove the file and restart", "file", file)
	}
	return err
}
