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

// Policy is how a cluster is secured; it is unrelated to S3 policies. A Policy never changes: its methods return a
// new one. So a NameNode can use it without a lock, and notices a change by comparing pointers.
type Policy struct {
	Required  bool        // nobody is served without credentials
	Encrypted bool        // chunks travel only over TLS
	Epoch     uint64      // of access tokens
	Secrets   []Secret    // all that the cluster has had; the last is in use
	Nodes     []Enrolment // the keys of the DataNodes
	Tokens    []Token     // a server that joins gets the secret for a token, so Use and Drop end all tokens

	EncryptedAtRest bool // nodes with unencrypted data directories are refused
}

// Secret is what everybody may know of a secret of the cluster.
type Secret struct {
	Fingerprint dfs.Fingerprint
	Certificate string // of its CA, signed by the secret before it or by itself; DER in base64
	Dropped     bool   // it is no longer accepted
}

// Enrolment says which key authenticates a DataNode: the first that enrolled under its ID, unless Allow replaced it.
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

// indexOfSecret returns the index of a secret in p.Secrets, or -1.
func (p *Policy) indexOfSecret(f dfs.Fingerprint) int {
	return slices.IndexFunc(p.Secrets, func(s Secret) bool { return s.Fingerprint == f })
}

// NeverUsed tells whether a secret is not among those that the cluster has had, as Use requires.
func (p *Policy) NeverUsed(f dfs.Fingerprint) bool { return p.indexOfSecret(f) < 0 }

// Use makes secret the one that signs, in the place of previous. If lost says that previous was lost, all
// earlier secrets are dropped.
//
// No secret is used twice. To go back from B to an earlier secret A, B would have to sign a certificate for A. A
// thief of A could then show that certificate even after B was dropped.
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
	next.Secrets = cloneLast(p.Secrets, maxSecrets-1) // leaves a place for the new secret
	if lost {
		for i := range next.Secrets {
			next.Secrets[i].Dropped = true
		}
	}
	next.Secrets = append(next.Secrets, secret)
	next.Tokens = nil
	return &next, nil
}

// cloneLast returns a copy of the last count elements of a list, or of all if it has fewer.
func cloneLast[T any](list []T, count int) []T { return slices.Clone(list[max(0, len(list)-count):]) }

// Drop ends a secret that was in use, and all before it, because each secret has signed the certificate of the next.
func (p *Policy) Drop(f dfs.Fingerprint) (*Policy, error) {
	last := p.indexOfSecret(f)
	switch {
	case last < 0:
		return nil, dfs.Errorf(dfs.Conflict, "secret %s was never in use; remove its line from the secret files, and send SIGHUP", f.Short())
	case f == p.InUse():
		return nil, dfs.Errorf(dfs.Conflict, "secret %s is in use; 'dfs admin secret use' another one first", f.Short())
	}
	next := *p
	next.Tokens = nil
	next.Secrets = slices.Clone(p.Secrets)
	for i := range last + 1 {
		next.Secrets[i].Dropped = true
	}
	// Dropping a secret invalidates the join strings with which DataNodes enrol. A DataNode that is locked out then
	// cannot come back, so its ID is freed. Dropping a secret a second time invalidates nothing.
	next.Nodes = slices.Clone(p.Nodes)
	if !p.Secrets[last].Dropped {
		lockedOut := func(e Enrolment) bool { return e.Key == "" }
		next.Nodes = slices.DeleteFunc(next.Nodes, lockedOut)
	}
	return &next, nil
}

// Node returns the enrolment of a DataNode, and whether there is one.
func (p *Policy) Node(id dfs.NodeID) (Enrolment, bool) {
	if i := slices.IndexFunc(p.Nodes, func(e Enrolment) bool { return e.ID == id }); i >= 0 {
		return p.Nodes[i], true
	}
	return Enrolment{ID: id}, false
}

// with returns a policy in which e replaces any enrolment with its ID.
func (p *Policy) with(e Enrolment) *Policy {
	next := *p
	others := slices.DeleteFunc(slices.Clone(p.Nodes), func(old Enrolment) bool { return old.ID == e.ID })
	next.Nodes = append(others, e)
	return &next
}

// Enroll records the key of a DataNode. If the ID is known with a different key, the new key waits for Allow.
func (p *Policy) Enroll(id dfs.NodeID, key dfs.Fingerprint) (*Policy, error) {
	e, known := p.Node(id)
	switch {
	case !known && len(p.Nodes) >= maxEnrolments:
		return nil, dfs.Errorf(dfs.OverLimit, "%d DataNodes have enrolled, which is as many as can be; use the ID of one that is gone", maxEnrolments)
	case !known: // the first key for an ID is trusted
		e.Key = key
	case e.Key != key && !slices.Contains(e.Waiting, key): // it waits; a full list forgets its oldest
		e.Waiting = append(cloneLast(e.Waiting, maxWaiting-1), key)
	}
	return p.with(e), nil
}

// Allow makes a waiting key the key of a DataNode, in the place of the one before. digits is a prefix of the
// key's fingerprint. It may be empty only while a single key waits, because a stolen machine may ask for the
// same ID.
func (p *Policy) Allow(id dfs.NodeID, digits dfs.Fingerprint) (*Policy, error) {
	e, _ := p.Node(id)
	var matching []dfs.Fingerprint
	for _, key := range e.Waiting {
		if strings.HasPrefix(string(key), string(digits)) {
			matching = append(matching, key)
		}
	}
	switch {
	case len(matching) == 0:
		return nil, dfs.Errorf(dfs.NotFound, "no such key waits to be let in as DataNode %s; start it first, and see 'dfs admin secure status'", id)
	case len(matching) > 1:
		return nil, dfs.Errorf(dfs.Conflict, "%d keys want to be DataNode %s; name the right one, from the log of the DataNode, with --key", len(matching), id)
	}
	return p.with(Enrolment{ID: id, Key: matching[0]}), nil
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

// Encrypt sets whether chunks must travel over TLS.
func (p *Policy) Encrypt(encrypted bool) *Policy {
	next := *p
	next.Encrypted = encrypted
	return &next
}
