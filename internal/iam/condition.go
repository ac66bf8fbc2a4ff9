package iam

import (
	"cmp"
	"encoding/base64"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// dialect says which parts of the language a document may use.
type dialect int

const (
	basic      dialect = iota // what feature levels 6 and 7 accept; old logs are replayed, so its errors must not change
	full                      // what level 8 accepts; its errors must not change either
	withClaims                // adds escapes and the claims of tokens
)

// condition is one test of a statement, such as {"StringLike": {"s3:prefix": ["a/*", "b/*"]}}. A value that the key
// has in a request matches if it matches any of the condition's values.
type condition struct {
	operator string // without "Not", "IfExists" and the set prefix; the next three fields record those
	negated  bool
	ifExists bool   // it holds if the key is absent
	set      string // forAll, forAny or ""
	key      string // in lower case, up to the slash before the name of a tag
	tag      string // the name of that tag; "" for other keys
	values   []string
	networks []netip.Prefix // of IpAddress
}

const (
	forAll = "ForAllValues"
	forAny = "ForAnyValue"
)

// These map each operator to its positive form. basicOperators has those of the basic dialect. The later dialects add
// moreOperators, and the Numeric and Date operators that ordering recognizes.
var (
	basicOperators = map[string]string{
		"StringEquals": "StringEquals", "StringNotEquals": "StringEquals",
		"StringEqualsIgnoreCase": "StringEqualsIgnoreCase", "StringNotEqualsIgnoreCase": "StringEqualsIgnoreCase",
		"StringLike": "StringLike", "StringNotLike": "StringLike",
		"IpAddress": "IpAddress", "NotIpAddress": "IpAddress",
		"Bool": "Bool", "Null": "Null",
	}
	moreOperators = map[string]string{
		"ArnEquals": "ArnLike", "ArnNotEquals": "ArnLike", "ArnLike": "ArnLike", "ArnNotLike": "ArnLike",
		"BinaryEquals": "BinaryEquals", "NumericNotEquals": "NumericEquals", "DateNotEquals": "DateEquals",
	}
)

// relations has the results of cmp.Compare that each Numeric and Date operator accepts.
var relations = map[string][]int{"Equals": {0}, "LessThan": {-1}, "LessThanEquals": {-1, 0}, "GreaterThan": {1}, "GreaterThanEquals": {0, 1}}

// ordering returns the function with which a Numeric or Date operator reads its operands, and the results of
// cmp.Compare that satisfy the operator. For any other operator, accepted is nil.
func ordering(operator string) (read func(string) (float64, bool), accepted []int) {
	if relation, ok := strings.CutPrefix(operator, "Numeric"); ok {
		return readNumber, relations[relation]
	}
	if relation, ok := strings.CutPrefix(operator, "Date"); ok {
		return readDate, relations[relation]
	}
	return nil, nil
}

// The syntax is fixed here, so that no version of Go accepts more.
var (
	numberSyntax = regexp.MustCompile(`^[-+]?\d+(\.\d+)?$`)
	dateSyntax   = regexp.MustCompile(`^\d{4}-\d\d(-\d\d(T\d\d:\d\d(:\d\d(\.\d{1,9})?)?(Z|[-+][01]\d:[0-5]\d))?)?$`)
)

func readNumber(text string) (float64, bool) {
	n, err := strconv.ParseFloat(text, 64)
	return n, err == nil && numberSyntax.MatchString(text)
}

// readDate takes ISO 8601 or Unix seconds, and returns the latter.
func readDate(text string) (float64, bool) {
	if !dateSyntax.MatchString(text) {
		return readNumber(text)
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", time.DateOnly, "2006-01"} {
		if at, err := time.Parse(layout, text); err == nil {
			return float64(at.Unix()), true
		}
	}
	return 0, false
}

// parseOperator returns a condition with the fields that a text like "ForAnyValue:StringNotLikeIfExists" determines.
// The field operator is "" if the dialect has no such operator.
func parseOperator(text string, d dialect) (c condition) {
	set, rest, _ := strings.Cut(text, ":")
	hasSet := set == forAll || set == forAny
	if hasSet && d >= full {
		c.set = set
		text = rest
	}
	text, c.ifExists = strings.CutSuffix(text, "IfExists")
	c.negated = strings.Contains(text, "Not")
	switch _, accepted := ordering(text); {
	case d == basic:
		c.operator = basicOperators[text]
	case accepted != nil: // a Numeric or Date comparison
		c.operator = text
	default:
		c.operator = cmp.Or(basicOperators[text], moreOperators[text])
	}
	return c
}

func parseCondition(operator, key string, values []string, d dialect) (condition, error) {
	c := parseOperator(operator, d)
	name, tag, tagged := strings.Cut(key, "/")
	c.key = foldASCII(name)
	c.tag = tag
	if tagged {
		c.key += "/"
	}
	nullWithModifier := c.operator == "Null" && (c.ifExists || c.set != "")
	if c.operator == "" || nullWithModifier {
		return c, malformed("the condition operator %.60q is not supported", operator)
	}
	definition, found := findKey(c.key)
	inDialect := found && definition.dialect <= d
	emptyTag := tagged && tag == ""
	if !inDialect || emptyTag {
		return c, malformed("the condition key %.160q is not supported", key)
	}
	for _, value := range values {
		value, err := c.parseValue(operator, key, value, d)
		if err != nil {
			return c, err
		}
		c.values = append(c.values, value)
	}
	return c, nil
}

// parseValue validates one value of the condition, and returns it in the form in which it is compared. For IpAddress
// it also appends to c.networks. The arguments operator and key are the policy's own spellings, for error messages.
func (c *condition) parseValue(operator, key, value string, d dialect) (string, error) {
	switch c.operator {
	case "Bool", "Null":
		if folded := foldASCII(value); folded == "true" || folded == "false" {
			return folded, nil
		}
		return "", malformed("%s takes true or false, not %.60q", operator, value)
	case "IpAddress":
		network, err := netip.ParsePrefix(value)
		if address, addressErr := netip.ParseAddr(value); addressErr == nil { // a network of one address
			network, err = address.Prefix(address.BitLen())
		}
		if err != nil || c.key != "aws:sourceip" {
			return "", malformed("%s compares aws:SourceIp with addresses or networks, not %.60s with %.60q", operator, key, value)
		}
		c.networks = append(c.networks, network)
		return value, nil
	case "BinaryEquals":
		decoded, err := base64.StdEncoding.DecodeString(value)
		if err != nil {
			return "", malformed("%s takes base64, not %.60q", operator, value)
		}
		return string(decoded), nil
	}
	if read, accepted := ordering(c.operator); accepted != nil {
		if _, ok := read(value); !ok {
			return "", malformed("%s cannot compare %.60q: a number is like 1.2, a date like 2030-01-31T12:00:00Z", operator, value)
		}
	}
	return checkVariables(value, d)
}

// test evaluates the condition for a request. If known is false, the request lacks the facts to decide it.
func (c condition) test(r *Request) (holds, known bool) {
	key, _ := findKey(c.key) // parseCondition has checked it
	values, known := key.read(r, c)
	absent := len(values) == 0
	switch {
	case !known:
		return false, false
	case c.operator == "Null": // tests only whether the key is absent
		return slices.Contains(c.values, strconv.FormatBool(absent)), true
	case absent && c.ifExists:
		return true, true
	}
	// A key may have several values in the request. With ForAllValues, or with a negated operator and no set, every
	// value must pass, so an absent key passes. Otherwise one value must pass, so an absent key fails.
	needsAll := c.set == forAll || (c.set == "" && c.negated)
	for _, value := range values {
		matches, known := c.matches(value, r)
		passes := matches != c.negated
		switch {
		case !known:
			return passes, false
		case needsAll && !passes:
			return false, true
		case !needsAll && passes:
			return true, true
		}
	}
	return needsAll, true
}

// matches tells whether a value of the request matches any of the condition's values, by the positive form of the
// operator. The result is not known if the value cannot be parsed, or if it depends on an unknown claim.
func (c condition) matches(value string, r *Request) (matches, known bool) {
	if read, accepted := ordering(c.operator); accepted != nil {
		got, parsed := read(value)
		matches = slices.ContainsFunc(c.values, func(text string) bool {
			want, _ := read(text) // parseValue has checked it
			return slices.Contains(accepted, cmp.Compare(got, want))
		})
		return matches, parsed
	}
	switch c.operator {
	case "IpAddress":
		address, err := netip.ParseAddr(value)
		address = address.Unmap().WithZone("")
		matches = slices.ContainsFunc(c.networks, func(n netip.Prefix) bool { return n.Contains(address) })
		return matches, err == nil
	case "BinaryEquals":
		return slices.Contains(c.values, value), true
	}
	allKnown := true
	for _, pattern := range c.values {
		expanded, ok, claimsKnown := expand(pattern, r)
		if !claimsKnown {
			allKnown = false
		} else if ok && c.matchesText(expanded, value) {
			return true, true
		}
	}
	return false, allKnown
}

// matchesText applies an operator for strings to an expanded pattern.
func (c condition) matchesText(pattern, value string) bool {
	switch c.operator {
	case "StringLike":
		return like(pattern, value)
	case "StringEqualsIgnoreCase":
		return foldASCII(unquoteWildcards.Replace(pattern)) == foldASCII(value)
	case "ArnLike":
		// An ARN has six parts, which are matched separately.
		return pattern == "*" || slices.EqualFunc(strings.SplitN(pattern, ":", 6), strings.SplitN(value, ":", 6), like)
	}
	return unquoteWildcards.Replace(pattern) == value
}

// foldASCII lowers only ASCII letters, so its result does not depend on the Unicode version of this program.
func foldASCII(text string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, text)
}

// narrows tells whether the condition keeps the public out, by naming users or networks. A network wider than /8
// (/32 for IPv6) counts as public, and so does ${aws:username}, which matches every user.
func (c condition) narrows() bool {
	if c.negated || c.ifExists || c.set == forAll { // each of these may pass a request that lacks the key
		return false
	}
	if c.operator == "IpAddress" {
		isWide := func(n netip.Prefix) bool { return n.Bits() < n.Addr().BitLen()/4 }
		return !slices.ContainsFunc(c.networks, isWide)
	}
	namesUsers := c.operator == "StringEquals" && (c.key == "aws:username" || c.key == "aws:userid")
	return namesUsers && !slices.Contains(c.values, username)
}

// testsPrincipal tells whether the condition's key identifies the caller.
func (c condition) testsPrincipal() bool {
	return c.key == "aws:username" || c.key == "aws:userid" || c.key == "aws:principalarn"
}
