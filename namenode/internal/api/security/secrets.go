package security

import (
	"cmp"
	"context"
	"encoding/base64"
	"maps"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// This file serves a manual rotation of the cluster's secret (useSecret, then dropSecret), and the switch from an
// open cluster to one that requires credentials.

const shortestFingerprint = 8 // the fewest digits of its fingerprint by which a request can name a secret

func (s *Security) getSecurity(c *api.Request) (api.Reply, error) {
	members, err := s.askMembers(c.Context())
	if err != nil {
		return api.Reply{}, err
	}
	k := s.Guard.Keyring()
	reply := protocol.SecurityReply{Required: k.Policy.Required, Secret: k.Policy.InUse(), NameNodes: members, DataNodes: s.describeNodes(k.Policy), EncryptTraffic: k.Policy.Encrypted}
	reply.CA, err = k.Issuer.Roots()
	return api.OK(reply), err
}

// describeNodes lists the DataNodes that are registered or enrolled, by ID.
func (s *Security) describeNodes(policy *access.Policy) []protocol.GuardedNode {
	down := make(map[dfs.NodeID]bool)
	for _, e := range policy.Nodes {
		down[e.ID] = true // unless it is registered and responds; see below
	}
	s.State.Read(func(state *fsm.State) {
		for _, node := range state.Nodes() {
			down[node.ID] = node.Liveness == fsm.Down
		}
	})
	nodes := []protocol.GuardedNode{}
	for _, id := range slices.Sorted(maps.Keys(down)) {
		e, known := policy.Node(id)
		nodes = append(nodes, protocol.GuardedNode{ID: id, Key: e.Key, Waiting: e.Waiting, LockedOut: known && e.Key == "", Down: down[id]})
	}
	return nodes
}

// allHave returns an error unless every NameNode confirms that it has the wanted secret.
func (s *Security) allHave(ctx context.Context, wanted dfs.Fingerprint) error {
	members, err := s.askMembers(ctx)
	for _, m := range members {
		switch {
		case m.Problem != "":
			return dfs.Errorf(dfs.Conflict, "NameNode %s cannot be asked for its secrets (%s): start it, or take it out with 'dfs admin remove %s'", m.ID, m.Problem, m.ID)
		case !m.Mode.HasSecret():
			return dfs.Errorf(dfs.Conflict, "NameNode %s has no secret: start it with -secret-file", m.ID)
		case !slices.Contains(m.Believed, wanted):
			return dfs.Errorf(dfs.Conflict, "NameNode %s does not have secret %s: add the line to its secret file, and send it SIGHUP", m.ID, wanted.Short())
		}
	}
	return err
}

// require makes the cluster require credentials, unless that would lock out one of its own daemons.
func (s *Security) require(c *api.Request) (api.Reply, error) {
	if c.ContentLength != 0 { // the body is optional, but must have no fields
		if err := c.Decode(&protocol.Empty{}); err != nil {
			return api.Reply{}, err
		}
	}
	policy := s.Guard.Keyring().Policy
	if err := s.allHave(c.Context(), policy.InUse()); err != nil {
		return api.Reply{}, err
	}
	for _, node := range s.describeNodes(policy) {
		if node.Key == "" && !node.Down && !node.LockedOut {
			return api.Reply{}, dfs.Errorf(dfs.Conflict, "DataNode %s has not enrolled: start it with -secret-file", node.ID)
		}
	}
	return s.changeEverywhere(c, new(fsm.RequireCredentials))
}

// requestedSecret decodes a request, and returns the secret that it names, either by its number in the secret file
// (from 1) or by a prefix of its fingerprint.
func (s *Security) requestedSecret(c *api.Request, k *api.Keyring) (dfs.Fingerprint, error) {
	var request protocol.SecretRequest
	if err := c.Decode(&request); err != nil {
		return "", err
	}
	known := k.File.Fingerprints()
	lines := len(known)
	for _, used := range k.Policy.Secrets {
		known = append(known, used.Fingerprint)
	}
	name := request.Secret // the number of a line, or the beginning of a fingerprint
	for i, f := range known {
		byNumber := i < lines && name == strconv.Itoa(i+1)
		byPrefix := len(name) >= shortestFingerprint && strings.HasPrefix(string(f), name)
		if byNumber || byPrefix {
			c.Subject = f.Short()
			return f, nil
		}
	}
	// The error does not quote request.Secret, which may be the secret itself.
	return "", dfs.Errorf(dfs.NotFound, "NameNode %s, the leader, does not have that secret: its file had %d when it was read; add the line on every NameNode, send each SIGHUP, and name the secret by its number or its fingerprint", s.Guard.ID, lines)
}

// useCommand returns the command that replaces the secret previous with next. The CA of signer signs the CA of next.
func useCommand(signer, next credential.Secret, previous dfs.Fingerprint) (*fsm.UseSecret, error) {
	der, err := signer.Endorse(next)
	return &fsm.UseSecret{Fingerprint: next.Fingerprint(), Previous: previous, Certificate: base64.StdEncoding.EncodeToString(der)}, err
}

// useSecret puts a secret into use once all NameNodes and servers have it, and seals all keys under it.
func (s *Security) useSecret(c *api.Request) (api.Reply, error) {
	k := s.Guard.Keyring()
	name, err := s.requestedSecret(c, k)
	if err != nil {
		return api.Reply{}, err
	}
	next, believed := k.Secret(name)
	if !believed {
		return api.Reply{}, dfs.Errorf(dfs.Conflict, "secret %s was dropped; make another with 'dfs secret new'", name.Short())
	}
	command, err := useCommand(k.Issuer.Secrets[0], next, k.Policy.InUse())
	if err := cmp.Or(err, s.allHave(c.Context(), name), s.serversHave(c.Context(), name)); err != nil {
		return api.Reply{}, err
	}
	// The DataNodes need the new secret's keys for access tokens before the first such token reaches them.
	s.awaitNodes(c.Context())
	response, err := s.changeEverywhere(c, command)
	if err != nil {
		return api.Reply{}, err
	}
	return response, s.reseal(c.Context())
}

// dropSecret ends the trust in an earlier secret for good.
func (s *Security) dropSecret(c *api.Request) (api.Reply, error) {
	name, err := s.requestedSecret(c, s.Guard.Keyring())
	if err != nil {
		return api.Reply{}, err
	}
	// Check again that all have the secret in use: a NameNode with an older file may have joined since useSecret.
	inUse := s.Guard.Keyring().Policy.InUse()
	if err := cmp.Or(s.allHave(c.Context(), inUse), s.serversHave(c.Context(), inUse)); err != nil {
		return api.Reply{}, err
	}
	// Nothing may stay sealed under the dropped secret, and the leader that ran useSecret may have died midway.
	if err := s.reseal(c.Context()); err != nil {
		return api.Reply{}, err
	}
	return s.changeEverywhere(c, &fsm.DropSecret{Fingerprint: name})
}

// reseal encrypts all stored secrets again, under the cluster's secret in use: those of keys, and those that
// resealTexts lists. It skips lost keys (see doc.go).
func (s *Security) reseal(ctx context.Context) error {
	k := s.Guard.Keyring()
	var keys []*access.Key
	s.State.Read(func(state *fsm.State) { keys = state.Keys() })
	var tasks errgroup.Group
	tasks.SetLimit(fsm.MaxGroup) // this many commands can share one log entry
	for _, key := range keys {
		_, usable := k.Secret(key.Secret.By)
		if !usable || key.Secret.By == k.Policy.InUse() {
			continue
		}
		tasks.Go(func() error {
			opened, err := k.Open(key)
			if err != nil {
				return err
			}
			sealed, err := k.Seal(key.ID, opened.Secret)
			if err == nil {
				_, err = s.State.Propose(ctx, &fsm.ResealKey{ID: key.ID, Generation: key.Generation, Secret: sealed}, fsm.RequestInfo{})
			}
			return err
		})
	}
	s.resealTexts(ctx, k, &tasks)
	return tasks.Wait()
}
