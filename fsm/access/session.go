package access

import (
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// Strict tells whether the caller has a temporary credential with a session policy. Such a policy must allow
// every action that a request implies. The policies of keys and of imported credentials are less strict: for
// some of the implied actions, it is enough that they are not denied.
func (r Rights) Strict() bool { return r.strict }

// OutsideSession tells whether there is a session policy that does not allow a request.
func (r Rights) OutsideSession(q *Request) bool {
	return r.session.Policy != nil && !r.session.allows(q, r.policyRequest(q, r.own))
}

// SessionPermits tells whether a session policy allows a request and does not deny it, or there is none.
func (r Rights) SessionPermits(q *Request) bool {
	return !r.OutsideSession(q) && !r.session.denies(q, r.policyRequest(q, r.own))
}

// SessionListsBuckets tells whether the session policy of a Strict caller allows listing the buckets in dir.
func (r Rights) SessionListsBuckets(dir dfs.Path) bool {
	request := r.policyRequest(&Request{Action: iam.ListAllMyBuckets}, r.own)
	request.Resource = "*"
	return dir == r.session.Root && r.session.Policy.Allows(&request) && !r.session.Policy.Denies(&request)
}

// WithoutSession returns the rights that the caller would have without its session policy.
func (r Rights) WithoutSession() Rights {
	r.session = KeyPolicy{}
	r.strict = false
	if r.own.IsAdmin() { // only the session policy has kept it from being an admin
		r.admin = true
	}
	return r
}
