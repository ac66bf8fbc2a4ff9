package iam

import (
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The permissions of an ACL.
const (
	Read        = "READ"
	Write       = "WRITE"
	ReadACL     = "READ_ACP"
	WriteACL    = "WRITE_ACP"
	FullControl = "FULL_CONTROL"
)

// The grantees that are groups and not single keys.
const (
	AllUsers           = "*"
	AuthenticatedUsers = "+" // every key
)

// The canned ACLs that get special treatment.
const (
	Private                = "private"
	BucketOwnerFullControl = "bucket-owner-full-control"
)

// MaxGrants is how many an ACL may have, as at Amazon.
const MaxGrants = 100

// Grant gives a permission to a key or a group.
type Grant struct{ Permission, Grantee string }

// canned has what each canned ACL gives besides FullControl to the owner. The grantee "" is the
// owner of the bucket.
var canned = map[string][]Grant{
	Private:                nil,
	"public-read":          {{Read, AllUsers}},
	"public-read-write":    {{Read, AllUsers}, {Write, AllUsers}},
	"authenticated-read":   {{Read, AuthenticatedUsers}},
	"bucket-owner-read":    {{Read, ""}},
	BucketOwnerFullControl: {{FullControl, ""}},
}

// ACL is that of a bucket or an object: canned, or else a list of grants.
type ACL struct {
	Owner  string // the key that owns the object; "" means the owner of the bucket
	Canned string
	Grants []Grant
}

// String writes "OWNER:CANNED" or "OWNER:PERMISSION=GRANTEE,...".
func (a ACL) String() string {
	pairs := make([]string, len(a.Grants))
	for i, g := range a.Grants {
		pairs[i] = g.Permission + "=" + g.Grantee
	}
	return a.Owner + ":" + a.Canned + strings.Join(pairs, ",")
}

// ParseACL reads what String writes, and takes "" for Private. Errors: dfs.Invalid.
func ParseACL(text string) (ACL, error) {
	if text == "" {
		return ACL{Canned: Private}, nil
	}
	owner, rest, ok := strings.Cut(text, ":")
	validOwner := owner == "" || IsKey(owner)
	if !ok || !validOwner {
		return ACL{}, dfs.Errorf(dfs.Invalid, "%.80q is no ACL", text)
	}
	if IsCanned(rest) || rest == "" {
		return ACL{Owner: owner, Canned: rest}, nil
	}
	a := ACL{Owner: owner}
	for pair := range strings.SplitSeq(rest, ",") {
		permission, grantee, _ := strings.Cut(pair, "=")
		g := Grant{permission, grantee}
		validPermission := slices.Contains([]string{Read, Write, ReadACL, WriteACL, FullControl}, permission)
		validGrantee := g.toGroup() || IsKey(grantee)
		if !validPermission || !validGrantee {
			return ACL{}, dfs.Errorf(dfs.Invalid, "%.200q is neither a canned ACL nor a permission for a key", pair)
		}
		a.Grants = append(a.Grants, g)
		if len(a.Grants) > MaxGrants {
			return ACL{}, dfs.Errorf(dfs.Invalid, "an ACL has at most %d grants", MaxGrants)
		}
	}
	return a, nil
}

// IsCanned tells whether name is that of a canned ACL.
func IsCanned(name string) bool {
	_, known := canned[name]
	return known
}

// IsKey tells whether name can be that of a key.
func IsKey(name string) bool {
	_, err := dfs.ParseKeyID(name)
	return err == nil
}

func (g Grant) toGroup() bool { return g.Grantee == AllUsers || g.Grantee == AuthenticatedUsers }

// Expand returns the list of grants that the ACL stands for, whether it is canned or not.
func (a ACL) Expand(bucketOwner string) []Grant {
	if a.Canned == "" {
		return a.Grants
	}
	owner := Grant{FullControl, a.Owner}
	if a.Owner == "" {
		owner.Grantee = bucketOwner
	}
	switch given := canned[a.Canned]; {
	case len(given) == 0 || given[0].toGroup(): // private or public
		return append(slices.Clone(given), owner)
	case owner.Grantee != bucketOwner: // a grant to the bucket's owner, who is not the object's
		return []Grant{owner, {given[0].Permission, bucketOwner}}
	}
	return []Grant{owner}
}

// Public tells whether the ACL gives something to a group.
func (a ACL) Public() bool { return slices.ContainsFunc(a.Expand(""), Grant.toGroup) }

// OnlyFor tells whether the ACL gives access only to the given keys. What a canned ACL gives to the owners of the
// object and of the bucket does not count.
func (a ACL) OnlyFor(keys ...string) bool {
	toOther := func(g Grant) bool { return !slices.Contains(keys, g.Grantee) }
	return !a.Public() && !slices.ContainsFunc(a.Grants, toOther)
}

// The permission that an action needs in the ACL of the bucket, or in that of the object.
var (
	bucketPermissions = map[string]string{
		ListBucket: Read, ListBucketVersions: Read, ListUploads: Read,
		PutObject: Write, DeleteObject: Write, "s3:AbortMultipartUpload": Write, "s3:ListMultipartUploadParts": Write,
		"s3:GetBucketAcl": ReadACL, "s3:PutBucketAcl": WriteACL,
	}
	objectPermissions = map[string]string{
		GetObject: Read, GetObjectVersion: Read, "s3:GetObjectAttributes": Read, "s3:GetObjectVersionAttributes": Read,
		"s3:GetObjectAcl": ReadACL, "s3:GetObjectVersionAcl": ReadACL, PutObjectACL: WriteACL, "s3:PutObjectVersionAcl": WriteACL,
	}
)

// gives tells whether the ACL gives a permission to a principal, which is "" for an anonymous caller. Grants to
// AllUsers and AuthenticatedUsers count only if groupsCount is set. The owner of an object may always read and write
// its ACL.
func (a ACL) gives(principal, permission string, groupsCount bool) bool {
	if permission == "" { // the action is one that no ACL can allow
		return false
	}
	isOwner := principal != "" && principal == a.Owner
	if isOwner && (permission == ReadACL || permission == WriteACL) {
		return true
	}
	// A canned ACL must not give the owner of the bucket more rights than its key has. So that owner is expanded to
	// "", which matches no principal.
	return slices.ContainsFunc(a.Expand(""), func(g Grant) bool {
		hasPermission := g.Permission == permission || g.Permission == FullControl
		return hasPermission && g.appliesTo(principal, groupsCount)
	})
}

// appliesTo tells whether the principal is the grantee or, if groupsCount is set, a member of the grantee group.
func (g Grant) appliesTo(principal string, groupsCount bool) bool {
	switch {
	case groupsCount && g.Grantee == AllUsers:
		return true
	case principal == "":
		return false
	case groupsCount && g.Grantee == AuthenticatedUsers:
		return true
	}
	return g.Grantee == principal
}
