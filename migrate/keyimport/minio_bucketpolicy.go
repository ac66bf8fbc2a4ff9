package keyimport

import (
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/iam"
)

// MinIOBucketPolicy translates the policy of the MinIO bucket named from into an equivalent policy for the bucket
// named to. MinIO applies a bucket policy only to anonymous callers, so each statement gets that condition. The
// result is "" if the policy has no effect at MinIO. The warnings say what an untranslated copy would change, and
// what the translation loses.
func MinIOBucketPolicy(policy, from, to string) (translated string, warnings []string, _ error) {
	statements, err := translatePolicy(policy)
	if err != nil {
		return "", nil, err
	}
	var kept []Statement
	for _, s := range statements {
		principals, _ := s["Principal"].(map[string]any)
		forEveryone := s["Principal"] == "*" || slices.Contains(listOf(principals["AWS"]), "*")
		if !forEveryone {
			warnings = append(warnings, "a statement that names users is idle there, and would apply here")
			continue
		}
		if s["Effect"] == "Deny" {
			warnings = append(warnings, "a Deny would lock keys out")
		} else if s.allowsChanges() {
			warnings = append(warnings, "an Allow would let every key write, and here callers without a key cannot")
		}
		s.limitToAnonymous()
		s.renameBucket(from, to)
		kept = append(kept, s)
	}
	slices.Sort(warnings)
	translated, err = documentOf(kept, func(text string) error {
		if _, err := iam.ParseBucketPolicy(text, to); err != nil {
			return err
		}
		return iam.CheckNewBucketPolicy(text)
	})
	return translated, slices.Compact(warnings), err
}

// allowsChanges tells whether a translated statement may cover actions other than reads.
func (s Statement) allowsChanges() bool {
	actions, isList := s["Action"].([]string)
	if !isList { // "*", or a statement with NotAction
		return true
	}
	return slices.ContainsFunc(actions, func(action string) bool {
		return !strings.HasPrefix(action, "s3:Get") && !strings.HasPrefix(action, "s3:List")
	})
}

// limitToAnonymous adds the condition that the caller is anonymous. That cannot overwrite an existing condition,
// because MinIO writes this condition key only in lower case.
func (s Statement) limitToAnonymous() {
	conditions := childOf(s, "Condition")
	childOf(conditions, "StringEquals")["aws:PrincipalType"] = "Anonymous"
}

// childOf returns the JSON object parent[name]. If there is none, it adds an empty object to parent.
func childOf(parent map[string]any, name string) map[string]any {
	child, found := parent[name].(map[string]any)
	if !found {
		child = make(map[string]any)
		parent[name] = child
	}
	return child
}

func (s Statement) renameBucket(from, to string) {
	const arn = "arn:aws:s3:::"
	for _, element := range []string{"Resource", "NotResource"} {
		resources, _ := s[element].([]any)
		for i, resource := range resources {
			text, _ := resource.(string)
			rest, found := strings.CutPrefix(text, arn+from)
			nameEnds := rest == "" || rest[0] == '/' // otherwise from is only a prefix of the bucket's name
			if found && nameEnds {
				resources[i] = arn + to + rest
			}
		}
	}
}
