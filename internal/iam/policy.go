package iam

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Policy is a parsed policy document. It never changes. The nil Policy has no statements.
type Policy struct {
	text       string
	statements []statement
}

type statement struct {
	deny         bool
	principals   []string // names of keys, or everybody
	notPrincipal bool
	actions      actionSet
	resources    []string // patterns of BUCKET or BUCKET/KEY
	notResource  bool
	conditions   []condition
}

const everybody = "*"

// Request is what a policy is asked.
type Request struct {
	Principal string // the name of a key; "" for a caller without one
	Action    string
	Resource  string // BUCKET or BUCKET/KEY
	// Below makes the request one for all resources that begin with Resource. It is allowed only
	// if all of them are, and denied if one may be.
	Below   bool
	Context Context

	Claims        Claims // of the token for which the caller's credential was issued
	ClaimsUnknown bool   // the principal signs in with tokens, and its claims are not at hand

	Listing           bool // Prefix and Delimiter are known
	Prefix, Delimiter string
	Tags              *string // of the object; nil when they are unknown
	NewTags           string  // tags that the request sets; "" means those in the Context

	Version dfs.VersionID   // of the object; 0 when it is unknown
	Lock    *dfs.ObjectLock // lock that the request sets; nil unless it could set one
	Brings  string          // PutObjectACL or PutObjectTagging, for a write that sets that too

	NoPublic bool // statements that allow something to the public do not count
}

// String returns the document as it was given.
func (p *Policy) String() string {
	if p == nil {
		return ""
	}
	return p.text
}

func (p *Policy) any(match func(*statement) bool) bool {
	if p != nil {
		for i := range p.statements {
			if match(&p.statements[i]) {
				return true
			}
		}
	}
	return false
}

// HasDeny tells whether the policy can deny anything.
func (p *Policy) HasDeny() bool { return p.any(func(s *statement) bool { return s.deny }) }

// Public tells whether the policy allows something to everybody, from anywhere.
func (p *Policy) Public() bool { return p.any((*statement).public) }

// AllowsStrangers tells whether the policy may allow something to a caller without a key.
func (p *Policy) AllowsStrangers() bool {
	return p.any(func(s *statement) bool { return !s.deny && s.names("") })
}

// Favoured returns the names of keys that a statement allows something, or exempts from a deny.
func (p *Policy) Favoured() (names []string) {
	if p == nil {
		return nil
	}
	for _, s := range p.statements {
		if s.deny == s.notPrincipal { // an Allow with Principal, or a Deny with NotPrincipal
			names = append(names, s.principals...)
		}
		for _, c := range s.conditions {
			// Likewise for conditions on the user: a positive one in an Allow, or a negated one in a Deny.
			if s.deny != c.negated || c.key != "aws:username" && c.key != "aws:userid" && c.key != "aws:principalarn" {
				continue
			}
			for _, value := range c.values {
				names = append(names, value[strings.LastIndexByte(value, '/')+1:])
			}
		}
	}
	return names
}

// AsksAnonymousUploads tells whether the policy has the statement that MinIO's tools write for the access modes
// "upload" and "public". Only that statement shows that anonymous uploads are intended: the author of another
// statement for "*" may just mean all keys.
func (p *Policy) AsksAnonymousUploads() bool {
	upload := list{"s3:AbortMultipartUpload", DeleteObject, "s3:ListMultipartUploadParts", PutObject}
	writeOnly, _ := parseActions(field{value: upload}, false) // they exist
	readWrite, _ := parseActions(field{value: append(upload, GetObject)}, false)
	return p.any(func(s *statement) bool {
		return s.public() && s.conditions == nil && (s.actions == writeOnly || s.actions == readWrite)
	})
}

func (s *statement) public() bool {
	return !s.deny && s.names("") && !slices.ContainsFunc(s.conditions, condition.narrows)
}

// Denies tells whether a statement denies the request, or might if more were known of it.
func (p *Policy) Denies(r *Request) bool {
	action := actionNumbers[r.Action]
	return p.any(func(s *statement) bool {
		return s.deny && s.actions.has(action) && s.names(r.Principal) && s.reaches(r, false) && s.holds(r, true)
	})
}

// Allows tells whether a statement allows the request, whatever is unknown of it.
func (p *Policy) Allows(r *Request) bool {
	action := actionNumbers[r.Action]
	return p.any(func(s *statement) bool {
		return !s.deny && s.actions.has(action) && s.names(r.Principal) && s.reaches(r, true) && s.holds(r, false) && !(r.NoPublic && s.public())
	})
}

// Mentions tells whether the policy may allow the principal anything in the bucket that is the
// resource of the request.
func (p *Policy) Mentions(r *Request) bool {
	inside := *r
	inside.Resource, inside.Below = r.Resource+"/", true
	return p.any(func(s *statement) bool {
		return !s.deny && s.names(r.Principal) && (s.reaches(r, false) || s.reaches(&inside, false)) && s.holds(r, true) && !(r.NoPublic && s.public())
	})
}

// names tells whether the statement applies to a principal, which is "" for an anonymous caller.
func (s *statement) names(principal string) bool {
	return (slices.Contains(s.principals, everybody) || slices.Contains(s.principals, principal)) != s.notPrincipal
}

// reaches tells whether the statement applies to every resource of the request (if all is set), or to at least one.
// The two differ for a request with Below: for all that begins with "b/logs/", the pattern "b/*" matches every
// resource, and "b/logs/2030*" only some.
//
// NotResource swaps the two tests: the statement applies to every resource only if its patterns match none. So all
// != s.notResource means that a pattern must match every resource, which one with an unknown claim cannot prove.
func (s *statement) reaches(r *Request, all bool) bool {
	return s.notResource != slices.ContainsFunc(s.resources, func(pattern string) bool {
		pattern, ok, known := expand(pattern, r)
		switch {
		case !ok, !known && all != s.notResource: // a variable has no value, or an unknown one
			return false
		case !r.Below:
			return like(pattern, r.Resource)
		case all != s.notResource:
			return strings.HasSuffix(pattern, "*") && like(pattern, r.Resource)
		}
		return mayBegin(pattern, r.Resource)
	})
}

// holds tells whether all conditions of the statement are true. An unknown one counts as ifUnknown. One that belongs
// to another step of an upload counts in favour of the caller.
func (s *statement) holds(r *Request, ifUnknown bool) bool {
	for _, c := range s.conditions {
		holds, known := c.test(r)
		if c.evaluatedElsewhere(r) {
			holds = !s.deny
		}
		if known && !holds || !known && !ifUnknown {
			return false
		}
	}
	return true
}

// like matches text against a pattern, in which * is any text and ? any character.
func like(pattern, text string) bool {
	var afterStar, retry string // the pattern behind the last *, and the text from which it was last tried
	starred := false
	for text != "" {
		_, size := utf8.DecodeRuneInString(text)
		rest, literal := cutCharacter(pattern, text[:size])
		switch {
		case pattern == "*":
			return true
		case strings.HasPrefix(pattern, "*"):
			pattern = pattern[1:]
			afterStar, retry, starred = pattern, text, true
		case strings.HasPrefix(pattern, "?"):
			pattern, text = pattern[1:], text[size:]
		case literal:
			pattern, text = rest, text[size:]
		case starred: // a mismatch: let the last * take one more character
			_, size = utf8.DecodeRuneInString(retry)
			retry = retry[size:]
			pattern, text = afterStar, retry
		default:
			return false
		}
	}
	return strings.Trim(pattern, "*") == ""
}

// mayBegin tells whether some text that begins with prefix matches a pattern.
func mayBegin(pattern, prefix string) bool {
	for _, got := range prefix {
		want, size := utf8.DecodeRuneInString(pattern)
		switch first := pattern[:size]; {
		case first == literalStar, first == literalMark: // a * or ? that is no wildcard; see variables.go
			if unquoteWildcards.Replace(first) != string(got) {
				return false
			}
		case want == '*' || size == 0 || want != '?' && want != got: // a * matches the rest; the pattern's end or a mismatch fails
			return want == '*'
		}
		pattern = pattern[size:]
	}
	return true
}
