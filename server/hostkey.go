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

func (s *server) lacksHostKey() bool {
	_, err := os.Stat(s.plan.gateway.SFTPConfig.HostKeyFile)
	return s.usesClusterHostKey() && errors.Is(err, fs.ErrNotExist)
}

// fetchHostKey gives a server without a host key that of the cluster. One that has another keeps it,
// because its clients would refuse a change.
func (s *server) fetchHostKey(ctx context.Context) error {
	if !s.usesClusterHostKey() {
		return nil
	}
	operator, file := admin.New(s.client), s.plan.gateway.SFTPConfig.HostKeyFile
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
		return nil // all servers are older than the shared host key
	}
	if keys[i].Maker != "" || keys[i].Lost || len(keys[i].Grants) > 0 {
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
	same, err := sftp.OfferHostKey(file, sha256.Sum256(append([]byte("dfs-go ssh host key "), key.Secret[:]...)))
	if err == nil && !same {
		s.logger.Warn("this server keeps its host key for SFTP, which is not the cluster's; to change it, remove the file and restart", "file", file)
	}
	return err
}
