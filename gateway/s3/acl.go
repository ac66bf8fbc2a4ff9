package s3

import (
	"cmp"
	"encoding/xml"
	"net/http"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// groups are the grantees that a URI names.
var groups = map[string]string{
	"http://acs.amazonaws.com/groups/global/AllUsers":           iam.AllUsers,
	"http://acs.amazonaws.com/groups/global/AuthenticatedUsers": iam.AuthenticatedUsers,
}

var grantHeaders = []struct{ name, permission string }{
	{"X-Amz-Grant-Read", iam.Read}, {"X-Amz-Grant-Write", iam.Write}, {"X-Amz-Grant-Read-Acp", iam.ReadACL},
	{"X-Amz-Grant-Write-Acp", iam.WriteACL}, {"X-Amz-Grant-Full-Control", iam.FullControl},
}

var (
	errNoSuchEmail  = problem(http.StatusBadRequest, "UnresolvableGrantByEmailAddress", "Keys have no email address; name the key as the ID of the grantee.")
	errMalformedACL = problem(http.StatusBadRequest, "MalformedACLError", "The XML you provided was not well-formed or did not validate against our published schema.")
)

// grantee reads one of a kind: id, uri or emailAddress.
func grantee(kind, name string) (string, error) {
	switch kind = strings.ToLower(kind); {
	case kind == "emailaddress":
		return "", errNoSuchEmail
	case kind == "uri" && groups[name] != "":
		return groups[name], nil
	case kind == "id" && iam.IsKey(name):
		return name, nil
	}
	return "", invalidArgument("A grantee is the name of a key as id, or the uri of AllUsers or AuthenticatedUsers.", kind, name)
}

// headerACL returns the ACL that the headers give, and whether they give one.
func (c *call) headerACL() (acl iam.ACL, given bool, _ error) {
	for _, header := range grantHeaders {
		for _, value := range c.header[header.name] {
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
	switch acl.Canned = strings.Join(c.header["X-Amz-Acl"], ","); {
	case acl.Canned == "" && acl.Grants == nil:
		return iam.ACL{Canned: iam.Private}, false, nil
	case acl.Canned != "" && acl.Grants != nil:
		return acl, true, invalidRequest("Specifying both Canned ACLs and Header Grants is not allowed.")
	case acl.Canned != "" && !iam.IsCanned(acl.Canned):
		return acl, true, invalidArgument("This canned ACL is not supported.", "x-amz-acl", acl.Canned)
	}
	return acl, true, nil
}

// addACL adds what the headers wish for a new object. Only the NameNodes know whether its bucket has
// ACLs, and so whether a wish is kept, ignored or refused: they also get one that makes no sense.
func (c *call) addACL(m s3meta.Metadata) error {
	acl, given, bad := c.headerACL()
	if !given || acl.Canned == iam.Private && bad == nil {
		return nil
	}
	reached, err := c.face.gate.OnBehalf()
	if reached && bad != nil {
		m[iam.AttrACL] = ":" + strings.ToValidUTF8(cmp.Or(c.header.Get("X-Amz-Acl"), "x-amz-grant"), "?") + " (" + refusal(bad).message + ")"
	} else if reached {
		m[iam.AttrACL] = acl.String()
	}
	return err
}

type accessControlPolicy struct {
	XMLName xml.Name `xml:"AccessControlPolicy"`
	Owner   struct{ ID string }
	List    struct {
		Grants []struct {
			Grantee    struct{ ID, URI, EmailAddress string }
			Permission string
			Other      unknown `xml:",any"`
		} `xml:"Grant"`
		Other unknown `xml:",any"`
	} `xml:"AccessControlList"`
	Other unknown `xml:",any"`
}

// requestACL returns the ACL in the headers or the body of PutBucketAcl or PutObjectAcl.
func (c *call) requestACL() (iam.ACL, error) {
	text, err := c.document(maxXML)
	acl, given, bad := c.headerACL()
	switch {
	case cmp.Or(err, bad) != nil, given && len(text) == 0:
		return acl, cmp.Or(err, bad)
	case given:
		return acl, problem(http.StatusBadRequest, "UnexpectedContent", "This request does not support content.")
	case len(text) == 0:
		return acl, problem(http.StatusBadRequest, "MissingSecurityHeader", "Your request was missing a required header.").with("MissingHeaderName", "x-amz-acl")
	}
	var document accessControlPolicy
	if decodeXML(text, &document) != nil || document.Other != nil || document.List.Other != nil || len(document.List.Grants) > iam.MaxGrants {
		return acl, errMalformedACL
	}
	acl = iam.ACL{}
	for _, g := range document.List.Grants {
		who, err := grantee("id", g.Grantee.ID)
		if g.Grantee.URI != "" {
			who, err = grantee("uri", g.Grantee.URI)
		} else if g.Grantee.ID == "" && g.Grantee.EmailAddress != "" {
			err = errNoSuchEmail
		}
		if g.Other != nil || !slices.ContainsFunc(grantHeaders, func(h struct{ name, permission string }) bool { return h.permission == g.Permission }) {
			err = errMalformedACL
		}
		if err != nil {
			return acl, err
		}
		acl.Grants = append(acl.Grants, iam.Grant{Permission: g.Permission, Grantee: who})
	}
	if slices.Equal(acl.Grants, []iam.Grant{{Permission: iam.FullControl, Grantee: cmp.Or(document.Owner.ID, c.owner())}}) {
		acl = iam.ACL{Canned: iam.Private} // as it is shown
	}
	return acl, nil
}

// bucketACL returns the setting for an ACL, which is "" for one that names only the owner.
func bucketACL(acl iam.ACL) string {
	if acl.Canned != "" && !acl.Public() {
		return ""
	}
	return acl.String()
}

func (c *call) putBucketACL() error {
	acl, err := c.requestACL()
	if err != nil {
		return err
	}
	return c.setAccess(iam.SettingACL, bucketACL(acl))
}

func (c *call) putObjectACL() error {
	acl, err := c.requestACL()
	if err != nil {
		return err
	}
	reached, err := c.face.gate.OnBehalf()
	if err != nil {
		return err
	}
	if !reached && !acl.OnlyFor(c.owner()) {
		return errNeedsLevel
	} else if !reached {
		_, err := c.stat(c.key, c.query.Get("versionId"))
		return err
	}
	set, err := client.NewAttributes(s3meta.Metadata{iam.AttrACL: acl.String()}.Stored())
	if err != nil {
		return err
	}
	return c.update(client.ObjectChange{Set: set})
}

func (c *call) getBucketACL() error {
	found, err := c.access(c.bucket, iam.SettingACL)
	if err != nil {
		return err
	}
	return c.replyACL(found.Value, cmp.Or(found.Owner, c.owner()))
}

func (c *call) getObjectACL() error {
	o, err := c.stat(c.key, c.query.Get("versionId"))
	if err != nil {
		return err
	}
	text, owner, err := c.aclOf(o.Entry)
	if err != nil {
		return err
	}
	c.set(versionHeader, o.VersionID)
	return c.replyACL(text, owner)
}

// aclOf returns the ACL that counts for an object or an upload, and the owner of its bucket.
func (c *call) aclOf(e client.Entry) (acl, bucketOwner string, _ error) {
	found, err := c.access(c.bucket, "")
	if err != nil && refusal(err).status != http.StatusForbidden && refusal(err).status != http.StatusNotFound {
		return "", "", err
	}
	// A caller whom only the object is shared with does not see the bucket.
	if err != nil || found.Ownership == iam.ObjectWriter || found.Ownership == iam.OwnerPreferred {
		acl = attribute(e, iam.AttrACL)
	}
	return acl, cmp.Or(found.Owner, c.owner()), nil
}

// ownerIn returns the owner that an ACL names, or else that of the bucket.
func ownerIn(text, bucketOwner string) string {
	acl, _ := iam.ParseACL(text) // what is none names nobody
	return cmp.Or(acl.Owner, bucketOwner)
}

func (c *call) replyACL(text, bucketOwner string) error {
	acl, err := iam.ParseACL(text)
	if err != nil { // an attribute that came another way; it gives nothing
		acl = iam.ACL{Canned: iam.Private}
	}
	w := newDocument("AccessControlPolicy", 512)
	w.account("Owner", ownerIn(text, bucketOwner))
	w.begin("AccessControlList")
	grants := acl.Expand(bucketOwner)
	for _, group := range []bool{true, false} { // groups first, as clients know it
		for _, g := range grants {
			if iam.IsKey(g.Grantee) != group {
				w.grant(g)
			}
		}
	}
	w.end("AccessControlList")
	return c.reply(w, "AccessControlPolicy")
}

func (w *xmlWriter) grant(g iam.Grant) {
	*w = append(*w, `<Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type=`...)
	if iam.IsKey(g.Grantee) {
		*w = append(*w, `"CanonicalUser">`...)
		w.text("ID", g.Grantee)
		w.text("DisplayName", g.Grantee)
	}
	for uri, group := range groups {
		if group == g.Grantee {
			*w = append(*w, `"Group">`...)
			w.text("URI", uri)
		}
	}
	w.end("Grantee")
	w.text("Permission", g.Permission)
	w.end("Grant")
}
