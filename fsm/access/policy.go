package access

import (
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxSecrets    = 128 // secrets of the cluster that are remembered
	maxEnrolments = 4096
	maxWaiting    = 4 // keys that wait to be allowed for one DataNode ID
)

// Policy is how a cluster is secured. A Policy never changes: its methods return a new one,
// so a NameNode can use it without a lock, and sees a change by the pointer.
type Policy struct {
	Required  bool        // nobody is served without credentials
	Encrypted bool        // chunks travel only over TLS
	Epoch     uint64      // of access tokens
	Secrets   []Secret    // all that the cluster has had; the last is in use
	Nodes     []Enrolment // the keys of the DataNodes
	Tokens    []Token     // for joining servers; a token yields the secret, so Use and Drop end all tokens

	EncryptedAtRest bool // nodes with plain directories are refused
}

// Secret is what everybody may know of a secret of the cluster.
type Secret struct {
	Fingerprint dfs.Fingerprint
	Certificate string // of its CA, signed by the secret before it or by itself; DER in base64
	Dropped     bool   // it is no longer accepted
}

// Enrolment says which key speaks for a DataNode: the one that came first.
type Enrolment struct {
	ID      dfs.NodeID
	Key     dfs.Fingerprint   // "" when the DataNode is locked out
	Waiting []dfs.Fingerprint // the last other keys that have asked for this ID
}

// InUse returns the secret that signs, "" when the cluster has none.
func (p *Policy) InUse() dfs.Fingerprint {
	if len(p.Secrets) == 0 {
		return ""
	}
	return p.Secrets[len(p.Secrets)-1].Fingerprint
}

func (p *Policy) secret(f dfs.Fingerprint) int {
	return slices.IndexFunc(p.Secrets, func(s Secret) bool { return s.Fingerprint == f })
}

// NeverUsed tells whether Use would take a secret.
func (p *Policy) NeverUsed(f dfs.Fingerprint) bool { return p.secret(f) < 0 }

// Use makes secret the one that signs, in the place of previous. If lost says that previous was lost, all
// earlier secrets are dropped. No secret is used twice: its successor would have to vouch for it, and a thief
// could show that certificate after the successor was dropped.
func (p *Policy) Use(secret Secret, previous dfs.Fingerprint, lost bool) (*Policy, error) {
	switch {
	case p.InUse() == secret.Fingerprint:
		return p, nil
	case p.InUse() != previous:
		return nil, dfs.Errorf(dfs.Conflict, "somebody has changed the secret meanwhile; see 'dfs admin secure status'")
	case !p.NeverUsed(secret.Fingerprint):
		return nil, dfs.Errorf(dfs.Conflict, "secret %s was in use before, and there is no way back to it; make another with 'dfs secret new'", secret.Fingerprint.Short())
	}
	next := *p
	next.Secrets = slices.Clone(p.Secrets[max(0, len(p.Secrets)+1-maxSecrets):]) // a full list forgets its oldest
	for i := range next.Secrets {
		next.Secrets[i].Dropped = next.Secrets[i].Dropped || lost
	}
	next.Secrets, next.Tokens = append(next.Secrets, secret), nil
	return &next, nil
}

// Drop ends a secret that was in use, and all before it, because each secret has signed the certificate of the next.
func (p *Policy) Drop(f dfs.Fingerprint) (*Policy, error) {
	last := p.secret(f)
	switch {
	case last < 0:
		return nil, dfs.Errorf(dfs.Conflict, "secret %s was never in use; remove its line from the secret files, and send SIGHUP", f.Short())
	case f == p.InUse():
		return nil, dfs.Errorf(dfs.Conflict, "secret %s is in use; 'dfs admin secret use' another one first", f.Short())
	}
	next := *p
	next.Secrets, next.Tokens = slices.Clone(p.Secrets), nil
	for i := range last + 1 {
		next.Secrets[i].Dropped = true
	}
	// The join strings of the DataNodes that are locked out are worthless now, so their IDs are free. That holds
	// only if the secret was not dropped before.
	next.Nodes = slices.DeleteFunc(slices.Clone(p.Nodes), func(e Enrolment) bool { return e.Key == "" && !p.Secrets[last].Dropped })
	return &next, nil
}

// Node returns the enrolment of a DataNode, and whether there is one.
func (p *Policy) Node(id dfs.NodeID) (Enrolment, bool) {
	if i := slices.IndexFunc(p.Nodes, func(e Enrolment) bool { return e.ID == id }); i >= 0 {
		return p.Nodes[i], true
	}
	return Enrolment{ID: id}, false
}

func (p *Policy) with(e Enrolment) *Policy {
	next := *p
	next.Nodes = append(slices.DeleteFunc(slices.Clone(p.Nodes), func(old Enrolment) bool { return old.ID == e.ID }), e)
	return &next
}

// Enroll takes the key of a DataNode. Another key for a known ID waits for Allow.
func (p *Policy) Enroll(id dfs.NodeID, key dfs.Fingerprint) (*Policy, error) {
	e, known := p.Node(id)
	switch {
	case !known && len(p.Nodes) >= maxEnrolments:
		return nil, dfs.Errorf(dfs.OverLimit, "%d DataNodes have enrolled, which is as many as can be; use the ID of one that is gone", maxEnrolments)
	case !known: // the first key for an ID is trusted
		e.Key = key
	case e.Key != key && !slices.Contains(e.Waiting, key): // it waits; a full list forgets its oldest
		e.Waiting = append(slices.Clone(e.Waiting[max(0, len(e.Waiting)+1-maxWaiting):]), key)
	}
	return p.with(e), nil
}

// Allow makes a waiting key the key of a DataNode, in the place of the one before. digits is a prefix of the
// key's fingerprint. It may be empty only while a single key waits, because a stolen machine may ask for the
// same ID.
func (p *Policy) Allow(id dfs.NodeID, digits dfs.Fingerprint) (*Policy, error) {
	e, _ := p.Node(id)
	meant := slices.DeleteFunc(slices.Clone(e.Waiting), func(key dfs.Fingerprint) bool { return !strings.HasPrefix(string(key), string(digits)) })
	switch {
	case len(meant) == 0:
		return nil, dfs.Errorf(dfs.NotFound, "no such key waits to be let in as DataNode %s; start it first, and see 'dfs admin secure status'", id)
	case len(meant) > 1:
		return nil, dfs.Errorf(dfs.Conflict, "%d keys want to be DataNode %s; name the right one, from the log of the DataNode, with --key", len(meant), id)
	}
	return p.with(Enrolment{ID: id, Key: meant[0]}), nil
}

// Revoke locks a DataNode out. Whoever comes under its ID again waits for Allow.
func (p *Policy) Revoke(id dfs.NodeID) (*Policy, error) {
	if _, known := p.Node(id); !known {
		return nil, dfs.Errorf(dfs.NotFound, "no DataNode %s has enrolled; 'dfs admin secure status' lists them", id)
	}
	return p.with(Enrolment{ID: id}), nil
}

// Advance raises the epoch of access tokens. It never lowers it.
func (p *Policy) Advance(epoch uint64) *Policy {
	next := *p
	next.Epoch = max(p.Epoch, epoch)
	return &next
}

// Require closes the cluster to those without credentials, for good.
func (p *Policy) Require() *Policy {
	next := *p
	next.Required = true
	return &next
}

// Encrypt returns the policy under which chunks travel only over TLS, or the one under which they need not.
func (p *Policy) Encrypt(encrypted bool) *Policy {
	next := *p
	next.Encrypted = encrypted
	return &next
}
