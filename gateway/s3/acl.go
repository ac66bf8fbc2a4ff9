package s3

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// This file translates S3's access control lists (ACLs), in headers and in XML, to and from iam.ACL. A canned ACL is
// a predefined one, such as "private". The NameNodes enforce ACLs.

// groups are the grantees that a URI names.
var groups = map[string]string{
	"http://acs.amazonaws.com/groups/global/AllUsers":           iam.AllUsers,
	"http://acs.amazonaws.com/groups/global/AuthenticatedUsers": iam.AuthenticatedUsers,
}

// grantHeader is a header that lists the grantees of one permission.
type grantHeader struct{ name, permission string }

var grantHeaders = []grantHeader{
	{"X-Amz-Grant-Read", iam.Read}, {"X-Amz-Grant-Write", iam.Write}, {"X-Amz-Grant-Read-Acp", iam.ReadACL},
	{"X-Amz-Grant-Write-Acp", iam.WriteACL}, {"X-Amz-Grant-Full-Control", iam.FullControl},
}

var (
	errNoSuchEmail  = s3err.New(http.StatusBadRequest, "UnresolvableGrantByEmailAddress", "Keys have no email address; name the key as the ID of the grantee.")
	errMalformedACL = s3err.New(http.StatusBadRequest, "MalformedACLError", "The XML you provided was not well-formed or did not validate against our published schema.")
)

// grantee returns the name under which a grantee is stored. Its kind is id, uri or emailAddress.
func grantee(kind, name string) (string, error) {
	kind = strings.ToLower(kind)
	switch {
	case kind == "emailaddress":
		return "", errNoSuchEmail
	case kind == "uri" && groups[name] != "":
		return groups[name], nil
	case kind == "id" && iam.IsKey(name):
		return name, nil
	}
	return "", s3err.InvalidArgument("A grantee is the name of a key as id, or the uri of AllUsers or AuthenticatedUsers.", kind, name)
}

// headerACL returns the ACL that the headers give. Without such headers, given is false and the ACL is private.
func headerACL(h http.Header) (acl iam.ACL, given bool, _ error) {
	for _, header := range grantHeaders {
		for _, value := range h[header.name] {
			for one := range strings.SplitSeq(value, ",") {
				kind, name, _ := strings.Cut(strings.TrimSpace(one), "=")
				who, err := grantee(kind, strings.Trim(name, `"`))
				if err != nil {
					return acl, true, err
				}
				acl.Grants = append(acl.Grants, iam.Grant{Permission: header.permission, Grantee: who})
			}
		}
	}
	acl.Canned = strings.Join(h["X-Amz-Acl"], ",")
	switch {
	case acl.Canned == "" && acl.Grants == nil:
		return iam.ACL{Canned: iam.Private}, false, nil
	case acl.Canned != "" && acl.Grants != nil:
		return acl, true, s3err.InvalidRequest("Specifying both Canned ACLs and Header Grants is not allowed.")
	case acl.Canned != "" && !iam.IsCanned(acl.Canned):
		return acl, true, s3err.InvalidArgument("This canned ACL is not supported.", "x-amz-acl", acl.Canned)
	}
	return acl, true, nil
}

// addACL adds the ACL that the headers request to the metadata of a new object. Only the NameNodes know whether the
// bucket has ACLs, and so whether the ACL is kept, ignored or refused. So an invalid ACL is not refused here: it is
// passed on as a text that describes the mistake.
func (c *request) addACL(m s3meta.Metadata) {
	acl, given, err := headerACL(c.header)
	switch {
	case err != nil:
		// An ACL is stored as "OWNER:GRANTS". The NameNodes cannot parse these grants, and quote them in their error.
		named := cmp.Or(c.header.Get("X-Amz-Acl"), "x-amz-grant")
		m[dfs.AttrACL] = ":" + strings.ToValidUTF8(named, "?") + " (" + s3err.From(err).Message + ")"
	case given && acl.Canned != iam.Private:
		m[dfs.AttrACL] = acl.String()
	}
}

// requestACL returns the ACL in the headers or the body of PutBucketAcl or PutObjectAcl.
func (c *request) requestACL() (iam.ACL, error) {
	text, bodyErr := c.document(maxXML)
	acl, inHeaders, headerErr := headerACL(c.header)
	if err := cmp.Or(bodyErr, headerErr); err != nil {
		return acl, err
	}
	inBody := len(text) > 0
	switch {
	case inHeaders && inBody:
		return acl, s3err.New(http.StatusBadRequest, "UnexpectedContent", "This request does not support content.")
	case inHeaders:
		return acl, nil
	case inBody:
		return parseACLDocument(text, nameOf(c.user))
	}
	return acl, s3err.New(http.StatusBadRequest, "MissingSecurityHeader", "Your request was missing a required header.").With("MissingHeaderName", "x-amz-acl")
}

// parseACLDocument parses an AccessControlPolicy. A document that names no owner is taken to be the caller's.
func parseACLDocument(text []byte, caller string) (acl iam.ACL, _ error) {
	var document s3xml.AccessControlPolicy
	err := s3xml.Decode(text, &document)
	if rejection, ok := errors.AsType[s3err.Error](err); ok {
		rejection.Code = errMalformedACL.Code
		return acl, rejection
	}
	if document.Other != nil || document.List.Other != nil || len(document.List.Grants) > iam.MaxGrants {
		return acl, errMalformedACL
	}
	for _, g := range document.List.Grants {
		known := slices.ContainsFunc(grantHeaders, func(h grantHeader) bool { return h.permission == g.Permission })
		var who string
		switch {
		case g.Other != nil || !known:
			err = errMalformedACL
		case g.Grantee.URI != "":
			who, err = grantee("uri", g.Grantee.URI)
		case g.Grantee.ID == "" && g.Grantee.EmailAddress != "":
			err = errNoSuchEmail
		default:
			who, err = grantee("id", g.Grantee.ID)
		}
		if err != nil {
			return acl, err
		}
		acl.Grants = append(acl.Grants, iam.Grant{Permission: g.Permission, Grantee: who})
	}
	// S3 shows a private ACL as a single grant of full control to the owner.
	ownerGrant := iam.Grant{Permission: iam.FullControl, Grantee: cmp.Or(document.Owner.ID, caller)}
	if slices.Equal(acl.Grants, []iam.Grant{ownerGrant}) {
		return iam.ACL{Canned: iam.Private}, nil
	}
	return acl, nil
}

// bucketACL returns the text under which the ACL of a bucket is stored. That is "" for a canned ACL that is not
// public, since such an ACL names only the owner.
func bucketACL(acl iam.ACL) string {
	if acl.Canned != "" && !acl.Public() {
		return ""
	}
	return acl.String()
}

func (c *request) putBucketACL(acl iam.ACL) error {
	return c.bucket.setAccess(iam.SettingACL, bucketACL(acl))
}

func (c *request) putObjectACL(acl iam.ACL) error {
	set, err := client.NewAttributes(s3meta.Metadata{dfs.AttrACL: acl.String()}.Stored())
	if err != nil {
		return err
	}
	return c.update(client.ObjectChange{Set: set})
}

func (c *request) getBucketACL(found admin.BucketAccess) error {
	return c.out.replyACL(found.Value, cmp.Or(found.Owner, nameOf(c.user)))
}

func (c *request) getObjectACL(o client.Object) error {
	text, owner, err := c.bucket.aclOf(o.Entry)
	if err != nil {
		return err
	}
	c.out.tellVersion(o.VersionID)
	return c.out.replyACL(text, owner)
}

// aclOf returns the ACL that counts for an object or an upload, and the owner of its bucket.
func (b bucket) aclOf(e client.Entry) (acl, bucketOwner string, _ error) {
	found, err := b.access("")
	aclCounts := found.Ownership == iam.ObjectWriter || found.Ownership == iam.OwnerPreferred
	if err != nil {
		if status := s3err.From(err).Status; status != http.StatusForbidden && status != http.StatusNotFound {
			return "", "", err
		}
		aclCounts = true // the caller may not see the bucket, so only the object is shared with the caller
	}
	if aclCounts {
		acl = attribute(e, dfs.AttrACL)
	}
	return acl, cmp.Or(found.Owner, nameOf(b.user)), nil
}

// ownerIn returns the owner that an ACL names, or else that of the bucket.
func ownerIn(text, bucketOwner string) string {
	acl, _ := iam.ParseACL(text) // an invalid ACL names no owner
	return cmp.Or(acl.Owner, bucketOwner)
}

func (out *response) replyACL(text, bucketOwner string) error {
	acl, err := iam.ParseACL(text)
	if err != nil { // the attribute was not set through S3, and grants nothing
		acl = iam.ACL{Canned: iam.Private}
	}
	w := s3xml.NewDocument("AccessControlPolicy", 512)
	w.Account("Owner", ownerIn(text, bucketOwner))
	w.Begin("AccessControlList")
	grants := acl.Expand(bucketOwner)
	for _, toKeys := range []bool{false, true} { // clients expect the grants to groups before the grants to keys
		for _, g := range grants {
			if iam.IsKey(g.Grantee) == toKeys {
				writeGrant(&w, g)
			}
		}
	}
	w.End("AccessControlList")
	return out.reply(w, "AccessControlPolicy")
}

// writeGrant writes one Grant element. It appends raw XML, because the Writer has no method for XML attributes.
func writeGrant(w *s3xml.Writer, g iam.Grant) {
	*w = append(*w, `<Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type=`...)
	if iam.IsKey(g.Grantee) {
		*w = append(*w, `"CanonicalUser">`...)
		w.Text("ID", g.Grantee)
		w.Text("DisplayName", g.Grantee)
	}
	for uri, group := range groups {
		if group == g.Grantee {
			*w = append(*w, `"Group">`...)
			w.Text("URI", uri)
		}
	}
	w.End("Grantee")
	w.Text("Permission", g.Permission)
	w.End("Grant")
}
