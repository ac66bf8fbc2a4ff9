package access

import (
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// Caller says who makes a request: the key, and the secret or credential that was shown for it. The zero Caller is
// the cluster itself or its operator, and may do everything.
type Caller struct {
	Key        dfs.KeyID
	Generation uint64      // of the credential if there is one, and else of the key's secret
	Credential string      // the S3 or temporary credential that was shown in the place of the key; from level 6 on
	Context    iam.Context // what the conditions of policies may test; from level 6 on
	Session    dfs.Session // the mount session that the caller names, unverified; from level 8 on
	Gateway    GatewayKind // is not stored in the Raft log, so only queries see it
	// PurgesTrash lets a write purge the key's own trash when a quota is full. Only log entries that release 0.11.0
	// has written at level 12 have it.
	PurgesTrash bool
}

// GatewayKind says which gateway, if any, asks on behalf of the caller. In the protocols of gateways, "not found"
// means that a file is really missing, so a denial must not be reported to them as "not found".
type GatewayKind uint8

// The kinds of gateways. The zero value is none.
const (
	FileGateway GatewayKind = iota + 1 // WebDAV or SFTP
	S3Gateway
)

// Covers tells whether the caller may act as the given key with the given credential ("" for none). A caller that
// has shown the key's own secret covers the key and all its credentials. A caller that has shown a credential covers
// only that credential, because the key outlives it.
func (c Caller) Covers(key dfs.KeyID, credential string) bool {
	return c.Key == key && (c.Credential == "" || c.Credential == credential)
}

// Rights is what a caller may do in one state. The zero Rights allows nothing.
type Rights struct {
	id                 dfs.KeyID
	admin              bool
	own, maker, public *Key            // the caller's key, its maker, and dfs.Anonymous; each may be nil
	temporary          *Temporary      // the temporary credential that was shown, or nil
	privateSnapshots   bool            // see WithPrivateSnapshots
	blocks             Blocks          // see WithBlocks
	guardsACLs         bool            // see WithGuardedACLs
	session            KeyPolicy       // of the credential; it must allow a request too
	strict             bool            // the credential is temporary and has a session policy; see Strict
	limited            bool            // the credential expires, or has a session policy
	context            iam.Context     // what the conditions of policies may test
	mount              dfs.Session     // the session of a mount; unrelated to the session policy
	lock               *dfs.ObjectLock // see WithLock
}

// RightsOf finds the rights of a caller. Errors: dfs.Unauthenticated when the key was removed, renewed or disabled,
// or the credential has ended; and those of keyOf.
func (k *Keys) RightsOf(by Caller) (Rights, error) {
	if by == (Caller{Session: by.Session}) { // the operator, perhaps through a mount
		return Rights{admin: true, mount: by.Session}, nil
	}
	r := Rights{id: by.Key, public: k.Get(dfs.Anonymous), context: by.Context, mount: by.Session}
	if by.Key == dfs.Anonymous {
		return r, nil
	}
	r.own = k.Get(by.Key)
	if by.Credential == "" {
		if r.own == nil || r.own.Generation != by.Generation {
			return Rights{}, Unknown(by.Key)
		}
	} else if err := k.applyCredential(&r, by); err != nil {
		return Rights{}, err
	}
	r.admin = r.own.IsAdmin() && r.session.Policy == nil // a session policy restricts even an admin's key
	r.maker = k.Get(r.own.Maker)
	makerDisabled := r.maker != nil && r.maker.Disabled
	if r.own.Disabled || makerDisabled {
		return Rights{}, dfs.Errorf(dfs.Unauthenticated, "key %s, or the key that made it, is disabled; ask an operator", by.Key)
	}
	return r, nil
}

// applyCredential checks the credential that a caller has shown, and adds its session policy to r. For a temporary
// credential, it replaces r.own with the key as that credential has it (see keyOf).
func (k *Keys) applyCredential(r *Rights, by Caller) (err error) {
	if r.own == nil {
		return Unknown(by.Key)
	}
	session, expires, found := k.SessionOf(by) // compares by.Generation with that of the credential
	if !found && dfs.IsTemporaryID(by.Credential) {
		return Ended(by.Credential)
	}
	if !found {
		return dfs.Errorf(dfs.Unauthenticated, "the S3 credential %.128s was removed or replaced", by.Credential)
	}
	r.session = session
	r.temporary = k.Temporary(dfs.ParseTemporaryID(by.Credential))
	r.strict = session.Policy != nil && r.temporary != nil
	r.limited = expires != 0 || session.Policy != nil
	if r.temporary != nil && r.temporary.Key == by.Key {
		r.own, err = k.keyOf(r.temporary, r.own)
	}
	return err
}

// Session returns the mount session that the caller has named. It may have ended, or be another's.
func (r Rights) Session() dfs.Session { return r.mount }

// SessionOf returns the session policy and the expiry of the credential that a caller has shown.
func (k *Keys) SessionOf(by Caller) (session KeyPolicy, expires int64, found bool) {
	t := k.Temporary(dfs.ParseTemporaryID(by.Credential))
	if t != nil && t.Key == by.Key && t.Generation == by.Generation {
		return t.Session, t.Expires, true
	}
	if c := k.Credential(by.Credential); c != nil && c.Key == by.Key && c.Generation == by.Generation {
		return c.Session, c.Expires, true
	}
	return KeyPolicy{}, 0, false
}

// Unknown returns the error for a key that is not valid. The error does not reveal whether a key of that name exists.
func Unknown(id dfs.KeyID) error {
	return dfs.Errorf(dfs.Unauthenticated, "key %s is not valid here: it was removed or renewed, or is of another cluster; ask an operator for a new one", id)
}

func (k *Key) grants() []dfs.Grant {
	if k == nil {
		return nil
	}
	return k.Grants
}

// has tells whether a grant of the key, which may be nil, includes a right at a path.
func (k *Key) has(right dfs.Right, path dfs.Path) bool {
	return slices.ContainsFunc(k.grants(), func(g dfs.Grant) bool { return g.Includes(dfs.Grant{Right: right, Path: path}) })
}

// IsAdmin tells whether a key, which may be nil, has the grant admin.
func (k *Key) IsAdmin() bool { return k.has(dfs.RightAdmin, dfs.Root) }

// Key returns the ID of the caller's key, "" for the operator.
func (r Rights) Key() dfs.KeyID { return r.id }

// Own returns the caller's key, with the groups and grants of its credential; nil for none. It must
// not be changed.
func (r Rights) Own() *Key { return r.own }

// Limited tells whether the caller's credential expires, or has a session policy.
func (r Rights) Limited() bool { return r.limited }

// Admin tells whether the caller may do everything.
func (r Rights) Admin() bool { return r.admin }

// May tells whether grants give the caller a right at a path. Allows also asks the policies.
func (r Rights) May(right dfs.Right, path dfs.Path) bool {
	if r.admin || r.published(right, path) {
		return true
	}
	if !r.own.has(right, path) {
		return false
	}
	// The grants of a key that another has made hold only where the maker still has the right own.
	return r.own.Maker == "" || r.maker.has(dfs.RightOwn, path)
}

// WithPrivateSnapshots returns rights in which a grant to dfs.Anonymous covers no snapshot below
// its path: what is deleted from a public directory is public no longer. A grant that names a
// snapshot itself still publishes it.
func (r Rights) WithPrivateSnapshots() Rights {
	r.privateSnapshots = true
	return r
}

// WithGuardedACLs returns rights in which owning an object is not enough to change its ACL.
func (r Rights) WithGuardedACLs() Rights {
	r.guardsACLs = true
	return r
}

// Blocks knows where public access blocks have RestrictPublicBuckets.
type Blocks interface {
	Restricts(dfs.Path) bool      // the path is, or lies in, such a bucket
	RestrictsBelow(dfs.Path) bool // such a bucket lies in the directory
}

// WithBlocks returns rights in which public access blocks also cover the grants to dfs.Anonymous.
func (r Rights) WithBlocks(blocks Blocks) Rights {
	r.blocks = blocks
	return r
}

// OnlyPublished tells whether the caller can read a path only by a grant to dfs.Anonymous, so that a public access
// block further down may hide a part of it. Without WithBlocks it is always false.
func (r Rights) OnlyPublished(path dfs.Path) bool {
	return r.blocks != nil && r.published(dfs.RightRead, path) && !r.unpublished().May(dfs.RightRead, path)
}

// BlockedBelow tells whether the caller can read dir only by a grant to dfs.Anonymous, and a bucket below dir
// blocks public access.
func (r Rights) BlockedBelow(dir dfs.Path) bool {
	return r.OnlyPublished(dir) && r.blocks.RestrictsBelow(dir)
}

// unpublished returns the rights without the grants to dfs.Anonymous.
func (r Rights) unpublished() Rights {
	r.public = nil
	return r
}

// WithLock returns the rights for a command that sets an object lock, which the conditions of policies may
// restrict.
func (r Rights) WithLock(lock *dfs.ObjectLock) Rights {
	r.lock = lock
	return r
}

// published tells whether a grant to dfs.Anonymous gives everybody a right at a path.
func (r Rights) published(right dfs.Right, path dfs.Path) bool {
	gives := func(g dfs.Grant) bool {
		if !g.Includes(dfs.Grant{Right: right, Path: path}) {
			return false
		}
		inPrivateSnapshot := r.privateSnapshots && entersSnapshot(g.Path, path)
		return !inPrivateSnapshot
	}
	if !slices.ContainsFunc(r.public.grants(), gives) {
		return false
	}
	blocked := r.blocks != nil && r.blocks.Restricts(path)
	return !blocked
}

// entersSnapshot tells whether the way from dir down to path leads through dfs.SnapshotDir.
func entersSnapshot(dir, path dfs.Path) bool {
	below := strings.TrimPrefix(path.String(), strings.TrimSuffix(dir.String(), "/"))
	return strings.Contains(below+"/", "/"+dfs.SnapshotDir+"/")
}

// Anywhere tells whether the caller has a right at any path.
func (r Rights) Anywhere(right dfs.Right) bool {
	if r.session.Policy != nil && beyondWrite(right) { // a session policy can allow only actions of S3
		return false
	}
	mayAt := func(g dfs.Grant) bool { return r.May(right, g.Path) }
	return r.admin || slices.ContainsFunc(r.own.grants(), mayAt) || slices.ContainsFunc(r.public.grants(), mayAt)
}

// Authorize returns an error unless grants give the caller a right at a path. It looks at no file, so the error does
// not reveal what exists.
func (r Rights) Authorize(right dfs.Right, path dfs.Path) error {
	switch {
	case r.May(right, path):
		return nil
	case r.id == dfs.Anonymous:
		return dfs.Errorf(dfs.Unauthenticated, "this needs a key with %s:%s; log in with 'dfs login'", right, path)
	case right == dfs.RightRead: // a denied read always looks like a missing path
	case r.May(dfs.RightRead, path) || r.May(dfs.RightAdd, path): // the caller may know of the path
		return dfs.Errorf(dfs.Forbidden, "key %s may not do this; it needs the grant %s:%s", r.id, right, path)
	}
	return dfs.NotVisible("there is no %s that key %s may see", path, r.id)
}

// Ways returns, sorted, the names in dir that lead toward a path on which the caller has a grant, and whether
// dir is such a path or lies above one. With a grant on /a/b/c, the directory /a gives "b".
func (r Rights) Ways(dir dfs.Path) (names []string, onTheWay bool) {
	depth := len(dir.Names())
	for _, g := range slices.Concat(r.own.grants(), r.public.grants()) {
		inDir := g.Right.OnPaths() && g.Path.Within(dir)
		if !inDir || !r.May(g.Right, g.Path) { // May: the maker or a public access block may void the grant
			continue
		}
		onTheWay = true
		if g.Path != dir {
			names = append(names, g.Path.Names()[depth])
		}
	}
	slices.Sort(names)
	return slices.Compact(names), onTheWay
}

// Manages tells whether the caller may see and change a key, which may be nil.
func (r Rights) Manages(key *Key) bool {
	isMaker := key != nil && r.own != nil && key.Maker == r.id
	return r.admin || isMaker
}

// AuthorizeKey fails with dfs.NotFound unless the caller manages the key, so that other keys stay hidden.
func (k *Keys) AuthorizeKey(r Rights, id dfs.KeyID) error {
	if !r.Manages(k.Get(id)) {
		return noKey(id)
	}
	return nil
}
