package iam

import (
	"encoding/json"
	"io"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The events of a bucket, without the "s3:" that rules put before them.
const (
	ObjectPut           = "ObjectCreated:Put"
	ObjectPosted        = "ObjectCreated:Post"
	ObjectCopied        = "ObjectCreated:Copy"
	ObjectCompleted     = "ObjectCreated:CompleteMultipartUpload"
	ObjectDeleted       = "ObjectRemoved:Delete"
	DeleteMarkerCreated = "ObjectRemoved:DeleteMarkerCreated"
	ObjectRead          = "ObjectAccessed:Get"
	ObjectInspected     = "ObjectAccessed:Head"
)

// The events of buckets themselves. Only listeners get them.
const (
	BucketCreated = "BucketCreated:*"
	BucketRemoved = "BucketRemoved:*"
)

// EventsLike returns the events that match one of the patterns, like "s3:ObjectCreated:*".
func EventsLike(patterns []string) []string {
	all := []string{ObjectPut, ObjectPosted, ObjectCopied, ObjectCompleted, ObjectDeleted, DeleteMarkerCreated, ObjectRead, ObjectInspected, BucketCreated, BucketRemoved}
	return slices.DeleteFunc(all, func(event string) bool {
		kind, _, _ := strings.Cut(event, ":")
		wanted := slices.Contains(patterns, "s3:"+event) || slices.Contains(patterns, "s3:"+kind+":*")
		return !wanted
	})
}

// IsRead tells whether an event is that of a read.
func IsRead(event string) bool { return event == ObjectRead || event == ObjectInspected }

// DescribesObject tells whether an event has the size, the ETag and the metadata of an object.
func DescribesObject(event string) bool {
	return strings.HasPrefix(event, "ObjectCreated:") || IsRead(event)
}

// basicEvents are those of feature levels 6 and 7.
var basicEvents = []string{"ObjectCreated:*", ObjectPut, ObjectPosted, ObjectCopied, ObjectCompleted, "ObjectRemoved:*", ObjectDeleted, DeleteMarkerCreated}

const (
	maxRules  = 100 // of a bucket, as at Amazon
	maxRuleID = 255 // bytes
)

// Rule sends some events of a bucket to a webhook.
type Rule struct {
	ID     string   `json:"id"`
	Kind   string   `json:"kind"` // "Queue", "Topic" or "CloudFunction"; kept only to return it through S3
	ARN    string   `json:"arn"`  // arn:PARTITION:SERVICE:REGION:NAME:webhook
	Events []string `json:"events"`
	Prefix string   `json:"prefix,omitempty"`
	Suffix string   `json:"suffix,omitempty"`
}

// WebhookARN is how a rule names a webhook.
func WebhookARN(name string) string { return "arn:dfs:sqs::" + name + ":webhook" }

// Webhook returns the name in the ARN, which may also be MinIO's; "" when there is none.
func (r *Rule) Webhook() string {
	rest, hasSuffix := strings.CutSuffix(r.ARN, ":webhook") // leaves arn:PARTITION:SERVICE:REGION:NAME
	if hasSuffix && strings.HasPrefix(rest, "arn:") && strings.Count(rest, ":") == 4 {
		return rest[strings.LastIndexByte(rest, ':')+1:]
	}
	return ""
}

// Matches tells whether the rule wants an event about a key.
func (r *Rule) Matches(event, key string) bool {
	return strings.HasPrefix(key, r.Prefix) && strings.HasSuffix(key, r.Suffix) &&
		slices.ContainsFunc(r.Events, func(pattern string) bool { return like(pattern[len("s3:"):], event) })
}

// ParseRules reads SettingNotifications. Errors: dfs.Invalid.
func ParseRules(text string) ([]Rule, error) {
	return parseRules(text, slices.Concat(basicEvents, []string{"ObjectAccessed:*", ObjectRead, ObjectInspected}))
}

// parseRules reads rules that may name only the given events.
func parseRules(text string, events []string) (rules []Rule, _ error) {
	if text == "" {
		return nil, nil
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.DisallowUnknownFields()
	err := d.Decode(&rules)
	_, afterList := d.Token()
	isOneList := err == nil && afterList == io.EOF
	if !isOneList || len(rules) > maxRules || len(text) > MaxSetting {
		return nil, dfs.Errorf(dfs.Invalid, "notifications are a list in JSON of at most %d rules and %d bytes", maxRules, MaxSetting)
	}
	for i, r := range rules {
		hasSameID := func(other Rule) bool { return other.ID == r.ID }
		switch {
		case r.Webhook() == "":
			return nil, dfs.Errorf(dfs.Invalid, "%.200q names no webhook; write %s", r.ARN, WebhookARN("NAME"))
		case !slices.Contains([]string{"Queue", "Topic", "CloudFunction"}, r.Kind) || len(r.Events) == 0:
			return nil, dfs.Errorf(dfs.Invalid, "a rule needs a kind and an event")
		case len(r.ID) > maxRuleID || slices.ContainsFunc(rules[:i], hasSameID):
			return nil, dfs.Errorf(dfs.Invalid, "each rule needs an ID of its own, of at most %d bytes; %.60q is none", maxRuleID, r.ID)
		}
		for _, event := range r.Events {
			if name, ok := strings.CutPrefix(event, "s3:"); !ok || !slices.Contains(events, name) {
				return nil, dfs.Errorf(dfs.Invalid, "the event %.60q is not supported; there are s3:%s", event, strings.Join(events, ", s3:"))
			}
		}
	}
	return rules, nil
}
