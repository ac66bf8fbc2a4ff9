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
	changed func() // is called when the secrets have changed, so that the certificate and the env file are renewed

	report entry.SecretReport // for the next round
	reply  entry.SecretReply  // the leader's last reply, without the text of a new secret
	heard  bool               // a leader has responded since the start
}

// follow tells the leader what the secret file holds, and changes the file as the leader replies. The leader learns the
// outcome of that change from the next round's report. nameNode may be nil.
func (f *secretFollower) follow(ctx context.Context, r *serverdir.Record, nameNode *namenode.NameNode) error {
	report := &f.report
	report.ID = r.DataNodeID
	report.NameNode = ""
	if nameNode != nil {
		report.NameNode = r.NameNodeID
	}
	file, err := serverdir.ReadSecretFile(f.file) // in every round, since the operator may have edited it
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
	if !slices.Equal(reply.Active, f.reply.Active) {
		f.changed()
	}
	file, err = f.dir.FollowRotation(f.file, reply)
	if err == nil {
		err = f.load(file, nameNode)
	}
	f.reply, f.heard = reply, true
	f.reply.NextText = ""
	report.Next = reply.Next
	report.Problem = ""
	if err != nil {
		report.Problem = err.Error()
	}
	return err
}

// load puts a secret file that was just read into use: if its secrets have changed, the NameNode reloads them. It
// notes them in the next report. Clients follow the file by themselves.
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
		// Keep the existing certificate: without the leader's reply, a new one would lack the chain.
		return dfs.Errorf(dfs.Unavailable, "the leader has not said which secret is in use")
	}
	file, err := serverdir.ReadSecretFile(f.file)
	if err != nil {
		return err
	}
	issuer := credential.Issuer{Now: now, ClusterTime: f.reply.Time}
	active := f.reply.Active // the first is in use; empty until a leader has replied
	for _, secret := range file.All {
		fingerprint := secret.Fingerprint()
		if len(active) > 0 && fingerprint == active[0] { // the secret in use goes first, and signs
			issuer.Secrets = slices.Insert(issuer.Secrets, 0, secret)
		} else if !slices.Contains(f.reply.Dropped, fingerprint) {
			issuer.Secrets = append(issuer.Secrets, secret)
		}
	}
	if len(active) > 0 && !slices.Contains(file.Fingerprints(), active[0]) {
		return fmt.Errorf("%s lacks secret %s, which the cluster uses; copy the secret file from another server", f.file, active[0].Short())
	}
	for _, text := range f.reply.Chain {
		der, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return errors.New("the leader's chain of CAs cannot be read")
		}
		issuer.Lineage = append(issuer.Lineage, der)
	}
	if end := f.reply.ChainEnd; end != "" { // for portRelay.issue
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
