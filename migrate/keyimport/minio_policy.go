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
// rewritten to mean the same here. An element "restricts" if a longer list takes rights away: Action and Resource in
// a Deny, and NotAction and NotResource in an Allow.
func translatePolicy(policy string) (kept []Statement, _ error) {
	var document struct{ Statement []Statement }
	if json.Unmarshal([]byte(policy), &document) != nil {
		return nil, errors.New("it is not a policy")
	}
	for _, s := range document.Statement {
		maps.DeleteFunc(s, func(_ string, value any) bool { // MinIO writes empty elements
			list, isList := value.([]any)
			fields, isObject := value.(map[string]any)
			return value == nil || isList && len(list) == 0 || isObject && len(fields) == 0
		})
		for element, restricts := range map[string]bool{"Action": s["Effect"] == "Deny", "NotAction": s["Effect"] != "Deny"} {
			if s[element] != nil {
				s[element] = actionsHere(listOf(s[element]), restricts)
			}
		}
		for element, restricts := range map[string]bool{"Resource": s["Effect"] == "Deny", "NotResource": s["Effect"] != "Deny"} {
			if s[element] != nil {
				s[element] = withBuckets(listOf(s[element]), restricts)
			}
		}
		// If no excepted action is left, the statement covers all actions.
		if excepted, ok := s["NotAction"].([]string); ok && len(excepted) == 0 && s["Action"] == nil {
			delete(s, "NotAction")
			s["Action"] = "*"
		}
		// Drop a statement if none of its actions is left.
		if actions, ok := s["Action"].([]string); !ok || len(actions) > 0 {
			kept = append(kept, s)
		}
	}
	return kept, nil
}

func listOf(element any) []any {
	if list, ok := element.([]any); ok {
		return list
	}
	return []any{element}
}

// withBuckets adds BUCKET for each BUCKET/*, which at MinIO also stands for the bucket itself. With a
// wildcard inside, BUCKET could match objects of other buckets, so it is added only where it restricts.
func withBuckets(resources []any, restricts bool) []any {
	for _, resource := range resources {
		text, _ := resource.(string)
		bucket, key, _ := strings.Cut(text, "/")
		exact := !strings.ContainsAny(strings.TrimRight(bucket, "*"), "*?")
		if key == "*" && (exact || restricts) && !slices.Contains(resources, any(bucket)) {
			resources = append(resources, bucket)
		}
	}
	return resources
}

// idleAllows are actions whose Allow has no effect at MinIO, which checks the unversioned action for versions too.
var idleAllows = []string{iam.DeleteObjectVersion, "s3:GetObjectVersionTagging", "s3:PutObjectVersionTagging", "s3:DeleteObjectVersionTagging"}

// actionsHere translates a list of actions. It drops those that have no operation here, like admin:*, and adds the
// versioned form of each action. For restricts, see translatePolicy.
func actionsHere(given []any, restricts bool) (actions []string) {
	for _, value := range given {
		action, _ := value.(string)
		if !iam.KnownAction(action) || !restricts && slices.Contains(idleAllows, action) {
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

// keyPolicy returns a policy for a key that the cluster accepts; "" without statements. It adds forTagsOfUploads for
// each statement that allows uploads but no tagging.
func keyPolicy(statements []Statement) (string, error) {
	all := slices.Clone(statements)
	for _, s := range statements {
		if actions, _ := s["Action"].([]string); s["Effect"] == "Allow" && iam.Covers(actions, iam.PutObject) && !iam.Covers(actions, iam.PutObjectTagging) {
			all = append(all, s.forTagsOfUploads())
		}
	}
	return documentOf(all, iam.CheckNewKeyPolicy)
}

// forTagsOfUploads returns the statement that lets the uploads of s bring tags, as they may at MinIO.
// Its condition keeps it from allowing PutObjectTagging itself.
func (s Statement) forTagsOfUploads() Statement {
	tagging := maps.Clone(s)
	delete(tagging, "Sid")
	tagging["Action"] = []string{iam.PutObjectTagging}
	conditions := maps.Clone(childOf(tagging, "Condition"))
	null := maps.Clone(childOf(conditions, "Null"))
	null["s3:ObjectCreationOperation"] = "false"
	conditions["Null"] = null
	tagging["Condition"] = conditions
	return tagging
}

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
