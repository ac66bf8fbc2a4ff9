package server

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// The end of a first start: what a new cluster gets, and what the operator is told.

const (
	firstKey       = "admin"
	firstBucket    = "data"
	firstTokenLife = time.Hour
)

// publish keeps the env file up to date. At the first start it fails until the server works. Then it initializes a
// new cluster, prints the welcome message, and sets Record.Welcomed.
func (s *server) publish(ctx context.Context) error {
	if !s.serving || !s.access.keyKnown {
		return nil
	}
	if s.record.Welcomed {
		return s.access.writeEnv(s.record, *s.members.Load())
	}
	status, err := admin.New(s.client).Status(ctx)
	if err != nil {
		return err
	}
	if err := s.checkWorking(&status); err != nil {
		return err
	}
	if s.record.Founder {
		if err := s.initCluster(ctx, &status); err != nil {
			return err
		}
	}
	if err := s.access.lookUpKey(ctx); err != nil { // a founder may have made it just now
		return err
	}
	token, err := s.firstToken(ctx)
	if err != nil {
		return err
	}
	if err := s.access.writeEnv(s.record, *s.members.Load()); err != nil {
		return err
	}
	s.welcome(&status, token)
	s.record.Welcomed = true
	return s.dir.Save(s.record)
}

// checkWorking returns nil if this server is a full part of its cluster, and otherwise an error that says what is
// missing.
func (s *server) checkWorking(status *health.Status) error {
	r := s.record
	hasDataNode := slices.ContainsFunc(status.DataNodes, func(n health.DataNode) bool {
		return n.ID == string(r.DataNodeID) && hasStarted(n)
	})
	hasVote := slices.ContainsFunc(status.NameNodes, func(n health.NameNode) bool {
		return n.ID == string(r.NameNodeID) && n.Role != admin.RoleNonvoter
	})
	switch {
	case !hasDataNode:
		return dfs.Errorf(dfs.Unavailable, "the DataNode is not in service yet")
	case hasVote:
		return nil
	case s.voter.hasNameNode():
		return dfs.Errorf(dfs.Unavailable, "the NameNode is not a voter yet")
	case r.Voters > 0 && isFillingVacancy(status):
		return dfs.Errorf(dfs.Unavailable, "the leader is still choosing its voters")
	}
	return nil
}

// hasStarted tells whether a DataNode is up, and either takes writes or has a reason not to that waiting will not cure.
func hasStarted(n health.DataNode) bool {
	if n.State == admin.StateDown || n.State == admin.StateSuspect {
		return false
	}
	hasLastingReason := n.Reason != "" && n.Reason != "reading" // "reading": it is still starting
	return n.Writable || hasLastingReason || n.Service != admin.InService
}

// isFillingVacancy tells whether the Raft group has too few voters, and a server is on its way to a vote.
func isFillingVacancy(status *health.Status) bool {
	voters := 0
	for _, n := range status.NameNodes {
		if n.Role != admin.RoleNonvoter {
			voters++
		}
	}
	joining := slices.ContainsFunc(status.NameNodes, func(n health.NameNode) bool { return n.Role == admin.RoleNonvoter && n.Reachable })
	if status.Votes == nil || voters >= status.Votes.Wanted {
		return false
	}
	return status.Votes.Invited != "" || joining
}

// initCluster finalizes a new cluster's feature level, and creates its first key and its first bucket. It can be
// repeated.
func (s *server) initCluster(ctx context.Context, status *health.Status) error {
	operator := admin.New(s.client)
	// A NameNode finalizes a new cluster by itself, but after a restart it no longer knows that the cluster is new.
	if status.Level < fsm.MaxLevel {
		if _, err := operator.Finalize(ctx); err != nil {
			return err
		}
	}
	if !status.Servers {
		return dfs.Errorf(dfs.Unavailable, "the leader has not marked the cluster as one of servers yet")
	}
	if err := s.awaitRequirement(ctx); err != nil {
		return err
	}
	if err := s.applyEncryptTraffic(ctx, status); err != nil {
		return err
	}
	_, err := operator.AddKey(ctx, admin.Key{ID: firstKey, Grants: []string{"admin"}})
	if err != nil && !errors.Is(err, client.ErrExists) {
		return err
	}
	return s.makeBucket(ctx, firstBucket)
}

func (s *server) makeBucket(ctx context.Context, name string) error {
	return s.client.MkdirAll(ctx, path.Join(s.config.S3().Root, name))
}

// firstToken creates the join token that --init prints, and saves it in the directory. On any other server it returns
// a zero token.
func (s *server) firstToken(ctx context.Context) (admin.Token, error) {
	if !s.record.Founder || len(s.flags.peers) > 0 {
		return admin.Token{}, nil
	}
	token, err := admin.New(s.client).AddToken(ctx, firstTokenLife)
	if err != nil {
		return token, err
	}
	return token, s.dir.Write(serverdir.JoinToken, []byte(token.Text+"\n"))
}

// welcome tells the operator, once, how to go on. Only the founder prints credentials.
func (s *server) welcome(status *health.Status, token admin.Token) {
	env := dfs.ShellQuote(s.dir.File(serverdir.Env))
	dashboard := s.plan.self.URL()
	if s.flags.quiet {
		s.logger.Info("this server is ready", "id", s.record.DataNodeID, "s3", s.plan.s3Endpoint, "dashboard", dashboard+"/", "env", s.dir.File(serverdir.Env))
		return
	}
	text := fmt.Sprintf("\nServer %s is ready. Machines in its cluster: %d.\n\n  S3          %s\n", s.record.DataNodeID, len(status.DataNodes), s.plan.s3Endpoint)
	if s.record.Founder {
		text += fmt.Sprintf("  access key  %s\n  secret key  %s\n  bucket      %s\n", firstKey, s.access.key, firstBucket)
	}
	text += fmt.Sprintf("  dashboard   %s/ (log in with the secret key)\n  CA          %s\n\nFor dfs and aws, in another terminal:\n  . %s\n", dashboard, s.dir.File(serverdir.CA), env)
	if token.Text != "" {
		text += fmt.Sprintf("\nFiles survive the loss of a machine once there are three. On each other one, within an hour:\n  echo %s | dfs server --join - --dir %s\n", token.Text, dfs.ShellQuote(s.flags.dir))
	}
	fmt.Fprintln(*s.console.Stdout, text)
}
