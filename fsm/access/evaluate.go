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

	// Name is the resource: the path of a bucket, and behind a slash the key of an object or the
	// prefix of a listing. It is not cleaned, and lies in no snapshot.
	Name      string
	Below     bool            // the request is also for all that begins with Name, which ends with a slash
	Delimiter string          // of a listing
	Object    *dfs.Attributes // nil when they are unknown
	NewTags   string          // that the object is to get; "" leaves that to the caller's context
	Version   dfs.VersionID   // of the object; 0 when it is unknown
	Brings    string          // PutObjectACL or PutObjectTagging, for a write that sets that too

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

// Allows is the one decision. An explicit deny wins, except against admins. Otherwise any allow
// suffices, as far as the key's maker and the session policy allow the request too.
func (r Rights) Allows(q *Request) bool {
	if r.admin {
		return true
	}
	if r.Denies(q) || r.OutsideSession(q) {
		return false
	}
	// Grants to everybody count neither for old versions, nor in a bucket that blocks public access.
	if q.Versions || r.blocks != nil && BlockOf(q.Above).RestrictPublicBuckets { // for an event, the blocks of its time
		r = r.unpublished()
	}
	if r.May(q.Right, q.Path) {
		return true
	}
	if r.own == nil { // whoever changes something needs a key
		return q.Right == dfs.RightRead && r.allowedWithoutGrant(q, nil)
	}
	// A key that another has made can do no more than its maker.
	return r.allowedWithoutGrant(q, r.own) && (r.own.Maker == "" || r.maker.has(dfs.RightOwn, q.Path) || r.allowedWithoutGrant(q, r.maker))
}

// Denies tells whether a policy denies a request. What is denied to a key is denied to the keys
// that it has made.
func (r Rights) Denies(q *Request) bool {
	return !r.admin && (r.denies(q, r.own) || r.maker != nil && r.denies(q, r.maker) || r.session.denies(q, r.policyRequest(q, r.own)) || r.forfeitsPut(q) || r.reachesBlock(q))
}

// reachesBlock tells whether a request would read a whole directory only by a grant to dfs.Anonymous, although
// a bucket below that directory blocks public access.
func (r Rights) reachesBlock(q *Request) bool {
	return q.Below && q.Right == dfs.RightRead && r.BlockedBelow(q.Path) && !r.unpublished().Allows(q)
}

// forfeitsPut tells whether a request from outside S3 sets an ACL or tags on an object, although the caller may
// put only objects without them. Outside S3 no header announces an ACL or tags, so the put itself was evaluated
// as having none. Setting them afterwards would get around the policy.
func (r Rights) forfeitsPut(q *Request) bool {
	if q.Action != iam.PutObjectACL && q.Action != iam.PutObjectTagging || !r.context.OutsideS3() {
		return false
	}
	with := *q
	with.Action, with.Right = iam.PutObject, dfs.RightAdd
	without := with
	without.NewTags, without.Brings = "", ""
	with.Brings = q.Action
	return r.Allows(&without) && !r.Allows(&with)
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
// example, "/s3/photos/a/b" in the bucket at "/s3/photos" becomes "photos/a/b". exact says that the action
// means just that resource, and not something of the namespace that S3 has no word for.
func (q *Request) setResource(request *iam.Request, name, dir string) (exact bool) {
	rest, inside := strings.CutPrefix(q.Name, strings.TrimSuffix(dir, "/")+"/")
	switch request.Resource = name; {
	case iam.Lists(q.Action): // the resource is the bucket, and the rest is the prefix
		request.Listing, request.Prefix = inside, rest
	case iam.OnBucket(q.Action):
		return q.Name == dir
	case inside: // an object, or all objects below a prefix
		request.Resource, request.Below = name+"/"+rest, q.Below
		return rest != "" || q.Below
	}
	return inside
}

// setWholeBucket is setResource for a request that covers all of a bucket.
func (q *Request) setWholeBucket(request *iam.Request, name string) {
	if request.Resource = name; !iam.OnBucket(q.Action) {
		request.Resource, request.Below = name+"/", true
	}
}

// concerns tells whether the policy of the bucket at dir applies to the request. It always does, except that
// CreateBucket and DeleteBucket concern only the bucket itself, and not the directories inside it.
func (q *Request) concerns(dir string) bool {
	return q.Action != iam.CreateBucket && q.Action != iam.DeleteBucket || strings.TrimSuffix(q.Name, "/") == dir
}

// denies tells whether a bucket policy, or the key's own policy, denies the request to a key, which may be nil.
// Bucket policies cannot keep a key with dfs.RightBackupAll from reading.
func (r Rights) denies(q *Request, key *Key) bool {
	base := r.policyRequest(q, key)
	if q.Right == dfs.RightRead && key.has(dfs.RightBackupAll, q.Path) {
		return key.Policy.denies(q, base) // only admins set the policy of a key
	}
	for _, s := range q.Above {
		request := base
		if q.setResource(&request, s.Bucket.Name, s.Dir.String()); q.concerns(s.Dir.String()) && s.Bucket.Policy.Denies(&request) {
			return true
		}
	}
	for _, b := range q.Inside {
		request := base
		if q.setWholeBucket(&request, b.Name); b.Policy.Denies(&request) {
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
	base, block := r.policyRequest(q, key), BlockOf(q.Above)
	base.NoPublic = block.RestrictPublicBuckets
	for _, s := range q.Above {
		request := base
		exact := q.setResource(&request, s.Bucket.Name, s.Dir.String()) && !q.GrantsOnly
		// An owner may act on the bucket itself and on all inside it. Anybody else needs the policy or an ACL, and
		// an ACL never covers a whole subtree.
		if key.owns(s) && (q.Name == s.Dir.String() && !iam.Lists(q.Action) || strings.HasPrefix(q.Name, s.Dir.String()+"/")) ||
			exact && (s.Bucket.Policy.Allows(&request) || !q.Below && s.Bucket.ACLAllows(request.Principal, r.actionInACLs(q, request.Principal), q.attributes(), !block.IgnorePublicAcls)) {
			return true
		}
	}
	if key == nil || q.GrantsOnly {
		return false
	}
	base.NoPublic = false
	return q.Action == iam.CreateBucket && key.makesBucketsIn(q.Path.Parent()) || key.Policy.allows(q, base)
}

// actionInACLs returns the action that ACLs must allow for a request. A writer may set the ACL of its own
// object if the bucket's ACL lets it write. Owning the object is not enough, or s3:PutObject would publish.
func (r Rights) actionInACLs(q *Request, principal string) string {
	if !r.guardsACLs || q.Action != iam.PutObjectACL && q.Action != iam.Versioned(iam.PutObjectACL) {
		return q.Action
	}
	text, _ := q.attributes().Get(dfs.AttrACL)
	if acl, _ := iam.ParseACL(text); q.Brings != "" || acl.Owner == principal { // what is no ACL has no owner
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

// BlockOf adds up the public access blocks of buckets that lie in each other.
func BlockOf(scopes []Scope) (all iam.Block) {
	for _, s := range scopes {
		b := s.Bucket.Block
		all = iam.Block{
			BlockPublicAcls: all.BlockPublicAcls || b.BlockPublicAcls, IgnorePublicAcls: all.IgnorePublicAcls || b.IgnorePublicAcls,
			BlockPublicPolicy: all.BlockPublicPolicy || b.BlockPublicPolicy, RestrictPublicBuckets: all.RestrictPublicBuckets || b.RestrictPublicBuckets,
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
	return s.Dir.Parent().String() == dfs.BucketsDir && k.has(dfs.RightWrite, s.Dir) || k.makesBucketsIn(s.Dir.Parent())
}

func (k *Key) makesBucketsIn(dir dfs.Path) bool {
	return slices.Contains(k.grants(), dfs.Grant{Right: dfs.RightBuckets, Path: dir})
}

// bucketOf returns the name and the path of the bucket that a resource is or lies in.
func (p KeyPolicy) bucketOf(resource string) (name, dir string) {
	above := strings.TrimSuffix(p.Root.String(), "/") + "/"
	rest, inside := strings.CutPrefix(resource, above)
	if name, _, _ = strings.Cut(rest, "/"); !inside {
		return "", ""
	}
	return name, above + name
}

func (p KeyPolicy) allows(q *Request, request iam.Request) bool {
	if p.Policy == nil {
		return false
	}
	name, dir := p.bucketOf(q.Name)
	return name != "" && q.setResource(&request, name, dir) && p.Policy.Allows(&request)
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
	if q.Action == iam.ListBucket && q.Name == strings.TrimSuffix(p.Root.String(), "/")+"/" {
		all := request
		if all.Action, all.Below = iam.ListAllMyBuckets, true; p.Policy.Denies(&all) {
			return true
		}
	}
	request.Below = true
	return q.Below && strings.HasPrefix(p.Root.String()+"/", q.Name) && p.Policy.Denies(&request)
}

// HasPolicy tells whether a policy of the key, its maker or its session takes part in decisions.
func (r Rights) HasPolicy() bool {
	return r.session.Policy != nil || r.own != nil && r.own.Policy.Policy != nil || r.maker != nil && r.maker.Policy.Policy != nil
}

// AboveBuckets tells whether the buckets that a policy of the key or its maker names lie below dir.
func (r Rights) AboveBuckets(dir dfs.Path) bool {
	above := func(p KeyPolicy) bool { return p.Policy != nil && p.Root.Within(dir) }
	return above(r.session) || r.own != nil && above(r.own.Policy) || r.maker != nil && above(r.maker.Policy)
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
	if r.own != nil && r.own.Policy.Policy != nil {
		dirs = append(dirs, r.own.Policy.Root)
	}
	return dirs
}

// KnowsBucket tells whether the caller may know that the directory at the end of scopes, or else
// at dir, exists: a policy allows it something there, or lets it list all buckets.
func (r Rights) KnowsBucket(dir dfs.Path, scopes []Scope) bool {
	if r.strict && !dir.IsRoot() && dir.Parent() == r.session.Root && (r.May(dfs.RightRead, dir) || r.May(dfs.RightAdd, dir)) {
		return true // a grant above the bucket shows no less than one on it
	}
	request := r.policyRequest(&Request{Action: iam.ListAllMyBuckets}, r.own)
	if r.own != nil && r.own.Policy.knows(dir, request) {
		return r.session.Policy == nil || r.session.knows(dir, request)
	}
	if len(scopes) == 0 || scopes[len(scopes)-1].Dir != dir {
		return false
	}
	s := scopes[len(scopes)-1]
	// It suffices that the caller owns the bucket, or that its policy (for any action) or its ACL names the caller.
	request.Action, request.Resource, request.NoPublic = "", s.Bucket.Name, BlockOf(scopes).RestrictPublicBuckets
	return r.own.owns(s) || s.Bucket.Policy.Mentions(&request) || r.own != nil && slices.ContainsFunc(s.Bucket.ACL.Grants, func(g iam.Grant) bool { return g.Grantee == request.Principal })
}

// HasBucket is KnowsBucket without the buckets that others have opened to the caller.
func (r Rights) HasBucket(dir dfs.Path, scopes []Scope) bool {
	last := len(scopes) - 1
	return last >= 0 && scopes[last].Dir == dir && r.own.owns(scopes[last]) || r.KnowsBucket(dir, nil)
}

// knows tells whether the policy lets the caller know of the bucket at dir: it allows request, which is for
// ListAllMyBuckets, or it mentions the bucket.
func (p KeyPolicy) knows(dir dfs.Path, request iam.Request) bool {
	if p.Policy == nil || dir.IsRoot() || dir.Parent() != p.Root {
		return false
	}
	if request.Resource = dir.Name(); p.Policy.Allows(&request) && !p.Policy.Denies(&request) {
		return true
	}
	request.Action = ""
	return p.Policy.Mentions(&request)
}
