package iam

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The checks of this file are for a policy that somebody sets now. They are no part of parsing,
// because stored policies and old logs must stay valid.

const arnPrefix = "arn:aws:s3:::"

// CheckNewBucketPolicy refuses a policy that is no JSON, or has a resource that can match nothing. It leaves
// other faults to ParseBucketPolicy. Errors: dfs.Invalid.
func CheckNewBucketPolicy(text string) error {
	return cmp.Or(checkSyntax(text), checkStatements(text, ofBucket))
}

// checkSyntax names the line and the cause of a JSON error. The parser cannot do that: it runs in the state machine,
// where all NameNodes must produce the same error, and the wording of encoding/json may change with Go's version.
func checkSyntax(text string) error {
	if err := dfs.CheckJSON(text); err != nil {
		return malformed("%s", dfs.MessageOf(err))
	}
	return nil
}

// CheckNewKeyPolicy is ParseKeyPolicy for a new policy, which it also checks like
// CheckNewBucketPolicy. As at Amazon, only some of the actions of a statement need to apply to its
// resources. Errors: dfs.Invalid.
func CheckNewKeyPolicy(text string) error {
	if _, err := ParseKeyPolicy(text); err != nil {
		return cmp.Or(checkSyntax(text), err)
	}
	return checkStatements(text, ofKey)
}

// CheckSessionPolicy is CheckNewKeyPolicy, except that an allow needs only one resource that can
// match. Running programs send their session policy with every call of STS, and such an allow does
// what they mean. Errors: dfs.Invalid.
func CheckSessionPolicy(text string) error {
	if _, err := ParseKeyPolicy(text); err != nil {
		return cmp.Or(checkSyntax(text), err)
	}
	return checkStatements(text, ofSession)
}

// policyUse says what a policy is attached to.
type policyUse int

const (
	ofBucket policyUse = iota
	ofKey
	ofSession
)

func checkStatements(text string, use policyUse) error {
	document, _ := readDocument(text) // the parser reports this error; a nil document passes below
	for i, value := range listOf(document.get("Statement").value) {
		fields, _ := value.(object)
		if problem := statementProblem(fields, use); problem != "" {
			return malformed("in statement %d, %s", i+1, problem)
		}
	}
	return nil
}

// get returns the field with a name, or the zero field if there is none.
func (o object) get(name string) field {
	if i := slices.IndexFunc(o, func(f field) bool { return f.name == name }); i >= 0 {
		return o[i]
	}
	return field{}
}

// statementProblem says why a statement cannot do what its author means, or returns "". It finds a resource that can
// match nothing, and an action that fits none of the resources. An example of the latter is a Deny of s3:GetObject
// on arn:aws:s3:::photos: the action is about objects, and the resource is a bucket.
func statementProblem(s object, use policyUse) string {
	resources, _ := s.get("Resource").strings()
	notResources, _ := s.get("NotResource").strings()
	effect := s.get("Effect").value
	canMatch := func(resource string) bool { return whyNothingMatches(patternOf(resource)) == "" }
	if use == ofSession && effect == "Allow" && slices.ContainsFunc(resources, canMatch) { // see CheckSessionPolicy
		return ""
	}
	var matchesBuckets, matchesObjects bool // whether any of the resources can
	for _, resource := range slices.Concat(resources, notResources) {
		pattern := patternOf(resource)
		if why := whyNothingMatches(pattern); why != "" {
			return fmt.Sprintf("the resource %.200q matches nothing: %s", resource, why)
		}
		if !strings.Contains(pattern, "/") {
			matchesBuckets = true
		}
		if strings.ContainsAny(pattern, "/*") {
			matchesObjects = true
		}
	}
	if !matchesBuckets && !matchesObjects { // there is no resource, which the parser reports
		return ""
	}
	// The actions of an Allow with Resource are not checked. If it applies to nothing, its author notices at once and
	// nothing is exposed. Other S3 stores accept such a statement, too.
	if resources != nil && effect != "Deny" {
		return ""
	}
	patterns, _ := s.get("Action").strings()
	fits := func(pattern string) bool { return appliesTo(pattern, matchesBuckets, matchesObjects) }
	misfits := slices.DeleteFunc(slices.Clone(patterns), fits)
	switch {
	case len(misfits) == 0:
		return ""
	case use != ofBucket && len(misfits) < len(patterns): // outside a bucket policy, one action that fits is enough
		return ""
	case matchesBuckets:
		return fmt.Sprintf("%.60s is about objects, and no resource matches one; write %sBUCKET/*", misfits[0], arnPrefix)
	}
	return fmt.Sprintf("%.60s is about buckets, and no resource matches one; write %sBUCKET", misfits[0], arnPrefix)
}

var variableSyntax = regexp.MustCompile(`\$\{[^}]*\}`)

// patternOf returns what follows the prefix of an ARN, with a letter in place of each variable.
func patternOf(resource string) string {
	return variableSyntax.ReplaceAllString(strings.TrimPrefix(resource, arnPrefix), "x")
}

// whyNothingMatches says why a resource pattern can match no bucket and no object, or returns "" if it can match.
func whyNothingMatches(pattern string) string {
	bucket, key, hasKey := strings.Cut(pattern, "/")
	switch {
	case strings.Contains(pattern, arnPrefix):
		return "it holds several ARNs; put each into a string of its own"
	case strings.TrimSpace(pattern) != pattern || strings.TrimSpace(bucket) != bucket:
		return "it has stray white space; write ? for a space that ends a key"
	case bucket == "" || bucket == "." || bucket == ".." || strings.Contains(bucket, ":"):
		return "the name of a bucket must follow " + arnPrefix
	case hasKey && key == "":
		return "no key is empty; add * for all objects, or remove the slash for the bucket"
	}
	return ""
}

// appliesTo tells whether an action pattern matches an action on buckets (if buckets is set) or an action on objects
// (if objects is set). A pattern that matches no action at all passes too, because the parser reports it.
func appliesTo(pattern string, buckets, objects bool) bool {
	matched := actionsLike(pattern)
	for number, name := range actions {
		fits := objects
		if OnBucket(name) {
			fits = buckets
		}
		if fits && matched.has(number) {
			return true
		}
	}
	return matched == actionSet{}
}
