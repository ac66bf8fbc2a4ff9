package security

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// This file rotates the secret of a cluster of servers. 'dfs admin secret rotate' repeats its request, and each
// request advances as far as it can through these steps. servers.go has the reports and the offer.
//
//  1. Check: all servers report on their secret files, and can follow a rotation.
//  2. Distribute: a new secret is offered until every server has it, and is then put into use.
//  3. Switch: once every gateway has a certificate from the new secret, the old secret is dropped.
//  4. Retire: the servers remove the old secret from their files.

const (
	// reportTimeout is how long a DataNode that is up may go without a server's report.
	reportTimeout = 20 * time.Second
	byHand        = "rotate by hand, as docs/runbooks/secret.md says"
)

// rotation is one request of 'dfs admin secret rotate'. It finds its step from the policy and the
// servers' reports alone, so any leader can go on from wherever a rotation was interrupted.
type rotation struct {
	*Security
	shared  *servers // the reports and the secret on offer, which all requests of the term share
	request protocol.RotateRequest

	// The copies that refresh makes.
	nodes   []protocol.NodeInfo // the DataNodes of the servers that take part
	reports map[dfs.NodeID]report
	began   time.Time       // when the first request of this rotation arrived
	offered dfs.Fingerprint // the secret on offer; "" for none
}

// rotateSecret advances a rotation, and tells the caller the step that it has reached.
func (s *Security) rotateSecret(c *api.Request) (api.Reply, error) {
	r := &rotation{Security: s}
	err := c.Decode(&r.request)
	if err != nil {
		return api.Reply{}, err
	}
	if r.shared, err = s.serversOfTerm(c.Context()); err != nil {
		return api.Reply{}, err
	}
	// Determine Old, the secret to replace. It is empty in the first request, and later requests repeat the response.
	policy := s.Guard.Keyring().Policy
	switch previous := undropped(policy); {
	case r.request.Old != "" && policy.NeverUsed(r.request.Old):
		return api.Reply{}, dfs.Errorf(dfs.Invalid, "this cluster has never used the secret that the request calls old")
	case r.request.Old != "": // keep it
	case previous != "" && !r.request.NewCA: // an interrupted rotation is completed
		r.request.Old = previous
	default:
		r.request.Old = policy.InUse()
	}
	c.Subject = r.request.Old.Short()
	step, waiting, err := r.advance(c.Context())
	if step == protocol.RotationDone || dfs.CodeOf(err) == dfs.Conflict {
		// The rotation has finished or was refused, so withdraw the offer; see currentOffer.
		r.shared.mu.Lock()
		r.shared.requestedAt = time.Time{}
		r.shared.mu.Unlock()
	}
	policy = s.Guard.Keyring().Policy
	newCA := len(chainOf(policy)) == 0 // no earlier CA has signed the CA in use
	reply := protocol.RotateReply{Old: r.request.Old, InUse: policy.InUse(), NewCA: newCA, Step: step, Waiting: waiting}
	return api.OK(reply), err
}

// undropped returns the previous secret if it has not been dropped yet, and else "".
func undropped(policy *access.Policy) dfs.Fingerprint {
	if n := len(policy.Secrets); n > 1 && !policy.Secrets[n-2].Dropped {
		return policy.Secrets[n-2].Fingerprint
	}
	return ""
}

// advance performs the steps that are possible now. It returns the step that the rotation is at, and the servers
// that it waits for. The end of a rotation comes first in the code, so that an unfinished rotation is completed
// before a new secret is offered.
func (r *rotation) advance(ctx context.Context) (step string, waiting []dfs.NodeID, err error) {
	policy := r.refresh()
	inUse := policy.InUse()
	if err := r.checkCluster(policy); err != nil {
		return "", nil, err
	}
	waiting, err = r.checkServers(inUse)
	if err != nil || len(waiting) > 0 {
		return protocol.RotationCheck, waiting, err
	}
	if previous := undropped(policy); previous != "" {
		waiting = r.waitingFor(func(report report) bool { return report.Issuer == inUse })
		if len(waiting) == 0 {
			waiting, err = r.drop(ctx, previous, inUse)
		}
		if err != nil || len(waiting) > 0 {
			return protocol.RotationSwitch, waiting, err
		}
	}
	if waiting = r.awaitRetired(ctx, inUse); len(waiting) > 0 {
		return protocol.RotationRetire, waiting, nil
	}
	if inUse != r.request.Old { // the old secret has been replaced
		return protocol.RotationDone, nil, nil
	}
	o := r.makeOffer(inUse)
	waiting = r.waitingFor(func(report report) bool { return slices.Contains(report.Held, o.name) })
	if len(waiting) == 0 {
		waiting, err = r.use(ctx, o)
	}
	if err != nil || len(waiting) > 0 {
		return protocol.RotationDistribute, waiting, err
	}
	return protocol.RotationSwitch, nil, nil
}

// refresh updates r's copies of what is known about the servers, keeps the rotation from timing out, and returns the
// current policy.
func (r *rotation) refresh() *access.Policy {
	r.nodes = r.takingPart(r.Guard.Keyring().Policy)
	r.shared.mu.Lock()
	defer r.shared.mu.Unlock()
	policy := r.Guard.Keyring().Policy // read again, because currentOffer needs a policy that was read under mu
	if o := r.shared.currentOffer(policy); o != nil {
		r.offered = o.name
	}
	if !r.shared.rotating() {
		r.shared.began = time.Now()
	}
	r.shared.requestedAt = time.Now()
	r.began = r.shared.began
	r.reports = maps.Clone(r.shared.reports)
	return policy
}

// waitingFor returns the servers whose reports do not satisfy done.
func (r *rotation) waitingFor(done func(report) bool) (waiting []dfs.NodeID) {
	for _, node := range r.nodes {
		if !done(r.reports[node.ID]) {
			waiting = append(waiting, node.ID)
		}
	}
	return waiting
}

// checkCluster refuses a rotation in a cluster of separate daemons. It also refuses one that would invalidate the
// oldest keys and CA files, unless the request accepts that.
func (r *rotation) checkCluster(policy *access.Policy) error {
	if !r.InServer {
		return dfs.Errorf(dfs.Conflict, "this cluster runs separate daemons, which do not write their secret files; %s", byHand)
	}
	notYetReplaced := r.request.Old == policy.InUse()
	chainFull := len(chainOf(policy)) == credential.MaxLineage-1
	expiryAccepted := r.request.NewCA || r.request.ExpireOldest
	if notYetReplaced && chainFull && !expiryAccepted {
		oldest := policy.Secrets[max(0, len(policy.Secrets)-credential.MaxLineage)].Fingerprint
		return dfs.Errorf(dfs.Conflict, "a ca.pem or a key lasts %d rotations, and this one would end those handed out under secret %s; give their holders the current ca.pem and what 'dfs admin key show' prints, and repeat with --expire-oldest", credential.MaxLineage-1, oldest.Short())
	}
	return nil
}

// checkServers refuses a rotation that some server or NameNode cannot follow. It returns the servers that have not
// reported since the rotation began.
func (r *rotation) checkServers(inUse dfs.Fingerprint) (waiting []dfs.NodeID, err error) {
	var nameNodes []dfs.NodeID
	for _, node := range r.nodes {
		report, name := r.reports[node.ID], nameOf(node)
		otherVersion := node.Version != "" && node.Version != dfs.Version
		silence := min(time.Since(report.at), time.Since(r.began)) // counted from the start of the rotation at most
		switch {
		case node.State == protocol.StateDown:
			return nil, dfs.Errorf(dfs.Conflict, "server %s is down, and would be locked out; start it, or remove it with 'dfs admin server remove %s', and repeat this", name, node.ID)
		// A server of another version that has never reported gets only half the time.
		case report.at.IsZero() && otherVersion && time.Since(r.began) > reportTimeout/2:
			return nil, dfs.Errorf(dfs.Conflict, "%s runs version %s, which cannot fetch a new secret; upgrade it, or %s", name, node.Version, byHand)
		case silence > reportTimeout:
			return nil, dfs.Errorf(dfs.Conflict, "%s does not report its secret file. If it is a server, see 'dfs status' and its log, and repeat this; if it is a separate DataNode or of an earlier build, make it a current server, or %s", name, byHand)
		case report.at.Before(r.began): // its report is older than the rotation
			waiting = append(waiting, node.ID)
		case report.Problem != "" && report.Next == r.offered: // it has failed to follow the present offer
			return nil, dfs.Errorf(dfs.Conflict, "server %s cannot follow the rotation: %s; correct that and repeat this, or %s", name, report.Problem, byHand)
		case !slices.Contains(report.Held, inUse):
			return nil, dfs.Errorf(dfs.Conflict, "server %s does not have secret %s, which is in use; copy the secret file of another server to it, and repeat this", name, inUse.Short())
		}
		nameNodes = append(nameNodes, report.NameNode)
	}
	members, err := r.Members()
	if err != nil || len(waiting) > 0 {
		return waiting, err
	}
	for _, member := range members {
		if !slices.Contains(nameNodes, member.ID) {
			return nil, dfs.Errorf(dfs.Conflict, "NameNode %s belongs to no running server, and would be locked out; make it a server, remove it with 'dfs admin remove %[1]s', or %s", member.ID, byHand)
		}
	}
	return nil, nil
}

// makeOffer returns the offer of the secret that is to replace the one in use. If there is no offer yet, it
// generates a new secret.
func (r *rotation) makeOffer(inUse dfs.Fingerprint) *offer {
	r.shared.mu.Lock()
	defer r.shared.mu.Unlock()
	if r.shared.currentOffer(r.Guard.Keyring().Policy) == nil {
		next := credential.NewSecret()
		r.shared.offer = &offer{next: next, name: next.Fingerprint(), replaces: inUse}
	}
	return r.shared.offer
}

// use puts the offered secret into use. If some DataNodes do not know it yet, it returns those instead.
func (r *rotation) use(ctx context.Context, o *offer) (waiting []dfs.NodeID, err error) {
	if err := r.allHave(ctx, o.name); err != nil {
		return nil, err
	}
	if waiting = r.awaitNodes(ctx); len(waiting) > 0 {
		return waiting, nil
	}
	signer, hasOldSecret := r.Guard.Keyring().Secret(o.replaces)
	if r.request.NewCA {
		signer = o.next // the new CA signs itself, so no chain leads back to the old one
	}
	command, err := useCommand(signer, o.next, o.replaces)
	if err != nil {
		return nil, err
	}
	// The term may have changed during the waits above, and an offer is valid only in its own term.
	current, err := r.serversOfTerm(ctx)
	if err != nil {
		return nil, err
	}
	if !hasOldSecret || !r.markProposed(current, o) {
		return r.waitingFor(func(report) bool { return false }), nil // all servers: the next request starts anew
	}
	r.Logger.Info("the secret is rotated", "old", o.replaces.Short(), "new", o.name.Short(), "new_ca", r.request.NewCA)
	_, err = r.State.Propose(ctx, command, fsm.RequestInfo{})
	return nil, err
}

// markProposed keeps o on offer from now on, because its use is about to be proposed. It returns false if o is no
// longer the current offer.
func (r *rotation) markProposed(current *servers, o *offer) bool {
	current.mu.Lock()
	defer current.mu.Unlock()
	if current.currentOffer(r.Guard.Keyring().Policy) != o {
		return false
	}
	o.proposed = true
	return true
}

// drop drops the previous secret. If some DataNodes still depend on it, it returns those instead.
func (r *rotation) drop(ctx context.Context, previous, inUse dfs.Fingerprint) (waiting []dfs.NodeID, err error) {
	if err := cmp.Or(r.allHave(ctx, inUse), r.reseal(ctx)); err != nil {
		return nil, err
	}
	if waiting = r.awaitNodes(ctx); len(waiting) > 0 {
		return waiting, nil
	}
	if _, err := r.State.Propose(ctx, &fsm.DropSecret{Fingerprint: previous}, fsm.RequestInfo{}); err != nil {
		return nil, err
	}
	// Wait until the other daemons that can be reached have stopped accepting the dropped secret.
	_, err = r.askMembers(ctx)
	r.awaitNodes(ctx)
	return nil, err
}

// awaitRetired returns the servers whose secret files still contain earlier secrets. It waits up to nodeTimeout for
// them, because the caller's credential may have ended with the old secret, so that it can send no further request.
func (r *rotation) awaitRetired(ctx context.Context, inUse dfs.Fingerprint) (waiting []dfs.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	for {
		// A server reports the new secret as Added until it has removed the earlier secrets.
		waiting = r.waitingFor(func(report report) bool { return report.Added != inUse })
		if len(waiting) == 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return waiting
		case <-time.After(nodePoll):
			r.refresh()
		}
	}
}
