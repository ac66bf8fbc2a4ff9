package iam

import (
	"maps"
	"slices"
	"strings"
)

// Policy variables, like ${aws:username}, may stand in resources and in the values of conditions.

const (
	username    = "${aws:username}"
	claimPrefix = "jwt:"
)

// In an expanded pattern, these bytes stand for a literal * and a literal ?, which are not wildcards. Neither byte
// occurs in UTF-8, so no policy can contain them.
const (
	literalStar = "\xfe"
	literalMark = "\xff"
)

var (
	quoteWildcards   = strings.NewReplacer("*", literalStar, "?", literalMark)
	unquoteWildcards = strings.NewReplacer(literalStar, "*", literalMark, "?")
)

// claimNames are the claims that a policy can name. The value is true if users may be able to choose the claim
// themselves. Such a claim is dropped if it has a slash: with "home/${jwt:name}/*", the name "ann/x" would otherwise
// lead into the prefix of the user ann.
var claimNames = map[string]bool{
	"sub": false, "iss": false, "aud": false, "jti": false, "client_id": false, "scope": false,
	"preferred_username": true, "upn": true, "email": true,
	"name": true, "given_name": true, "middle_name": true, "family_name": true, "nickname": true,
}

// Claims holds the claims of the token for which a credential was issued, encoded like the query of a URL. It has
// only the claims that policies can name.
type Claims string

// MaxClaims bounds Claims, in bytes. It has room for all of them, each escaped and of the greatest length.
const MaxClaims = 24 << 10

// NewClaims picks the claims that policies can name. The function find must return the value of a claim, of at most
// dfs.MaxClaimValue bytes, or "" if the token lacks it.
func NewClaims(find func(name string) string) Claims {
	var all Context // has the same encoding as Claims
	for _, name := range slices.Sorted(maps.Keys(claimNames)) {
		value := find(name)
		userChosen := claimNames[name]
		mayEscapePrefix := userChosen && strings.Contains(value, "/")
		if !mayEscapePrefix {
			all = all.With(name, value)
		}
	}
	return Claims(all)
}

func isClaim(variable string) bool {
	name, found := strings.CutPrefix(variable, claimPrefix)
	_, known := claimNames[name]
	return found && known
}

// isEscape tells whether a variable is one of ${*}, ${?} and ${$}, which stand for these characters themselves.
func isEscape(variable string) bool { return variable == "*" || variable == "?" || variable == "$" }

// readClaim is the reader of the condition keys like jwt:email.
func readClaim(r *Request, c condition) ([]string, bool) {
	value, present := lookUp(string(r.Claims), strings.TrimPrefix(c.key, claimPrefix))
	return single(value, present), !r.ClaimsUnknown
}

// checkVariables refuses variables that a dialect does not have. It returns the pattern with ${aws:userid} replaced
// by its synonym ${aws:username}.
func checkVariables(pattern string, d dialect) (string, error) {
	pattern = strings.ReplaceAll(pattern, "${aws:userid}", username)
	if d < withClaims {
		if strings.Count(pattern, "${") != strings.Count(pattern, username) {
			return "", malformed("%.200q has a variable other than %s", pattern, username)
		}
		return pattern, nil
	}
	for _, rest := range strings.Split(pattern, "${")[1:] {
		variable, _, closed := strings.Cut(rest, "}")
		supported := variable == "aws:username" || isEscape(variable) || isClaim(variable)
		if closed && supported {
			continue
		}
		return "", malformed("%.200q has a variable other than %s, ${*}, ${?}, ${$} and ${jwt:CLAIM} with one of %s",
			pattern, username, strings.Join(slices.Sorted(maps.Keys(claimNames)), ", "))
	}
	return pattern, nil
}

// expand replaces the variables of a pattern that checkVariables has accepted. A * or ? in a value becomes literal.
//
// If a variable has no value for this caller, ok is false, and the pattern must match nothing. If the caller's claims
// are unknown, each claim is replaced by the wildcard *, and known is false.
func expand(pattern string, r *Request) (expanded string, ok, known bool) {
	if !strings.Contains(pattern, "${") {
		return pattern, true, true
	}
	var text strings.Builder
	known = true
	for {
		before, rest, found := strings.Cut(pattern, "${")
		text.WriteString(before)
		if !found {
			return text.String(), true, known
		}
		var variable, value string
		variable, pattern, _ = strings.Cut(rest, "}")
		switch {
		case isEscape(variable):
			value = variable
		case !isClaim(variable): // ${aws:username}
			value = r.Principal
		case r.ClaimsUnknown:
			known = false
			text.WriteString("*")
			continue
		default:
			value, _ = lookUp(string(r.Claims), strings.TrimPrefix(variable, claimPrefix))
		}
		if value == "" {
			return "", false, true
		}
		text.WriteString(quoteWildcards.Replace(value))
	}
}

// widest replaces the user name and the claims in a pattern by *. The result matches all that the pattern can match
// for any caller.
func widest(pattern string) string {
	expanded, _, _ := expand(strings.ReplaceAll(pattern, username, "*"), &Request{ClaimsUnknown: true})
	return expanded
}

// cutCharacter removes a character from the start of a pattern, if the pattern has it there literally.
func cutCharacter(pattern, character string) (rest string, found bool) {
	switch character {
	case "*":
		character = literalStar
	case "?":
		character = literalMark
	case literalStar, literalMark: // in the text these are invalid UTF-8, and must not match an escaped * or ?
		return pattern, false
	}
	return strings.CutPrefix(pattern, character)
}

// NamedKeys returns the keys that the policy names, as principals or in conditions.
func (p *Policy) NamedKeys() (names []string) {
	p.any(func(s *statement) bool {
		names = append(names, s.principals...)
		for _, c := range s.conditions {
			if !c.testsPrincipal() {
				continue
			}
			for _, value := range c.values {
				names = append(names, keyIn(value))
			}
		}
		return false // visit every statement
	})
	return names
}

// PersonalPrefixes returns the key prefixes that a bucket policy sets aside for a principal with ${aws:username}.
// For the resource "bucket/home/${aws:username}/*" and the principal ann, that is "home/ann/".
func (p *Policy) PersonalPrefixes(principal string) (prefixes []string) {
	p.any(func(s *statement) bool {
		for _, resource := range s.resources {
			if !strings.Contains(resource, username) {
				continue
			}
			pattern, _, _ := expand(resource, &Request{Principal: principal, ClaimsUnknown: true})
			_, key, _ := strings.Cut(pattern, "/")
			if wildcard := strings.IndexAny(key, "*?"); wildcard >= 0 {
				key = key[:wildcard]
			}
			if strings.Contains(key, principal) {
				prefixes = append(prefixes, unquoteWildcards.Replace(key))
			}
		}
		return false // visit every statement
	})
	return prefixes
}
