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
	// commandTimeout is how long a rotation stays open after the last request of 'dfs admin secret rotate'. It
	// is longer than the waits within one request.
	commandTimeout = 30 * time.Second
	maxProblem     = 500 // bytes of a server's problem that are kept
)

// servers is what a leader knows of the servers' secret files in one term. It is never stored, and
// so a new secret reaches neither the log nor a snapshot.
type servers struct {
	mu                 sync.Mutex
	reports            map[dfs.NodeID]report
	began, requestedAt time.Time // the first and the last request of 'dfs admin secret rotate'
	offer              *offer    // nil for none
}

// report is what a server has last said about its secret file, and when.
type report struct {
	protocol.SyncSecretRequest
	at time.Time
}

// offer is a new secret that is being distributed to the servers. A server removes it from its file again when the
// leader no longer offers it. So once its use has been proposed, it stays on offer until another secret is in use or
// the term ends.
type offer struct {
	next     credential.Secret
	name     dfs.Fingerprint // of next
	replaces dfs.Fingerprint // the secret that was in use when the offer was made
	proposed bool            // the command that puts next into use may be in the log
}

// serversOfTerm returns the servers' reports of the current term. It first waits until the state has everything that
// earlier leaders committed.
func (s *Security) serversOfTerm(ctx context.Context) (*servers, error) {
	term := s.Raft.LeaderTerm()
	if err := s.State.ReadIndex(ctx); err != nil {
		return nil, err
	}
	s.termMu.Lock()
	defer s.termMu.Unlock()
	if term == 0 || term != s.Raft.LeaderTerm() {
		return nil, api.NotLeader()
	}
	if term != s.term {
		s.term = term
		s.servers = &servers{reports: make(map[dfs.NodeID]report)}
	}
	return s.servers, nil
}

// rotating tells whether 'dfs admin secret rotate' has sent a request recently. The caller holds mu.
func (v *servers) rotating() bool { return time.Since(v.requestedAt) < commandTimeout }

// currentOffer returns the offer, or nil. It first forgets an offer that is outdated or abandoned. The caller holds
// mu, and has read the policy while holding it.
func (v *servers) currentOffer(policy *access.Policy) *offer {
	if v.offer == nil {
		return nil
	}
	outdated := v.offer.replaces != policy.InUse() // the offered secret, or another one, has come into use
	abandoned := !v.offer.proposed && !v.rotating()
	if outdated || abandoned {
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
	servers, err := s.serversOfTerm(c.Context())
	if err != nil {
		return api.Reply{}, err
	}
	now := s.Guard.Time().UTC()
	servers.mu.Lock()
	defer servers.mu.Unlock()
	policy := s.Guard.Keyring().Policy
	reply := protocol.SyncSecretReply{Chain: chainOf(policy), Rotating: servers.rotating(), Time: now}
	// The chain has the certificates of the newest secrets. The secret before those has signed the oldest of them.
	end := len(policy.Secrets) - len(reply.Chain) - 1
	if len(reply.Chain) > 0 && end >= 0 {
		reply.ChainEnd = policy.Secrets[end].Certificate
	}
	for _, used := range slices.Backward(policy.Secrets) {
		if !used.Dropped {
			reply.Active = append(reply.Active, used.Fingerprint)
		} else if slices.Contains(request.Held, used.Fingerprint) {
			reply.Dropped = append(reply.Dropped, used.Fingerprint)
		}
	}
	o := servers.currentOffer(policy)
	if o != nil {
		reply.Next = o.name
	}
	if enrolment, _ := policy.Node(request.ID); enrolment.Key == "" {
		return api.OK(reply), nil // the server is still joining, or is locked out
	}
	problem := dfs.Printable(request.Problem[:min(len(request.Problem), maxProblem)])
	request.Problem = strings.Clone(problem) // a substring would keep the whole text in memory
	servers.reports[request.ID] = report{request, time.Now()}
	lacksOffer := o != nil && !slices.Contains(request.Held, o.name)
	if lacksOffer && servers.rotating() {
		s.Logger.Info("the new secret is sent to a server", "server", request.ID, "address", c.RemoteAddr, "fingerprint", o.name.Short())
		c.Subject = string(request.ID)
		reply.NextText = o.next.Text()
	}
	return api.OK(reply), nil
}

// chainOf returns the certificates of the latest CAs, the newest first, each signed by the CA before it. The chain
// stops before a self-signed CA. Together with the CA that it leads to, it has at most credential.MaxLineage members.
func chainOf(policy *access.Policy) (chain []string) {
	for _, used := range slices.Backward(policy.Secrets) {
		if len(chain) == credential.MaxLineage-1 || !isEndorsed(used) {
			break
		}
		chain = append(chain, used.Certificate)
	}
	return chain
}

// isEndorsed tells whether a secret's CA certificate was signed by another CA, and not by itself.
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
// stop. A server that has not reported to this leader passes, because it looks like a separate DataNode, which needs
// no new secret. If the gateway of such a server then stops, the cluster's status shows that.
func (s *Security) serversHave(ctx context.Context, wanted dfs.Fingerprint) error {
	servers, err := s.serversOfTerm(ctx)
	if err != nil {
		return err
	}
	policy := s.Guard.Keyring().Policy
	nodes := s.takingPart(policy)
	servers.mu.Lock()
	defer servers.mu.Unlock()
	for _, node := range nodes {
		report, reported := servers.reports[node.ID]
		switch {
		case !reported: // it passes, as said above
		case !slices.Contains(report.Held, wanted):
			return dfs.Errorf(dfs.Conflict, "server %s does not have secret %s, and its gateway would stop: add the line to its secret file, or let 'dfs admin secret rotate' do the whole rotation", nameOf(node), wanted.Short())
		case report.Added == wanted && policy.NeverUsed(wanted): // an offer, which the servers may be removing again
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
