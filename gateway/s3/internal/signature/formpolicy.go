package signature

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/internal/s3meta"
	"github.com/dfs-go/dfs-go/internal/textfile"
)

// formPolicy is what the signer of a form allows.
type formPolicy struct {
	expiration  time.Time
	conditions  []formCondition
	least, most int64 // bytes of the file
}

type formCondition struct {
	field, value string // the field in lower case
	prefix       bool   // starts-with; else eq
	text         string // the condition as an error quotes it
}

var (
	errPolicyExpired = s3err.AccessDenied("Invalid according to Policy: Policy expired.")
	errPolicyJSON    = invalidPolicy("Invalid JSON.")
)

func invalidPolicy(mistake string) s3err.Error {
	return s3err.New(http.StatusBadRequest, "InvalidPolicyDocument", "Invalid Policy: "+mistake)
}

func conditionFailed(text string) s3err.Error {
	return s3err.AccessDenied("Invalid according to Policy: Policy Condition failed: " + text)
}

// parseFormPolicy parses the field "policy", which is JSON in base64, with or without padding.
func parseFormPolicy(encoded string) (*formPolicy, error) {
	text, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.TrimSpace(encoded), "="))
	var document map[string]json.RawMessage
	switch {
	case err != nil:
		return nil, invalidPolicy("invalid Base64 encoding.")
	case len(text) == 0:
		return nil, invalidPolicy("Expecting '{' but found End-of-Input")
	case json.Unmarshal(textfile.TrimMark(text), &document) != nil:
		return nil, errPolicyJSON
	}
	for _, name := range slices.Sorted(maps.Keys(document)) {
		if name != "expiration" && name != "conditions" {
			return nil, invalidPolicy(fmt.Sprintf("Unexpected: %q", name))
		}
	}
	var expiration string
	var conditions []json.RawMessage
	switch {
	case document["expiration"] == nil:
		return nil, invalidPolicy("Policy missing expiration.")
	case document["conditions"] == nil:
		return nil, invalidPolicy("Policy missing conditions.")
	case json.Unmarshal(document["expiration"], &expiration) != nil:
		return nil, errPolicyJSON
	case json.Unmarshal(document["conditions"], &conditions) != nil:
		return nil, invalidPolicy("Invalid 'conditions' value: must be a List.")
	}
	p := &formPolicy{most: s3meta.MaxPut}
	if p.expiration, err = time.Parse(time.RFC3339, expiration); err != nil {
		return nil, invalidPolicy("Invalid 'expiration' value: '" + expiration + "'")
	}
	for _, raw := range conditions {
		var condition any
		decoder := json.NewDecoder(bytes.NewReader(raw))
		decoder.UseNumber()
		if decoder.Decode(&condition) != nil {
			return nil, errPolicyJSON
		}
		switch condition := condition.(type) {
		case map[string]any:
			err = p.addPair(condition)
		case []any:
			err = p.addList(condition, string(raw))
		default:
			err = invalidPolicy("Invalid condition test: must be a List or Object.")
		}
		if err != nil {
			return nil, err
		}
	}
	return p, nil
}

// addPair adds a condition like {"acl": "private"}.
func (p *formPolicy) addPair(pair map[string]any) error {
	if len(pair) != 1 {
		return invalidPolicy("Invalid Simple-Condition: Simple-Conditions must have exactly one property specified.")
	}
	for name, value := range pair {
		wanted, ok := value.(string)
		if !ok {
			return invalidPolicy("Invalid Simple-Condition: value must be a string.")
		}
		text := fmt.Sprintf(`["eq", "$%s", "%s"]`, name, wanted)
		p.conditions = append(p.conditions, formCondition{field: strings.ToLower(name), value: wanted, text: text})
	}
	return nil
}

// addList adds a condition like ["starts-with", "$key", "user/"], whose JSON is text.
func (p *formPolicy) addList(list []any, text string) error {
	if len(list) == 0 {
		return invalidPolicy("Invalid Condition: missing operation identifier.")
	}
	words := make([]string, len(list))
	for i, item := range list {
		switch item.(type) {
		case string, json.Number:
			words[i] = fmt.Sprint(item)
		default:
			return errPolicyJSON
		}
	}
	operator := strings.ToLower(words[0])
	switch {
	case operator != "eq" && operator != "starts-with" && operator != "content-length-range":
		return invalidPolicy("Invalid Condition: unknown operation '" + words[0] + "'.")
	case len(words) != 3:
		return invalidPolicy("Invalid " + words[0] + ": wrong number of arguments.")
	case operator == "content-length-range":
		least, leastErr := strconv.ParseUint(words[1], 10, 63)
		most, mostErr := strconv.ParseUint(words[2], 10, 63)
		if leastErr != nil || mostErr != nil {
			return errPolicyJSON
		}
		p.least, p.most = max(p.least, int64(least)), min(p.most, int64(most))
		return nil
	}
	field, ok := strings.CutPrefix(words[1], "$")
	if !ok {
		return conditionFailed(text)
	}
	p.conditions = append(p.conditions, formCondition{
		field: strings.ToLower(field), value: words[2], prefix: operator == "starts-with", text: text,
	})
	return nil
}

// apply refuses a form unless each condition holds and each field is covered by a condition. It also sets the
// bounds of the file's size.
func (p *formPolicy) apply(f *Form, bucket string, now time.Time) error {
	if now.After(p.expiration) {
		return errPolicyExpired
	}
	fields := maps.Clone(f.Fields)
	fields["bucket"] = bucket
	// The policy and the signature's own fields need no condition.
	covered := map[string]bool{"policy": true, "signature": true, "awsaccesskeyid": true, "x-amz-signature": true}
	for _, condition := range p.conditions {
		covered[condition.field] = true
		if !condition.holds(fields[condition.field]) {
			return conditionFailed(condition.text)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		// A checksum needs no condition either, since the signer of the policy cannot know it.
		harmless := strings.HasPrefix(name, "x-ignore-") || strings.HasPrefix(name, "x-amz-checksum-")
		if !covered[name] && !harmless {
			return s3err.AccessDenied("Invalid according to Policy: Extra input fields: " + name)
		}
	}
	f.Least, f.Most = p.least, p.most
	return nil
}

func (c formCondition) holds(value string) bool {
	switch {
	case !c.prefix:
		return value == c.value
	case c.field == "content-type": // every type of a list must match, because a browser uses the last one
		for mediaType := range strings.SplitSeq(value, ",") {
			if !strings.HasPrefix(strings.TrimSpace(mediaType), c.value) {
				return false
			}
		}
		return true
	}
	return strings.HasPrefix(value, c.value)
}
