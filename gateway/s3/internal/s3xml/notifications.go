package s3xml

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// Notifications is the notification configuration of a bucket.
type Notifications struct {
	XMLName xml.Name       `xml:"NotificationConfiguration"`
	All     []notification `xml:",any"`
}

// notification is a QueueConfiguration, a TopicConfiguration or a CloudFunctionConfiguration. All three
// mean the same here: the ARN in the field of that kind names a webhook.
type notification struct {
	XMLName                     xml.Name
	ID                          string   `xml:"Id"`
	Queue, Topic, CloudFunction string   `xml:",omitempty"`
	Events                      []string `xml:"Event"`
	Filter                      *keyFilter
	Other                       Unknown `xml:",any"`
}

type keyFilter struct {
	Key struct {
		Rules []filterRule `xml:"FilterRule"`
		Other Unknown      `xml:",any"`
	} `xml:"S3Key"`
	Other Unknown `xml:",any"`
}

type filterRule struct{ Name, Value string }

// rule converts the notification. Its number, from 1, names a rule that has no ID.
func (n *notification) rule(number int) (iam.Rule, error) {
	kind := strings.TrimSuffix(n.XMLName.Local, "Configuration")
	rule := iam.Rule{ID: cmp.Or(n.ID, fmt.Sprintf("rule-%d", number)), Kind: kind, Events: n.Events}
	switch kind {
	case "Queue":
		rule.ARN = n.Queue
	case "Topic":
		rule.ARN = n.Topic
	case "CloudFunction":
		rule.ARN = n.CloudFunction
	case "EventBridge":
		return rule, s3err.NotImplemented("EventBridge")
	}
	filter := cmp.Or(n.Filter, new(keyFilter))
	hasUnknown := n.Other != nil || filter.Other != nil || filter.Key.Other != nil
	if rule.ARN == "" || hasUnknown {
		return rule, s3err.ErrMalformedXML
	}
	unset := map[string]*string{"prefix": &rule.Prefix, "suffix": &rule.Suffix}
	for _, given := range filter.Key.Rules {
		name := strings.ToLower(given.Name)
		if unset[name] == nil {
			return rule, s3err.InvalidArgument("A filter has at most one prefix and one suffix.", "FilterRule.Name", given.Name)
		}
		*unset[name] = given.Value
		delete(unset, name) // so that a second one is refused
	}
	return rule, nil
}

// Setting validates the rules, and returns them as the value of iam.SettingNotifications: JSON, or "" for no rules.
func (d Notifications) Setting() (_ string, err error) {
	rules := make([]iam.Rule, len(d.All))
	for i := range rules {
		if rules[i], err = d.All[i].rule(i + 1); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(rules)
	if err != nil || len(rules) == 0 {
		return "", err
	}
	_, err = iam.ParseRules(string(text)) // only to validate
	return string(text), err
}

// FormatNotifications returns the document for rules.
func FormatNotifications(rules []iam.Rule) (d Notifications) {
	for _, rule := range rules {
		arn := map[string]string{rule.Kind: rule.ARN} // only the field of the rule's kind gets the ARN
		n := notification{
			XMLName: xml.Name{Local: rule.Kind + "Configuration"}, ID: rule.ID, Events: rule.Events,
			Queue: arn["Queue"], Topic: arn["Topic"], CloudFunction: arn["CloudFunction"],
		}
		if rule.Prefix+rule.Suffix != "" {
			both := []filterRule{{"prefix", rule.Prefix}, {"suffix", rule.Suffix}}
			n.Filter = new(keyFilter)
			n.Filter.Key.Rules = slices.DeleteFunc(both, func(r filterRule) bool { return r.Value == "" })
		}
		d.All = append(d.All, n)
	}
	return d
}
