package iam

import (
	"encoding/json"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Bounds of policy documents, in bytes. A key's policy may be larger, because it may merge several MinIO policies.
const (
	MaxBucketPolicy = 20 << 10
	MaxKeyPolicy    = 64 << 10

	maxDepth = 8 // levels of nesting in their JSON
)

// The values of the argument forBucket of parsePolicy.
const (
	bucketPolicy = true  // each statement must name a Principal
	keyPolicy    = false // no statement may name one
)

func malformed(format string, args ...any) error {
	return dfs.Errorf(dfs.Invalid, "the policy cannot be used: "+format, args...)
}

// ParseBucketPolicy reads the policy of a bucket. Each statement names principals, and resources
// that can lie in the bucket. Errors: dfs.Invalid.
func ParseBucketPolicy(text, bucket string) (*Policy, error) {
	p, err := parsePolicy(text, MaxBucketPolicy, bucketPolicy, withClaims)
	if err != nil {
		return nil, err
	}
	for _, s := range p.statements {
		for _, resource := range s.resources {
			pattern := widest(resource)
			inBucket := like(pattern, bucket) || mayBegin(pattern, bucket+"/")
			if !inBucket {
				return nil, malformed("the resource %.200q is not in the bucket %s", resource, bucket)
			}
		}
	}
	return p, nil
}

// IsPublicPolicy is Policy.Public for the text of a bucket's policy. It does not check the bucket's name, because
// the bucket may have been renamed.
func IsPublicPolicy(text string) bool {
	p, _ := parsePolicy(text, MaxBucketPolicy, bucketPolicy, withClaims) // an error gives nil, which is not public
	return p.Public()
}

// ParseKeyPolicy reads a policy that is attached to a key, and so names no principal. Errors:
// dfs.Invalid.
func ParseKeyPolicy(text string) (*Policy, error) {
	return parsePolicy(text, MaxKeyPolicy, keyPolicy, withClaims)
}

// CheckBasic refuses a setting that feature levels 6 and 7 cannot parse.
func CheckBasic(setting Setting, text string) (err error) {
	switch {
	case setting == SettingPolicy && text != "":
		_, err = parsePolicy(text, MaxBucketPolicy, bucketPolicy, basic)
	case setting == SettingNotifications:
		_, err = parseRules(text, basicEvents)
	}
	return err
}

// CheckBasicKeyPolicy is CheckBasic for the policy of a key.
func CheckBasicKeyPolicy(text string) error {
	_, err := parsePolicy(text, MaxKeyPolicy, keyPolicy, basic)
	return err
}

// CheckWithoutClaims refuses a setting that feature level 8 cannot parse.
func CheckWithoutClaims(setting Setting, text string) (err error) {
	if setting == SettingPolicy && text != "" {
		_, err = parsePolicy(text, MaxBucketPolicy, bucketPolicy, full)
	}
	return err
}

// CheckKeyPolicyWithoutClaims is CheckWithoutClaims for the policy of a key.
func CheckKeyPolicyWithoutClaims(text string) error {
	_, err := parsePolicy(text, MaxKeyPolicy, keyPolicy, full)
	return err
}

// parsePolicy reads a document of at most limit bytes, which may use the parts of the language that d has.
func parsePolicy(text string, limit int, forBucket bool, d dialect) (*Policy, error) {
	if len(text) > limit {
		return nil, malformed("it has %d bytes, and may have %d", len(text), limit)
	}
	document, err := readDocument(text)
	if err != nil {
		return nil, err
	}
	p := &Policy{text: text}
	for _, field := range document {
		switch field.name {
		case "Version":
			if field.value != "2012-10-17" && field.value != "2008-10-17" {
				return nil, malformed("its Version must be 2012-10-17")
			}
		case "Id", "ID": // accepted and ignored
		case "Statement":
			for _, value := range listOf(field.value) {
				s, err := parseStatement(value, forBucket, d)
				if err != nil {
					return nil, err
				}
				p.statements = append(p.statements, s)
			}
		default:
			return nil, malformed("%.60q is no element of a policy", field.name)
		}
	}
	if len(p.statements) == 0 {
		return nil, malformed("it has no Statement")
	}
	return p, nil
}

func parseStatement(value any, forBucket bool, d dialect) (s statement, err error) {
	fields, _ := value.(object)
	var seen []string // the names of the elements, without "Not"
	for _, field := range fields {
		name, negated := strings.CutPrefix(field.name, "Not")
		if slices.Contains(seen, name) {
			return s, malformed("a statement has both %s and Not%[1]s", name)
		}
		seen = append(seen, name)
		switch field.name {
		case "Sid": // accepted and ignored
		case "Effect":
			s.deny = field.value == "Deny"
			if !s.deny && field.value != "Allow" {
				err = malformed("an Effect must be Allow or Deny")
			}
		case "Principal", "NotPrincipal":
			s.notPrincipal = negated
			s.principals, err = parsePrincipals(field.value)
		case "Action", "NotAction":
			s.actions, err = parseActions(field, negated)
		case "Resource", "NotResource":
			s.notResource = negated
			s.resources, err = parseResources(field, d)
		case "Condition":
			s.conditions, err = parseConditions(field.value, d)
		default:
			err = malformed("%.60q is no element of a statement", field.name)
		}
		if err != nil {
			return s, err
		}
	}
	for _, name := range []string{"Effect", "Action", "Resource"} {
		if !slices.Contains(seen, name) {
			return s, malformed("a statement has no %s", name)
		}
	}
	switch {
	case forBucket && s.principals == nil:
		return s, malformed("a statement has no Principal")
	case !forBucket && s.principals != nil:
		return s, malformed("the policy of a key names no Principal")
	case s.notPrincipal && !s.deny:
		return s, malformed("NotPrincipal needs the Effect Deny")
	case !forBucket: // a key's policy applies to whoever has it
		s.principals = []string{everybody}
	}
	if s.deny { // a deny also covers the versions of what it names
		s.actions = s.actions.withVersions()
	}
	return s, nil
}

func parsePrincipals(value any) (names []string, _ error) {
	if value == everybody {
		return []string{everybody}, nil
	}
	kinds, _ := value.(object)
	for _, kind := range kinds {
		given, err := kind.strings()
		if err != nil {
			return nil, err
		}
		if kind.name != "AWS" && kind.name != "CanonicalUser" {
			return nil, malformed("principals of the kind %.60q are not supported", kind.name)
		}
		for _, principal := range given {
			name := keyIn(principal)
			namesKey := IsKey(name) && name != string(dfs.Anonymous)
			if !namesKey && principal != everybody {
				return nil, malformed(`the principal %.200q is none of "*", KEY, arn:aws:iam:::user/KEY and arn:aws:iam::KEY:root`, principal)
			}
			names = append(names, name)
		}
	}
	if names == nil {
		return nil, malformed(`a Principal is "*" or like {"AWS": ["KEY"]}`)
	}
	return names, nil
}

// keyIn returns the name of the key that a principal stands for.
func keyIn(principal string) string {
	rest, ok := strings.CutPrefix(principal, "arn:aws:iam::")
	account, resource, _ := strings.Cut(rest, ":")
	switch {
	case ok && resource == "root":
		return account
	case ok && strings.HasPrefix(resource, "user/"):
		return resource[len("user/"):]
	}
	return principal
}

// parseActions returns the actions that the patterns in a field match or, for NotAction, all other actions.
func parseActions(field field, negated bool) (set actionSet, _ error) {
	patterns, err := field.strings()
	if err != nil {
		return set, err
	}
	for _, pattern := range patterns {
		matched := actionsLike(pattern)
		if matched == (actionSet{}) {
			return set, malformed("%.60q is no action of S3", pattern)
		}
		set = actionSet{set[0] | matched[0], set[1] | matched[1]} // the union
	}
	if negated {
		set = actionSet{^set[0], ^set[1]} // the complement
	}
	return set, nil
}

// parseResources returns the patterns in a field, without the prefix of their ARNs.
func parseResources(field field, d dialect) ([]string, error) {
	patterns, err := field.strings()
	if err != nil {
		return nil, err
	}
	for i, resource := range patterns {
		pattern, isARN := strings.CutPrefix(resource, "arn:aws:s3:::")
		valid := (isARN && pattern != "") || resource == "*"
		if !valid {
			return nil, malformed("the resource %.200q is not like arn:aws:s3:::BUCKET/KEY", resource)
		}
		patterns[i], err = checkVariables(pattern, d)
		if err != nil {
			return nil, err
		}
	}
	return patterns, nil
}

func parseConditions(value any, d dialect) (all []condition, _ error) {
	byOperator, ok := value.(object)
	if !ok {
		return nil, malformed("a Condition must be an object")
	}
	for _, operator := range byOperator {
		byKey, _ := operator.value.(object)
		if len(byKey) == 0 {
			return nil, malformed("the condition %.60q compares nothing", operator.name)
		}
		for _, key := range byKey {
			values, err := key.strings()
			if err != nil {
				return nil, err
			}
			c, err := parseCondition(operator.name, key.name, values, d)
			if err != nil {
				return nil, err
			}
			all = append(all, c)
		}
	}
	return all, nil
}

// object is a JSON object with its fields in the order of the text. A value is an object, a list, a string, or nil.
// Numbers, true and false become strings.
type (
	object []field
	list   []any
	field  struct {
		name  string
		value any
	}
)

// listOf returns a list as it is, and wraps any other value in a list of one.
func listOf(value any) list {
	if values, ok := value.(list); ok {
		return values
	}
	return list{value}
}

// strings returns the value of a field, which must be a string or a non-empty list of strings.
func (f field) strings() (texts []string, _ error) {
	values := listOf(f.value)
	for _, value := range values {
		if text, ok := value.(string); ok {
			texts = append(texts, text)
		}
	}
	if len(texts) == 0 || len(texts) < len(values) {
		return nil, malformed("%.60q must be a string, or a list of one or more", f.name)
	}
	return texts, nil
}

// readDocument parses a text that must be exactly one JSON object. Unlike json.Unmarshal, it refuses an object that
// has a name twice, because one of the two values would be lost.
func readDocument(text string) (object, error) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	value, err := readValue(d, maxDepth)
	if dfs.CodeOf(err) == dfs.Invalid { // an error of this package, not of the decoder
		return nil, err
	}
	document, isObject := value.(object)
	_, afterValue := d.Token()
	isOneValue := err == nil && afterValue == io.EOF
	if !isOneValue || !isObject || !utf8.ValidString(text) {
		return nil, malformed("it is not one JSON object in UTF-8") // the decoder's words may change with Go's version
	}
	return document, nil
}

// readValue reads the next value, in which lists and objects may be nested depth levels deep.
func readValue(d *json.Decoder, depth int) (any, error) {
	token, err := d.Token()
	switch token := token.(type) {
	case bool:
		return strconv.FormatBool(token), nil
	case json.Number:
		return string(token), nil
	case json.Delim:
		if depth == 0 {
			return nil, malformed("it is nested too deeply")
		}
		return readCollection(d, token == '{', depth-1)
	}
	return token, err // a string, or nil
}

// readCollection reads the rest of a list or, if isObject is set, of an object.
func readCollection(d *json.Decoder, isObject bool, depth int) (any, error) {
	var values list // for an object, names and values alternate
	for d.More() {
		value, err := readValue(d, depth)
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	if _, err := d.Token(); err != nil { // the closing bracket
		return values, err
	}
	if !isObject {
		return values, nil
	}
	fields := object{}
	seen := make(map[string]bool)
	for ; len(values) > 1; values = values[2:] {
		name, _ := values[0].(string)
		if seen[name] {
			return nil, malformed("an object has %.60q twice", name)
		}
		seen[name] = true
		fields = append(fields, field{name, values[1]})
	}
	return fields, nil
}
