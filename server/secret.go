package server

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/server/internal/entry"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// secretFollower is this server's part in rotations of the cluster secret ('dfs admin secret rotate'). In each round
// it tells the leader which secrets its file holds, and changes the file as the leader replies.
type secretFollower struct {
	dir     *serverdir.Dir
	file    string // the path of the secret file
	client  *client.Client
	changed func() // is told when the certificate and the keys must be looked at again

	report entry.SecretReport // for the next round
	leader entry.SecretReply  // the leader's last reply, without the text of a new secret
	heard  bool               // a leader has responded since the start
}

// follow reports on the secret file, and changes it as the leader says. The NameNode may be nil.
func (f *secretFollower) follow(ctx context.Context, r *serverdir.Record, nameNode *namenode.NameNode) error {
	report := &f.report
	report.ID, report.NameNode = r.DataNodeID, ""
	if nameNode != nil {
		report.NameNode = r.NameNodeID
	}
	file, err := serverdir.ReadSecretFile(f.file)
	if err == nil {
		err = f.load(file, nameNode)
	}
	if err != nil {
		report.Problem = err.Error()
	}
	reply, err := entry.SyncSecret(ctx, f.client, *report)
	if err != nil {
		return err
	}
	if !slices.Equal(reply.Active, f.leader.Active) {
		f.changed()
	}
	file, err = f.dir.FollowRotation(f.file, reply)
	if err == nil {
		err = f.load(file, nameNode)
	}
	f.leader, f.heard = reply, true
	f.leader.NextText = ""
	report.Next, report.Problem = reply.Next, ""
	if err != nil {
		report.Problem = err.Error()
	}
	return err
}

// load has the roles work by a secret file that was just read. Clients follow it by themselves.
func (f *secretFollower) load(file serverdir.SecretFile, nameNode *namenode.NameNode) error {
	if held := file.Fingerprints(); !slices.Equal(held, f.report.Held) {
		if nameNode != nil {
			if err := nameNode.ReloadSecrets(); err != nil {
				return err
			}
		}
		f.report.Held = held
		f.changed()
	}
	f.report.Added = file.Added
	return nil
}

// writeCertificates issues the gateway's certificate under the cluster's active secret. It includes the chain by
// which clients with an earlier ca.pem verify the certificate. It then calls reload to put the certificate into
// use.
func (f *secretFollower) writeCertificates(hosts []string, now time.Time, reload func() error) error {
	if _, err := os.Stat(f.dir.File(serverdir.Certificate)); err == nil && !f.heard {
		return dfs.Errorf(dfs.Unavailable, "the leader has not said which secret is in use") // so keep the existing file and its chain
	}
	file, err := serverdir.ReadSecretFile(f.file)
	if err != nil {
		return err
	}
	issuer := credential.Issuer{Now: now, ClusterTime: f.leader.Time}
	for _, secret := range file.All {
		name := secret.Fingerprint()
		if slices.Index(f.leader.Active, name) == 0 { // the secret in use goes first, and signs
			issuer.Secrets = slices.Insert(issuer.Secrets, 0, secret)
		} else if !slices.Contains(f.leader.Dropped, name) {
			issuer.Secrets = append(issuer.Secrets, secret)
		}
	}
	if len(f.leader.Active) > 0 && !slices.Contains(file.Fingerprints(), f.leader.Active[0]) {
		return fmt.Errorf("%s lacks secret %s, which the cluster uses; copy the secret file from another server", f.file, f.leader.Active[0].Short())
	}
	for _, text := range f.leader.Chain {
		der, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return errors.New("the leader's chain of CAs cannot be read")
		}
		issuer.Lineage = append(issuer.Lineage, der)
	}
	if end := f.leader.ChainEnd; end != "" {
		if err := f.dir.Write(serverdir.ChainEnd, []byte(end)); err != nil {
			return err
		}
	}
	if err := f.dir.WriteCertificates(issuer, hosts); err != nil {
		return err
	}
	if err := reload(); err != nil {
		return err
	}
	f.report.Issuer = issuer.Secrets[0].Fingerprint()
	return nil
}
