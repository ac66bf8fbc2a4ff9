package keyimport

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/iam"
)

// Statement is a statement of a policy, as decoded from JSON.
type Statement map[string]any

// translatePolicy returns the statements of a MinIO policy that are about S3, with their actions and resources
// rewritten to mean the same here. In the result, a list of actions is a []string.
func translatePolicy(policy string) (kept []Statement, _ error) {
	var document struct{ Statement []Statement }
	if json.Unmarshal([]byte(policy), &document) != nil {
		return nil, errors.New("it is not a policy")
	}
	for _, s := range document.Statement {
		maps.DeleteFunc(s, func(_ string, value any) bool { return isEmptyElement(value) }) // MinIO writes empty ones
		// An element "restricts" if a longer list takes rights away: Action and Resource in a Deny, and NotAction and
		// NotResource in an Allow.
		isDeny := s["Effect"] == "Deny"
		for element, restricts := range map[string]bool{"Action": isDeny, "NotAction": !isDeny} {
			if s[element] != nil {
				s[element] = translateActions(listOf(s[element]), restricts)
			}
		}
		for element, restricts := range map[string]bool{"Resource": isDeny, "NotResource": !isDeny} {
			if s[element] != nil {
				s[element] = withBuckets(listOf(s[element]), restricts)
			}
		}
		if s.lostAllActions("NotAction") && s["Action"] == nil { // nothing is excepted, so it covers all actions
			delete(s, "NotAction")
			s["Action"] = "*"
		}
		if !s.lostAllActions("Action") {
			kept = append(kept, s)
		}
	}
	return kept, nil
}

// isEmptyElement tells whether a JSON value is null, an empty list or an empty object.
func isEmptyElement(value any) bool {
	switch value := value.(type) {
	case []any:
		return len(value) == 0
	case map[string]any:
		return len(value) == 0
	}
	return value == nil
}

// lostAllActions tells whether translateActions has dropped every action of an element of s.
func (s Statement) lostAllActions(element string) bool {
	actions, translated := s[element].([]string)
	return translated && len(actions) == 0
}

// listOf returns an element as a list. A policy may write a list of one item as that item.
func listOf(element any) []any {
	if list, ok := element.([]any); ok {
		return list
	}
	return []any{element}
}

// withBuckets adds the resource BUCKET for each BUCKET/*, because at MinIO the latter also covers the bucket itself.
// If BUCKET has a wildcard other than a trailing *, it could also match objects of other buckets. It is then added
// only if the list restricts (see translatePolicy), where matching too much grants nothing.
func withBuckets(resources []any, restricts bool) []any {
	for _, resource := range resources {
		text, _ := resource.(string)
		bucket, key, _ := strings.Cut(text, "/")
		innerWildcard := strings.ContainsAny(strings.TrimRight(bucket, "*"), "*?")
		safeToAdd := !innerWildcard || restricts
		if key == "*" && safeToAdd && !slices.Contains(resources, any(bucket)) {
			resources = append(resources, bucket)
		}
	}
	return resources
}

// idleAllows are actions whose Allow has no effect at MinIO, which checks the unversioned action for versions too.
var idleAllows = []string{iam.DeleteObjectVersion, "s3:GetObjectVersionTagging", "s3:PutObjectVersionTagging", "s3:DeleteObjectVersionTagging"}

// translateActions translates a list of actions. It drops those that this cluster does not have, like admin:*, and adds
// the versioned form of each action. For restricts, see translatePolicy.
func translateActions(given []any, restricts bool) (actions []string) {
	for _, value := range given {
		action, _ := value.(string)
		grantsNothing := !restricts && slices.Contains(idleAllows, action)
		if !iam.KnownAction(action) || grantsNothing {
			continue
		}
		actions = append(actions, action, iam.Versioned(action))
		if action == iam.GetObjectVersion { // at MinIO it includes the current version
			actions = append(actions, iam.GetObject)
		}
	}
	slices.Sort(actions)
	return slices.Compact(actions)
}

// keyPolicy returns the statements as a key's policy document, or "" if there are none. It fails if the cluster would
// refuse the policy. It adds forTagsOfUploads for each statement that allows uploads but no tagging.
func keyPolicy(statements []Statement) (string, error) {
	all := slices.Clone(statements)
	for _, s := range statements {
		actions, _ := s["Action"].([]string)
		allowsUploads := s["Effect"] == "Allow" && iam.Covers(actions, iam.PutObject)
		if allowsUploads && !iam.Covers(actions, iam.PutObjectTagging) {
			all = append(all, s.forTagsOfUploads())
		}
	}
	return documentOf(all, iam.CheckNewKeyPolicy)
}

// forTagsOfUploads returns a statement that lets the uploads that s allows carry tags. At MinIO those need no further
// permission, but here they need PutObjectTagging. A condition limits that permission to requests that create an
// object, so that the tags of an existing object still cannot be changed.
func (s Statement) forTagsOfUploads() Statement {
	tagging := maps.Clone(s)
	delete(tagging, "Sid")
	tagging["Action"] = []string{iam.PutObjectTagging}
	conditions := maps.Clone(childOf(tagging, "Condition"))
	nullTests := maps.Clone(childOf(conditions, "Null"))
	nullTests["s3:ObjectCreationOperation"] = "false" // "not null": the request must have this condition key
	conditions["Null"] = nullTests
	tagging["Condition"] = conditions
	return tagging
}

// documentOf returns a policy document with the statements, and the result of check for it; "" without statements.
func documentOf(statements []Statement, check func(text string) error) (string, error) {
	if len(statements) == 0 {
		return "", nil
	}
	text, err := json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": statements})
	if err != nil {
		return "", err
	}
	return string(text), check(string(text))
}
