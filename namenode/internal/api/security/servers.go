package security

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

const (
	// commandTimeout is how long a rotation stays open after the last request of its command. It
	// outlasts the waits within one request.
	commandTimeout = 30 * time.Second
	maxProblem     = 500 // bytes of a server's problem that are kept
)

// servers is what a leader knows of the servers' secret files in one term. It is never stored, and
// so a new secret reaches neither the log nor a snapshot.
type servers struct {
	mu                 sync.Mutex
	reports            map[dfs.NodeID]report
	began, requestedAt time.Time // the first and the last request of the rotation's command
	offer              *offer    // nil for none
}

type report struct {
	protocol.SyncSecretRequest
	at time.Time
}

// offer is a new secret that is being distributed to the servers. A server removes it from its file again when the
// leader no longer offers it. So once its use has been proposed, it stays on offer until another secret is in use or
// the term ends.
type offer struct {
	next           credential.Secret
	name, replaces dfs.Fingerprint // of next, and of the secret in use
	proposed       bool            // the command to use it may be in the log
}

// serversOfTerm returns the servers' reports of the current term. It first waits until the state has everything that
// earlier leaders committed.
func (s *Security) serversOfTerm(ctx context.Context) (*servers, error) {
	term := s.Raft.LeaderTerm()
	if err := s.State.ReadIndex(ctx); err != nil {
		return nil, err
	}
	s.changingTerm.Lock()
	defer s.changingTerm.Unlock()
	if term == 0 || term != s.Raft.LeaderTerm() {
		return nil, api.NotLeader()
	}
	if term != s.term {
		s.term, s.servers = term, &servers{reports: make(map[dfs.NodeID]report)}
	}
	return s.servers, nil
}

// rotating tells whether 'dfs admin secret rotate' has sent a request recently. The caller holds mu.
func (v *servers) rotating() bool { return time.Since(v.requestedAt) < commandTimeout }

// currentOffer returns the offer, or nil. It first forgets an offer that is in use by now, or was abandoned. The
// caller holds mu, and has read the policy while holding it.
func (v *servers) currentOffer(policy *access.Policy) *offer {
	if o := v.offer; o != nil && (o.replaces != policy.InUse() || !o.proposed && !v.rotating()) {
		v.offer = nil
	}
	return v.offer
}

// syncSecret takes a server's report, and tells it what its secret file and its certificate should be.
func (s *Security) syncSecret(c *api.Request) (api.Reply, error) {
	var request protocol.SyncSecretRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if c.Peer.Role == "" || c.By.Key != "" {
		return api.Reply{}, dfs.Errorf(dfs.Forbidden, "this is for servers, which have the secret of the cluster; no key can do it")
	}
	v, err := s.serversOfTerm(c.Context())
	if err != nil {
		return api.Reply{}, err
	}
	now := s.Guard.Time().UTC()
	v.mu.Lock()
	defer v.mu.Unlock()
	policy := s.Guard.Keyring().Policy
	reply := protocol.SyncSecretReply{Chain: chainOf(policy), Rotating: v.rotating(), Time: now}
	// The chain ends at the CA that has signed its last certificate.
	if end := len(policy.Secrets) - len(reply.Chain) - 1; len(reply.Chain) > 0 && end >= 0 {
		reply.ChainEnd = policy.Secrets[end].Certificate
	}
	for _, used := range slices.Backward(policy.Secrets) {
		if !used.Dropped {
			reply.Active = append(reply.Active, used.Fingerprint)
		} else if slices.Contains(request.Held, used.Fingerprint) {
			reply.Dropped = append(reply.Dropped, used.Fingerprint)
		}
	}
	o := v.currentOffer(policy)
	if o != nil {
		reply.Next = o.name
	}
	if enrolment, _ := policy.Node(request.ID); enrolment.Key == "" {
		return api.OK(reply), nil // it is still joining, or locked out
	}
	request.Problem = strings.Clone(dfs.Printable(request.Problem[:min(len(request.Problem), maxProblem)]))
	v.reports[request.ID] = report{request, time.Now()}
	if o != nil && v.rotating() && !slices.Contains(request.Held, o.name) {
		s.Logger.Info("the new secret is sent to a server", "server", request.ID, "address", c.RemoteAddr, "fingerprint", o.name.Short())
		c.Subject, reply.NextText = string(request.ID), o.next.Text()
	}
	return api.OK(reply), nil
}

// chainOf returns the certificates that lead from the CA in use back to the last CA that no other has signed. The
// chain is limited by credential.MaxLineage, like the one by which keys recognize their cluster.
func chainOf(policy *access.Policy) (chain []string) {
	for _, used := range slices.Backward(policy.Secrets) {
		if len(chain) == credential.MaxLineage-1 || !isEndorsed(used) {
			break
		}
		chain = append(chain, used.Certificate)
	}
	return chain
}

// isEndorsed tells whether the CA of another secret has signed that of this one.
func isEndorsed(used access.Secret) bool {
	der, err := base64.StdEncoding.DecodeString(used.Certificate)
	if err != nil {
		return false
	}
	certificate, err := x509.ParseCertificate(der)
	return err == nil && certificate.Issuer.CommonName != certificate.Subject.CommonName
}

// takingPart returns the DataNodes that a rotation must not leave behind: all that are not locked out.
func (s *Security) takingPart(policy *access.Policy) []protocol.NodeInfo {
	return slices.DeleteFunc(s.DescribeNodes().Nodes, func(node protocol.NodeInfo) bool {
		enrolment, known := policy.Node(node.ID)
		return known && enrolment.Key == ""
	})
}

// serversHave refuses a step of a manual rotation if a server lacks the wanted secret, because its gateway would
// stop. A server that has not reported to this leader passes: it cannot be told from a separate DataNode, which
// needs no new secret. The status reports its gateway afterwards.
func (s *Security) serversHave(ctx context.Context, wanted dfs.Fingerprint) error {
	v, err := s.serversOfTerm(ctx)
	if err != nil {
		return err
	}
	policy := s.Guard.Keyring().Policy
	nodes := s.takingPart(policy)
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, node := range nodes {
		switch r, known := v.reports[node.ID]; {
		case known && !slices.Contains(r.Held, wanted):
			return dfs.Errorf(dfs.Conflict, "server %s does not have secret %s, and its gateway would stop: add the line to its secret file, or let 'dfs admin secret rotate' do the whole rotation", nameOf(node), wanted.Short())
		case known && r.Added == wanted && policy.NeverUsed(wanted): // the servers may be removing it
			return dfs.Errorf(dfs.Conflict, "secret %s was added by 'dfs admin secret rotate'; repeat that command", wanted.Short())
		}
	}
	return nil
}

// nameOf names a server in a sentence.
func nameOf(node protocol.NodeInfo) string {
	if host := dfs.HostOf(node.URL); host != string(node.ID) {
		return string(node.ID) + " (" + host + ")"
	}
	return string(node.ID)
}
