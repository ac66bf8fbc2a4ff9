package federation

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// claimSet is the claims of a token or of UserInfo.
type claimSet map[string]json.RawMessage

// find returns a claim, or nil if it is missing or null. If no claim has the whole name, a name with dots is a path
// into nested objects. Each dot is tried as the separator, because a key such as kubernetes.io has dots itself.
func (c claimSet) find(name string) json.RawMessage {
	if value, found := c[name]; found && string(value) != "null" {
		return value
	}
	for i := range len(name) {
		if name[i] != '.' {
			continue
		}
		var inside claimSet
		if json.Unmarshal(c[name[:i]], &inside) != nil { // there is no object of that name
			continue
		}
		if value := inside.find(name[i+1:]); value != nil {
			return value
		}
	}
	return nil
}

// text returns "" for a claim that is missing or no string.
func (c claimSet) text(name string) (text string) {
	_ = json.Unmarshal(c.find(name), &text)
	return text
}

// storable returns the text of a claim, or "" if the cluster cannot store that text.
func (c claimSet) storable(name string) string {
	text := c.text(name)
	if dfs.CheckClaimValue(name, text) != nil {
		return ""
	}
	return text
}

// isTrue also accepts the string that some providers send.
func isTrue(value json.RawMessage) bool { return string(value) == "true" || string(value) == `"true"` }

// proofs maps each claim that users may enter themselves to the claims with which a provider says that it has
// verified the value. xms_edov is Entra ID's.
var proofs = map[string][]string{
	"email":        {"email_verified", "xms_edov"},
	"phone_number": {"phone_number_verified"},
}

// claimStatus says whether a claim may be believed.
type claimStatus int

const (
	believed   claimStatus = iota // it is verified, or needs no verification
	missing                       // there is no such claim
	unproved                      // the provider does not say whether it has verified it
	unverified                    // the provider says that it has not
)

// statusOf tells whether the claim with that name may be believed. The first of its proofs that is present decides.
func (r *Remote) statusOf(claims claimSet, name string) claimStatus {
	if claims.find(name) == nil {
		return missing
	}
	for _, proof := range proofs[name] {
		if value := claims.find(proof); isTrue(value) {
			return believed
		} else if value != nil {
			return unverified
		}
	}
	trustedEmail := name == "email" && r.settings.TrustEmail
	if proofs[name] == nil || trustedEmail {
		return believed
	}
	return unproved
}

// believedText returns "" for a claim that is not believed, or cannot be kept.
func (r *Remote) believedText(claims claimSet, name string) string {
	if r.statusOf(claims, name) != believed {
		return ""
	}
	return claims.storable(name)
}

// lacks tells whether a claim or its verification is missing, so that the UserInfo endpoint might supply it.
func (r *Remote) lacks(claims claimSet, name string) bool {
	found := r.statusOf(claims, name)
	return found == missing || found == unproved
}

// hasOverage tells whether a token says that its groups are left out: Entra ID does that above 200, with
// a distributed claim (OpenID Connect Core 1.0, section 5.6.2) or with hasgroups.
func (r *Remote) hasOverage(claims claimSet) bool {
	name := r.settings.GroupsClaim
	if claims.find(name) != nil {
		return false
	}
	if claims.find("_claim_names."+name) != nil {
		return true
	}
	return name == "groups" && isTrue(claims.find("hasgroups"))
}

// add copies the claims that the token's claims c lack from userInfo. A proof of verification counts only for the value
// that it came with, so add first deletes the proofs that would end up beside the other source's value.
func (c claimSet) add(userInfo claimSet) {
	for name, proofNames := range proofs {
		for _, proof := range proofNames {
			if c.find(name) == nil { // the value will be that of UserInfo
				delete(c, proof)
			} else if c.text(name) != userInfo.text(name) { // the token's value stays, and UserInfo has another
				delete(userInfo, proof)
			}
		}
	}
	for name, value := range userInfo {
		if c.find(name) == nil {
			c[name] = value
		}
	}
}

// parseGroups reads a string, an object whose names are the groups, as Zitadel sends, or a list of either.
func parseGroups(raw json.RawMessage) (groups []string, ok bool) {
	var value any
	if json.Unmarshal(raw, &value) != nil {
		return nil, false
	}
	items, isList := value.([]any)
	if !isList {
		items = []any{value}
	}
	for _, item := range items {
		switch item := item.(type) {
		case string:
			groups = append(groups, item)
		case map[string]any:
			for _, name := range slices.Sorted(maps.Keys(item)) {
				if item[name] != nil && item[name] != false {
					groups = append(groups, name)
				}
			}
		default:
			return nil, false
		}
	}
	return groups, true
}

// forPolicies picks the claims that policies can name.
func (r *Remote) forPolicies(claims claimSet) iam.Claims {
	return iam.NewClaims(func(name string) string {
		if name == "aud" { // it may be a list
			return r.settings.TokenAudience()
		}
		return r.believedText(claims, name)
	})
}

// identify picks the claims that the cluster keeps. A user without a usable name is named by the subject.
func (r *Remote) identify(claims claimSet) (Verified, error) {
	var v Verified
	v.Subject = claims.text("sub")
	if err := dfs.CheckClaimValue("its subject", v.Subject); err != nil {
		return Verified{}, invalid("%s", dfs.MessageOf(err))
	}
	v.Name = cmp.Or(r.believedText(claims, r.settings.NameClaim), v.Subject)
	v.Profile = &access.Profile{
		Name: cmp.Or(claims.storable("name"), claims.storable("preferred_username")), Email: claims.storable("email"),
		EmailVerified: r.believedText(claims, "email") != "",
	}
	// A missing claim gives no groups. One that is not believed gives none either, and Caveat tells the user why.
	name := r.settings.GroupsClaim
	switch r.statusOf(claims, name) {
	case believed:
		var ok bool
		if v.Groups, ok = parseGroups(claims.find(name)); !ok {
			return Verified{}, invalid("its claim %q is not a string, a list of strings or an object", name)
		}
	case unverified:
		v.Caveat = fmt.Sprintf("provider %s has not verified the %s %.100q, so it does not count; verify it there, and sign in again", r.settings.Name, name, claims.text(name))
	case unproved:
		v.Caveat = fmt.Sprintf("provider %s does not say that it has verified the %s %.100q, so it does not count; have it send %s", r.settings.Name, name, claims.text(name), proofs[name][0])
		if name == "email" {
			v.Caveat += ", or set it with --trust-email if its users cannot choose their addresses"
		}
	}
	if r.hasOverage(claims) {
		v.Caveat = fmt.Sprintf("provider %s has left the claim %q out of the token, because the user is in too many groups (overage); "+
			"have it send only the groups that are assigned to the application, or use roles", r.settings.Name, name)
	}
	var err error
	v.Raw, err = json.Marshal(claims)
	return v, err
}
