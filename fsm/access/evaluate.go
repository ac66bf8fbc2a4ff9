package access

import (
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// This file decides whether a caller may do something, from its grants and from the S3 policies and ACLs. Start
// at Rights.Allows. It checks the denies first, then the grants, and last what ownership, policies and ACLs
// allow (allowedWithoutGrant). A Request names its resource by path, so each policy gets it translated into
// bucket and key.

// Request is one action on one resource, with what the namespace says about that.
type Request struct {
	Action string // of S3
	// A grant of Right at Path allows the action.
	Right dfs.Right
	Path  dfs.Path
	// GrantsOnly says that policies and ACLs can deny the request, and not allow it.
	GrantsOnly bool
	// Versions says that no grant to dfs.Anonymous counts: what is deleted from a public directory
	// is public no longer.
	Versions bool

	// Name is the resource as policies see it: the path of a bucket, optionally followed by a slash and the key of
	// an object or the prefix of a listing. Unlike Path, it is not cleaned, and never leads into a snapshot.
	Name      string
	Below     bool            // the request is also for all that begins with Name, which ends with a slash
	Delimiter string          // of a listing
	Object    *dfs.Attributes // the attributes of the object; nil when they are unknown
	NewTags   string          // the tags that the object is to get; "" means those in the caller's context
	Version   dfs.VersionID   // of the object; 0 when it is unknown
	Brings    string          // PutObjectACL or PutObjectTagging, if a write also sets the ACL or the tags

	Above  []Scope       // the buckets that Name is or lies in
	Inside []*iam.Bucket // with Below, the buckets under Name whose policy has a deny

	Closed error // set by package fsm if the request is refused only because something is private
}

// Scope is a directory with an owner or settings.
type Scope struct {
	Dir    dfs.Path
	Bucket *iam.Bucket
}

// KeyPolicy is a policy that is attached to a key or a credential. The zero KeyPolicy is none.
type KeyPolicy struct {
	Policy *iam.Policy
	Root   dfs.Path // the directory of the buckets that it names
}

// Allows decides whether the caller may make a request. An admin always may. For others, an explicit deny wins.
// Otherwise any allow suffices, as far as the key's maker and the session policy allow the request too.
func (r Rights) Allows(q *Request) bool {
	if r.admin {
		return true
	}
	if r.Denies(q) || r.OutsideSession(q) {
		return false
	}
	if r.ignoresPublicGrants(q) {
		r = r.unpublished()
	}
	if r.May(q.Right, q.Path) {
		return true
	}
	if r.own == nil { // whoever changes something needs a key
		return q.Right == dfs.RightRead && r.allowedWithoutGrant(q, nil)
	}
	if !r.allowedWithoutGrant(q, r.own) {
		return false
	}
	if r.own.Maker == "" {
		return true
	}
	// A key that another has made can do no more than its maker.
	return r.maker.has(dfs.RightOwn, q.Path) || r.allowedWithoutGrant(q, r.maker)
}

// ignoresPublicGrants tells whether the grants to dfs.Anonymous do not count for a request: it is for old versions,
// or lies in a bucket that blocks public access.
func (r Rights) ignoresPublicGrants(q *Request) bool {
	if q.Versions {
		return true
	}
	// r.blocks only says that blocks apply (see WithBlocks). The blocks are taken from q.Above, because the request
	// for a past event carries the buckets as they were at that time.
	return r.blocks != nil && BlockOf(q.Above).RestrictPublicBuckets
}

// Denies tells whether a policy or a public access block denies a request. What is denied to a key is denied to the
// keys that it has made.
func (r Rights) Denies(q *Request) bool {
	switch {
	case r.admin:
		return false
	case r.deniedTo(q, r.own):
		return true
	case r.maker != nil && r.deniedTo(q, r.maker):
		return true
	case r.session.denies(q, r.policyRequest(q, r.own)):
		return true
	}
	return r.evadesPutPolicy(q) || r.reachesBlock(q)
}

// reachesBlock tells whether a request would read a whole directory only by a grant to dfs.Anonymous, although
// a bucket below that directory blocks public access.
func (r Rights) reachesBlock(q *Request) bool {
	readsSubtree := q.Below && q.Right == dfs.RightRead
	return readsSubtree && r.BlockedBelow(q.Path) && !r.unpublished().Allows(q)
}

// evadesPutPolicy tells whether a request from outside S3 sets an ACL or tags on an object, although the caller may
// put only objects without them. Outside S3 no header announces an ACL or tags, so the put itself was evaluated
// as having none. Setting them afterwards would get around the policy.
func (r Rights) evadesPutPolicy(q *Request) bool {
	setsACLOrTags := q.Action == iam.PutObjectACL || q.Action == iam.PutObjectTagging
	if !setsACLOrTags || !r.context.OutsideS3() {
		return false
	}
	// Compare two imagined puts of the object: one that brings the ACL or the tags, and a plain one.
	fullPut := *q
	fullPut.Action = iam.PutObject
	fullPut.Right = dfs.RightAdd
	fullPut.Brings = q.Action
	plainPut := fullPut
	plainPut.NewTags, plainPut.Brings = "", ""
	return r.Allows(&plainPut) && !r.Allows(&fullPut)
}

// policyRequest builds the iam.Request that policies evaluate, without its resource. The key is nil for an
// anonymous caller.
func (r Rights) policyRequest(q *Request, key *Key) iam.Request {
	request := iam.Request{Action: q.Action, Context: r.context, Delimiter: q.Delimiter, NewTags: q.NewTags, Version: q.Version, Lock: r.lock, Brings: q.Brings}
	if key != nil {
		request.Principal = string(key.ID)
		request.Claims, request.ClaimsUnknown = r.claimsOf(key)
	}
	if q.Object != nil {
		tags, _ := q.Object.Get(dfs.AttrTags)
		request.Tags = &tags
	}
	return request
}

// claimsOf returns the token claims that policies may test for key, which is the caller's key or its maker. If
// key is a federated user whose token was not shown, the claims are unknown rather than absent. That way a deny
// by a claim also holds for the keys that the user has made.
func (r Rights) claimsOf(key *Key) (claims iam.Claims, unknown bool) {
	if key == r.own && r.temporary != nil && r.temporary.Token != nil {
		return r.temporary.Token.Claims, false
	}
	return "", key.User != nil
}

// setResource sets the resource of request as S3 names it, for the bucket with this name at the path dir. For
// example, "/s3/photos/a/b" in the bucket at "/s3/photos" becomes "photos/a/b".
//
// exact is false if the action does not fit the resource: it is an action on buckets for something inside the bucket,
// or an action on objects for the bucket's directory itself. A policy may deny such a request, but cannot allow it.
func (q *Request) setResource(request *iam.Request, name, dir string) (exact bool) {
	rest, inside := strings.CutPrefix(q.Name, strings.TrimSuffix(dir, "/")+"/")
	request.Resource = name
	switch {
	case iam.Lists(q.Action): // the resource is the bucket, and the rest is the prefix
		request.Listing = inside
		request.Prefix = rest
		return inside
	case iam.OnBucket(q.Action):
		return q.Name == dir
	case inside: // an object, or all objects below a prefix
		request.Resource = name + "/" + rest
		request.Below = q.Below
		return rest != "" || q.Below
	}
	return false
}

// setWholeBucket is setResource for a request that covers all of a bucket.
func (q *Request) setWholeBucket(request *iam.Request, name string) {
	if iam.OnBucket(q.Action) {
		request.Resource = name
		return
	}
	request.Resource = name + "/"
	request.Below = true
}

// concerns tells whether the policy of the bucket at dir applies to the request. It always does, except that
// CreateBucket and DeleteBucket concern only the bucket itself, and not the directories inside it.
func (q *Request) concerns(dir string) bool {
	if q.Action == iam.CreateBucket || q.Action == iam.DeleteBucket {
		return strings.TrimSuffix(q.Name, "/") == dir
	}
	return true
}

// deniedTo tells whether a bucket policy, or the key's own policy, denies the request to a key, which may be nil.
// Bucket policies cannot keep a key with dfs.RightBackupAll from reading.
func (r Rights) deniedTo(q *Request, key *Key) bool {
	base := r.policyRequest(q, key)
	if q.Right == dfs.RightRead && key.has(dfs.RightBackupAll, q.Path) {
		return key.Policy.denies(q, base) // the key's own policy still counts, because only admins can set it
	}
	for _, s := range q.Above {
		request := base
		q.setResource(&request, s.Bucket.Name, s.Dir.String())
		if q.concerns(s.Dir.String()) && s.Bucket.Policy.Denies(&request) {
			return true
		}
	}
	for _, b := range q.Inside {
		request := base
		q.setWholeBucket(&request, b.Name)
		if b.Policy.Denies(&request) {
			return true
		}
	}
	return key != nil && key.Policy.denies(q, base)
}

// allowedWithoutGrant tells whether a key, or nil for an anonymous caller, is allowed a request other than by a
// grant on its path. It is if the key owns a bucket around the resource, if the policy or an ACL of such a
// bucket allows the request, if the key creates a bucket where it may, or if its own policy allows the request.
// In a snapshot, only owning the bucket counts.
func (r Rights) allowedWithoutGrant(q *Request, key *Key) bool {
	if q.inSnapshot() {
		return slices.ContainsFunc(q.Above, func(s Scope) bool { return q.Path.Within(s.Dir) && key.owns(s) })
	}
	base := r.policyRequest(q, key)
	block := BlockOf(q.Above)
	for _, s := range q.Above {
		if key.owns(s) && q.coveredByOwnership(s.Dir.String()) {
			return true
		}
		if !q.GrantsOnly && r.bucketAllows(q, base, s, block) {
			return true
		}
	}
	if key == nil || q.GrantsOnly {
		return false
	}
	if q.Action == iam.CreateBucket && key.makesBucketsIn(q.Path.Parent()) {
		return true
	}
	return key.Policy.allows(q, base)
}

// coveredByOwnership tells whether owning the bucket at dir allows the request. An owner may act on the bucket itself
// and on all inside it. A listing must be of the inside: its Name must go on with a slash after dir.
func (q *Request) coveredByOwnership(dir string) bool {
	if q.Name == dir {
		return !iam.Lists(q.Action)
	}
	return strings.HasPrefix(q.Name, dir+"/")
}

// bucketAllows tells whether the policy or an ACL of the bucket s allows q. request is the result of policyRequest
// for q, and block is the public access block in force.
func (r Rights) bucketAllows(q *Request, request iam.Request, s Scope, block iam.Block) bool {
	request.NoPublic = block.RestrictPublicBuckets
	if exact := q.setResource(&request, s.Bucket.Name, s.Dir.String()); !exact {
		return false
	}
	if s.Bucket.Policy.Allows(&request) {
		return true
	}
	if q.Below { // an ACL never covers a whole subtree
		return false
	}
	action := r.actionInACLs(q, request.Principal)
	groupGrantsCount := !block.IgnorePublicAcls
	return s.Bucket.ACLAllows(request.Principal, action, q.attributes(), groupGrantsCount)
}

// actionInACLs returns the action that ACLs must allow for a request. That is the request's own action, with one
// exception under WithGuardedACLs: setting the ACL of an object that the principal is writing, or owns, needs
// PutObject, which the bucket's ACL must give. If owning the object were enough, anybody to whom a policy allows
// s3:PutObject could publish objects.
func (r Rights) actionInACLs(q *Request, principal string) string {
	if !r.guardsACLs {
		return q.Action
	}
	setsACL := q.Action == iam.PutObjectACL || q.Action == iam.Versioned(iam.PutObjectACL)
	if !setsACL {
		return q.Action
	}
	text, _ := q.attributes().Get(dfs.AttrACL)
	acl, _ := iam.ParseACL(text) // a missing or invalid ACL has no owner
	if q.Brings != "" || acl.Owner == principal {
		return iam.PutObject
	}
	return q.Action
}

// inSnapshot tells whether the path leads into a snapshot. Policies and ACLs allow nothing there, because what
// was deleted from a bucket must no longer be shared.
func (q *Request) inSnapshot() bool { return entersSnapshot(dfs.Root, q.Path) }

func (q *Request) attributes() dfs.Attributes {
	if q.Object == nil {
		return ""
	}
	return *q.Object
}

// BlockOf combines the public access blocks of nested buckets: a flag is set if any of the buckets sets it.
func BlockOf(scopes []Scope) (all iam.Block) {
	for _, s := range scopes {
		b := s.Bucket.Block
		all = iam.Block{
			BlockPublicAcls:       all.BlockPublicAcls || b.BlockPublicAcls,
			IgnorePublicAcls:      all.IgnorePublicAcls || b.IgnorePublicAcls,
			BlockPublicPolicy:     all.BlockPublicPolicy || b.BlockPublicPolicy,
			RestrictPublicBuckets: all.RestrictPublicBuckets || b.RestrictPublicBuckets,
		}
	}
	return all
}

// owns tells whether the key has made a bucket, and still has a grant that lets it make one there. That is
// dfs.RightBuckets on the parent, or dfs.RightWrite for a bucket directly in dfs.BucketsDir. Write counts
// nowhere else, or every writer could publish and lock a part of any directory. A key that may only add gains
// nothing by making a bucket.
func (k *Key) owns(s Scope) bool {
	if k == nil || s.Bucket.Owner != string(k.ID) {
		return false
	}
	parent := s.Dir.Parent()
	if parent.String() == dfs.BucketsDir && k.has(dfs.RightWrite, s.Dir) {
		return true
	}
	return k.makesBucketsIn(parent)
}

func (k *Key) makesBucketsIn(dir dfs.Path) bool {
	return slices.Contains(k.grants(), dfs.Grant{Right: dfs.RightBuckets, Path: dir})
}

// bucketOf returns the name and the path of the bucket in p.Root that a resource is or lies in. The name is "" if
// there is no such bucket.
func (p KeyPolicy) bucketOf(resource string) (name, dir string) {
	above := strings.TrimSuffix(p.Root.String(), "/") + "/"
	rest, inside := strings.CutPrefix(resource, above)
	if !inside {
		return "", ""
	}
	name, _, _ = strings.Cut(rest, "/")
	return name, above + name
}

// allows tells whether the policy allows q. request is the result of policyRequest for q.
func (p KeyPolicy) allows(q *Request, request iam.Request) bool {
	if p.Policy == nil {
		return false
	}
	name, dir := p.bucketOf(q.Name)
	if name == "" {
		return false
	}
	exact := q.setResource(&request, name, dir)
	return exact && p.Policy.Allows(&request)
}

// denies tells whether the policy denies a request. Outside any bucket, two requests can still be denied:
// listing p.Root, which counts as ListAllMyBuckets, and a request for all below p.Root or a directory above it.
func (p KeyPolicy) denies(q *Request, request iam.Request) bool {
	if p.Policy == nil {
		return false
	}
	if name, dir := p.bucketOf(q.Name); name != "" {
		q.setResource(&request, name, dir)
		return q.concerns(dir) && p.Policy.Denies(&request)
	}
	request.Below = true // with the empty resource, this stands for all buckets and objects
	listsRoot := q.Action == iam.ListBucket && q.Name == strings.TrimSuffix(p.Root.String(), "/")+"/"
	if listsRoot {
		listBuckets := request
		listBuckets.Action = iam.ListAllMyBuckets
		if p.Policy.Denies(&listBuckets) {
			return true
		}
	}
	coversAllBuckets := q.Below && strings.HasPrefix(p.Root.String()+"/", q.Name)
	return coversAllBuckets && p.Policy.Denies(&request)
}

// policy returns the policy of a key, which may be nil.
func (k *Key) policy() KeyPolicy {
	if k == nil {
		return KeyPolicy{}
	}
	return k.Policy
}

// HasPolicy tells whether a policy of the key, its maker or its session takes part in decisions.
func (r Rights) HasPolicy() bool {
	return r.session.Policy != nil || r.own.policy().Policy != nil || r.maker.policy().Policy != nil
}

// AboveBuckets tells whether the buckets that a policy of the key, its maker or its session names lie below dir.
func (r Rights) AboveBuckets(dir dfs.Path) bool {
	above := func(p KeyPolicy) bool { return p.Policy != nil && p.Root.Within(dir) }
	return above(r.session) || above(r.own.policy()) || above(r.maker.policy())
}

// Context returns what is known of the caller's request.
func (r Rights) Context() iam.Context { return r.context }

// BucketRoots returns the directories in which the caller may have buckets without a grant on them.
func (r Rights) BucketRoots() (dirs []dfs.Path) {
	for _, g := range r.own.grants() {
		if g.Right == dfs.RightBuckets {
			dirs = append(dirs, g.Path)
		}
	}
	if p := r.own.policy(); p.Policy != nil {
		dirs = append(dirs, p.Root)
	}
	return dirs
}

// KnowsBucket tells whether the caller may know that the bucket at dir exists: a policy or an ACL allows it something
// there, a policy lets it list all buckets, or it owns the bucket. scopes is the buckets that dir is or lies in, the
// outermost first. With nil scopes, the bucket's own settings are not considered.
func (r Rights) KnowsBucket(dir dfs.Path, scopes []Scope) bool {
	if r.strict && r.session.isBucketDir(dir) {
		// A grant that covers the bucket suffices, whether it is on the bucket or on a directory above it.
		if r.May(dfs.RightRead, dir) || r.May(dfs.RightAdd, dir) {
			return true
		}
	}
	request := r.policyRequest(&Request{Action: iam.ListAllMyBuckets}, r.own)
	if r.own.policy().knows(dir, request) {
		return r.session.Policy == nil || r.session.knows(dir, request)
	}
	s, found := scopeAt(dir, scopes)
	if !found {
		return false
	}
	request.Action = "" // any action
	request.Resource = s.Bucket.Name
	request.NoPublic = BlockOf(scopes).RestrictPublicBuckets
	if r.own.owns(s) || s.Bucket.Policy.Mentions(&request) {
		return true
	}
	namesCaller := func(g iam.Grant) bool { return g.Grantee == request.Principal }
	return r.own != nil && slices.ContainsFunc(s.Bucket.ACL.Grants, namesCaller)
}

// HasBucket is KnowsBucket without the buckets that others have opened to the caller.
func (r Rights) HasBucket(dir dfs.Path, scopes []Scope) bool {
	if s, found := scopeAt(dir, scopes); found && r.own.owns(s) {
		return true
	}
	return r.KnowsBucket(dir, nil) // no scopes, so that the bucket's own policy and ACL do not count
}

// scopeAt returns the last of scopes, if it is that of dir itself.
func scopeAt(dir dfs.Path, scopes []Scope) (s Scope, found bool) {
	last := len(scopes) - 1
	if last < 0 || scopes[last].Dir != dir {
		return Scope{}, false
	}
	return scopes[last], true
}

// isBucketDir tells whether dir lies directly in p.Root, and so is a bucket that the policy can name.
func (p KeyPolicy) isBucketDir(dir dfs.Path) bool { return !dir.IsRoot() && dir.Parent() == p.Root }

// knows tells whether the policy lets the caller know of the bucket at dir: it allows request, which is for
// ListAllMyBuckets, or it mentions the bucket.
func (p KeyPolicy) knows(dir dfs.Path, request iam.Request) bool {
	if p.Policy == nil || !p.isBucketDir(dir) {
		return false
	}
	request.Resource = dir.Name()
	if p.Policy.Allows(&request) && !p.Policy.Denies(&request) {
		return true
	}
	request.Action = "" // any action
	return p.Policy.Mentions(&request)
}
