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
	operator string // in its positive form, without a set and IfExists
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

// The positive form of each operator of the basic dialect, and of the others.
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

// ordering returns how a Numeric or Date operator reads and compares values; accepted is nil for others.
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

// parseOperator leaves the operator "" if it is none.
func parseOperator(text string, d dialect) (c condition) {
	if set, rest, _ := strings.Cut(text, ":"); d >= full && (set == forAll || set == forAny) {
		c.set, text = set, rest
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
	c.key, c.tag = foldASCII(name), tag
	if tagged {
		c.key += "/"
	}
	if c.operator == "" || c.operator == "Null" && (c.ifExists || c.set != "") {
		return c, malformed("the condition operator %.60q is not supported", operator)
	}
	if k, ok := findKey(c.key); !ok || tagged && tag == "" || k.dialect > d {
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

// parseValue returns the value as it is compared. The operator and the key are for errors.
func (c *condition) parseValue(operator, key, value string, d dialect) (string, error) {
	switch c.operator {
	case "Bool", "Null":
		if folded := foldASCII(value); folded == "true" || folded == "false" {
			return folded, nil
		}
		return "", malformed("%s takes true or false, not %.60q", operator, value)
	case "IpAddress":
		network, err := netip.ParsePrefix(value)
		if address, bad := netip.ParseAddr(value); bad == nil {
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
	// value must pass, so an absent key passes. Otherwise one value must pass, so an absent key fails. The loop ends
	// at the first value that decides the result, or that is unknown.
	needsAll := c.set == forAll || c.set == "" && c.negated
	for _, value := range values {
		matches, known := c.matches(value, r)
		if holds := matches != c.negated; holds != needsAll || !known {
			return holds, known
		}
	}
	return needsAll, true
}

// matches applies the positive operator. A value that it cannot read is unknown.
func (c condition) matches(value string, r *Request) (matches, known bool) {
	if read, accepted := ordering(c.operator); accepted != nil {
		got, ok := read(value)
		return slices.ContainsFunc(c.values, func(text string) bool {
			want, _ := read(text) // parseValue has checked it
			return slices.Contains(accepted, cmp.Compare(got, want))
		}), ok
	}
	switch c.operator {
	case "IpAddress":
		address, err := netip.ParseAddr(value)
		address = address.Unmap().WithZone("")
		return slices.ContainsFunc(c.networks, func(n netip.Prefix) bool { return n.Contains(address) }), err == nil
	case "BinaryEquals":
		return slices.Contains(c.values, value), true
	}
	allKnown := true
	for _, pattern := range c.values {
		pattern, ok, known := expand(pattern, r)
		if ok && known && c.matchesText(pattern, value) {
			return true, true
		}
		allKnown = allKnown && known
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
		return pattern == "*" || slices.EqualFunc(strings.SplitN(pattern, ":", 6), strings.SplitN(value, ":", 6), like) // an ARN has six parts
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
	if c.negated || c.ifExists || c.set == forAll {
		return false
	}
	if c.operator == "IpAddress" {
		return !slices.ContainsFunc(c.networks, func(n netip.Prefix) bool { return n.Bits() < n.Addr().BitLen()/4 })
	}
	return c.operator == "StringEquals" && (c.key == "aws:username" || c.key == "aws:userid") && !slices.Contains(c.values, username)
}
