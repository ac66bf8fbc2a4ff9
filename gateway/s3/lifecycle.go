package s3

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const maxRules = 100

// lifecycleDocument is as much of S3's as the leader carries out. Anything else is refused: a
// filter that is overlooked would delete too much.
type lifecycleDocument struct {
	XMLName xml.Name        `xml:"LifecycleConfiguration"`
	Rules   []lifecycleRule `xml:"Rule"`
}

type lifecycleRule struct {
	ID     string `xml:",omitempty"`
	Status string
	Prefix string `xml:",omitempty"` // the older form
	Filter struct {
		Prefix string
		Other  unknown `xml:",any"`
	}
	Expiration *expiration
	Abort      *abortion `xml:"AbortIncompleteMultipartUpload"`
	Other      unknown   `xml:",any"`
}

type expiration struct {
	Days  uint16
	Other unknown `xml:",any"`
}

type abortion struct{ DaysAfterInitiation uint16 }

func parseLifecycle(text []byte) (rules []dfs.LifecycleRule, err error) {
	var document lifecycleDocument
	if err := decodeXML(text, &document); err != nil {
		return nil, err
	}
	if len(document.Rules) == 0 || len(document.Rules) > maxRules {
		return nil, dfs.Errorf(dfs.Invalid, "a lifecycle has 1 to %d rules", maxRules)
	}
	for _, r := range document.Rules {
		expires, aborts := cmp.Or(r.Expiration, new(expiration)), cmp.Or(r.Abort, new(abortion))
		if other := slices.Concat(r.Other, r.Filter.Other, expires.Other); len(other) > 0 {
			return nil, notImplemented(fmt.Sprintf("%.40s in a lifecycle rule", other[0].XMLName.Local))
		}
		rule := dfs.LifecycleRule{ID: r.ID, Disabled: r.Status == "Disabled", Prefix: r.Prefix + r.Filter.Prefix, Days: expires.Days, UploadDays: aborts.DaysAfterInitiation}
		if r.Status != "Enabled" && !rule.Disabled || max(rule.Days, rule.UploadDays) == 0 || r.Prefix != "" && r.Filter.Prefix != "" {
			return nil, dfs.Errorf(dfs.Invalid, "a lifecycle rule needs the Status Enabled or Disabled, one prefix at most, and 1 or more days")
		}
		rules = append(rules, rule)
	}
	return rules, nil
}

func formatLifecycle(rules []dfs.LifecycleRule) (document lifecycleDocument) {
	for _, rule := range rules {
		r := lifecycleRule{ID: rule.ID, Status: "Enabled", Abort: some(abortion{rule.UploadDays})}
		if r.Filter.Prefix = rule.Prefix; rule.Disabled {
			r.Status = "Disabled"
		}
		if rule.Days > 0 {
			r.Expiration = &expiration{Days: rule.Days}
		}
		document.Rules = append(document.Rules, r)
	}
	return document
}

func (c *call) getBucketLifecycle() error {
	bucket, err := c.statBucket(c.bucket)
	if err != nil {
		return err
	}
	rules := dfs.LifecycleOf(bucket.Inode, attribute(bucket, dfs.AttrLifecycle))
	if len(rules) == 0 {
		return problem(http.StatusNotFound, "NoSuchLifecycleConfiguration", "The lifecycle configuration does not exist")
	}
	return c.replyXML(formatLifecycle(rules))
}

func (c *call) putBucketLifecycle() error {
	bucket, err := c.statBucket(c.bucket)
	if err != nil {
		return err
	}
	body, err := c.document(maxXML)
	if err != nil {
		return err
	}
	rules, err := parseLifecycle(body)
	if err != nil {
		return err
	}
	text, err := json.Marshal(dfs.Lifecycle{Inode: bucket.Inode, Rules: rules})
	if err != nil {
		return err
	}
	return c.denied(c.annotate(bucket, dfs.AttrLifecycle, string(text)))
}

func (c *call) deleteBucketLifecycle() error { return c.unconfigure(dfs.AttrLifecycle) }
