package s3

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// notification is a QueueConfiguration, a TopicConfiguration or a CloudFunctionConfiguration. Each
// names a webhook here.
type notification struct {
	XMLName                     xml.Name
	ID                          string `xml:"Id"`
	Queue, Topic, CloudFunction string
	Events                      []string `xml:"Event"`
	Filter                      struct {
		Key struct {
			Rules []struct{ Name, Value string } `xml:"FilterRule"`
			Other unknown                        `xml:",any"`
		} `xml:"S3Key"`
		Other unknown `xml:",any"`
	}
	Other unknown `xml:",any"`
}

func (n *notification) rule(number int) (iam.Rule, error) {
	kind := strings.TrimSuffix(n.XMLName.Local, "Configuration")
	rule := iam.Rule{ID: cmp.Or(n.ID, fmt.Sprintf("rule-%d", number)), Kind: kind, Events: n.Events}
	if rule.ARN = map[string]string{"Queue": n.Queue, "Topic": n.Topic, "CloudFunction": n.CloudFunction}[kind]; kind == "EventBridge" {
		return rule, notImplemented("EventBridge")
	}
	if rule.ARN == "" || n.Other != nil || n.Filter.Other != nil || n.Filter.Key.Other != nil {
		return rule, errMalformedXML
	}
	filters := map[string]*string{"prefix": &rule.Prefix, "suffix": &rule.Suffix}
	for _, filter := range n.Filter.Key.Rules {
		name := strings.ToLower(filter.Name)
		if filters[name] == nil {
			return rule, invalidArgument("A filter has at most one prefix and one suffix.", "FilterRule.Name", filter.Name)
		}
		*filters[name] = filter.Value
		delete(filters, name)
	}
	return rule, nil
}

func (c *call) putBucketNotification() error {
	var document struct {
		XMLName xml.Name       `xml:"NotificationConfiguration"`
		All     []notification `xml:",any"`
	}
	if err := c.readXML(&document); err != nil {
		return err
	}
	if len(document.All) == 0 {
		return c.setAccess(iam.SettingNotifications, "")
	}
	rules := make([]iam.Rule, len(document.All))
	for i := range rules {
		var err error
		if rules[i], err = document.All[i].rule(i + 1); err != nil {
			return err
		}
	}
	text, err := json.Marshal(rules)
	if err == nil {
		_, err = iam.ParseRules(string(text))
	}
	if err != nil {
		return err
	}
	return c.setAccess(iam.SettingNotifications, string(text))
}

func (c *call) getBucketNotification() error {
	found, err := c.access(c.bucket, iam.SettingNotifications)
	if err != nil {
		return err
	}
	rules, err := iam.ParseRules(found.Value)
	if err != nil {
		return dfs.Errorf(dfs.Internal, "%w", err)
	}
	w := newDocument("NotificationConfiguration", 512)
	for _, rule := range rules {
		w.begin(rule.Kind + "Configuration")
		w.text("Id", rule.ID)
		w.text(rule.Kind, rule.ARN)
		for _, event := range rule.Events {
			w.text("Event", event)
		}
		if rule.Prefix+rule.Suffix != "" {
			w = append(w, "<Filter><S3Key>"...)
			w.filterRule("prefix", rule.Prefix)
			w.filterRule("suffix", rule.Suffix)
			w = append(w, "</S3Key></Filter>"...)
		}
		w.end(rule.Kind + "Configuration")
	}
	return c.reply(w, "NotificationConfiguration")
}

func (w *xmlWriter) filterRule(name, value string) {
	if value != "" {
		w.begin("FilterRule")
		w.text("Name", name)
		w.text("Value", value)
		w.end("FilterRule")
	}
}
