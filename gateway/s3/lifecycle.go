package s3

import (
	"cmp"
	"crypto/sha256"
	"encoding/xml"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

const maxRetained = 100 // noncurrent versions that a rule can keep, as at Amazon

// lifecycleDocument is as much of S3's as the leader carries out. Anything else is refused: a
// filter that is overlooked would delete too much.
type lifecycleDocument struct {
	XMLName xml.Name        `xml:"LifecycleConfiguration"`
	Rules   []lifecycleRule `xml:"Rule"`
	Other   unknown         `xml:",any"`
}

type lifecycleRule struct {
	ID         string
	Status     string
	Prefix     *string // the older form
	Filter     *lifecycleFilter
	Expiration *expiration
	Noncurrent *noncurrentExpiration `xml:"NoncurrentVersionExpiration"`
	Abort      *abortion             `xml:"AbortIncompleteMultipartUpload"`
	Other      unknown               `xml:",any"`
}

type lifecycleFilter struct {
	Prefix []string
	Tags   []s3meta.Tag `xml:"Tag"`
	Above  *int64       `xml:"ObjectSizeGreaterThan"`
	Below  *int64       `xml:"ObjectSizeLessThan"`
	And    *lifecycleFilter
	Other  unknown `xml:",any"`
}

type expiration struct {
	Days                      *uint16
	Date                      *timestamp
	ExpiredObjectDeleteMarker bool    `xml:",omitempty"`
	Other                     unknown `xml:",any"`
}

type noncurrentExpiration struct {
	NoncurrentDays          uint16
	NewerNoncurrentVersions uint16  `xml:",omitempty"`
	Other                   unknown `xml:",any"`
}

type abortion struct {
	DaysAfterInitiation uint16
	Other               unknown `xml:",any"`
}

func parseLifecycle(text []byte) (rules []dfs.LifecycleRule, err error) {
	var document lifecycleDocument
	if err := decodeXML(text, &document); err != nil {
		return nil, err
	}
	if len(document.Rules) == 0 || len(document.Rules) > s3meta.MaxRules || len(document.Other) > 0 {
		return nil, errMalformedXML.with("additionalMessage", fmt.Sprintf("A lifecycle is 1 to %d rules.", s3meta.MaxRules))
	}
	named := make(map[string]bool)
	for i, r := range document.Rules {
		rule := dfs.LifecycleRule{ID: r.ID, Disabled: r.Status == "Disabled"}
		if r.Status != "Enabled" && !rule.Disabled {
			return nil, errMalformedXML
		}
		if err := cmp.Or(r.readFilter(&rule), r.readActions(&rule)); err != nil {
			return nil, err
		}
		if rule.ID == "" {
			rule.ID = fmt.Sprintf("%.16x", sha256.Sum256(fmt.Append(nil, i, rule)))
		}
		if len(rule.ID) > s3meta.MaxRuleID || named[rule.ID] {
			return nil, invalidArgument(fmt.Sprintf("Each rule needs an ID of its own, of at most %d characters.", s3meta.MaxRuleID), "ID", rule.ID[:min(len(rule.ID), s3meta.MaxRuleID)])
		}
		rules, named[rule.ID] = append(rules, rule), true
	}
	return rules, nil
}

func (r *lifecycleRule) readFilter(rule *dfs.LifecycleRule) (err error) {
	outer := cmp.Or(r.Filter, new(lifecycleFilter))
	inner := cmp.Or(outer.And, new(lifecycleFilter))
	if other := append(slices.Clip(outer.Other), inner.Other...); len(other) > 0 {
		return notImplemented(other.first() + " in a lifecycle rule")
	}
	prefixes := slices.Concat(outer.Prefix, inner.Prefix, []string{*cmp.Or(r.Prefix, new(string))})
	prefixes = slices.DeleteFunc(prefixes, func(prefix string) bool { return prefix == "" })
	if len(prefixes) > 1 || inner.And != nil || outer.Above != nil && inner.Above != nil || outer.Below != nil && inner.Below != nil {
		return errMalformedXML
	}
	rule.Prefix, rule.NoFilter = cmp.Or(prefixes...), r.Filter == nil
	above, below := cmp.Or(outer.Above, inner.Above), cmp.Or(outer.Below, inner.Below)
	if above != nil && (*above < 0 || *above == math.MaxInt64) || below != nil && *below <= *cmp.Or(above, new(int64)) {
		return invalidRequest("The sizes in the filter of a lifecycle rule leave no object.")
	}
	if rule.SizeBelow = *cmp.Or(below, new(int64)); above != nil {
		rule.MinSize = *above + 1
	}
	rule.Tags, err = encodeTags(slices.Concat(outer.Tags, inner.Tags), maxObjectTags)
	return err
}

// readActions comes after readFilter.
func (r *lifecycleRule) readActions(rule *dfs.LifecycleRule) error {
	expires, noncurrent, aborts := cmp.Or(r.Expiration, new(expiration)), cmp.Or(r.Noncurrent, new(noncurrentExpiration)), cmp.Or(r.Abort, new(abortion))
	if other := slices.Concat(r.Other, expires.Other, noncurrent.Other, aborts.Other); len(other) > 0 {
		return notImplemented(other.first() + " in a lifecycle rule")
	}
	rule.Days, rule.UploadDays, rule.ExpiredObjectDeleteMarker = *cmp.Or(expires.Days, new(uint16)), aborts.DaysAfterInitiation, expires.ExpiredObjectDeleteMarker
	rule.NoncurrentDays, rule.NewerNoncurrentVersions = noncurrent.NoncurrentDays, noncurrent.NewerNoncurrentVersions
	if expires.Date != nil {
		at := time.Time(*expires.Date)
		if rule.Date = at.Unix(); rule.Date <= 0 || !at.Equal(at.Truncate(24*time.Hour)) || at.UTC().Year() > 9999 {
			return invalidArgument("'Date' must be at midnight GMT", "Date", at.Format(time.RFC3339))
		}
	}
	switch {
	case expires.Days != nil && expires.Date != nil:
		return errMalformedXML
	case expires.Days != nil && rule.Days == 0, r.Noncurrent != nil && rule.NoncurrentDays == 0, r.Abort != nil && rule.UploadDays == 0:
		return invalidArgument("The days of a lifecycle rule must be a positive integer.", "Days", "0")
	case rule.NewerNoncurrentVersions > maxRetained:
		return invalidArgument(fmt.Sprintf("A rule can keep %d noncurrent versions at most.", maxRetained), "NewerNoncurrentVersions", fmt.Sprint(rule.NewerNoncurrentVersions))
	case !s3meta.HasAction(*rule):
		return invalidRequest("At least one action needs to be specified in a rule.")
	case (rule.UploadDays > 0 || rule.ExpiredObjectDeleteMarker) && (rule.Tags != "" || rule.MinSize > 0 || rule.SizeBelow > 0):
		return invalidRequest("Multipart uploads and delete markers can be filtered only by prefix.")
	}
	return nil
}

func formatLifecycle(rules []dfs.LifecycleRule) (document lifecycleDocument) {
	for _, rule := range rules {
		r := lifecycleRule{ID: rule.ID, Status: "Enabled", Filter: formatFilter(rule)}
		if rule.Disabled {
			r.Status = "Disabled"
		}
		if rule.NoFilter {
			r.Prefix, r.Filter = &rule.Prefix, nil
		}
		if rule.Days > 0 || rule.Date > 0 || rule.ExpiredObjectDeleteMarker {
			r.Expiration = &expiration{Days: some(rule.Days), ExpiredObjectDeleteMarker: rule.ExpiredObjectDeleteMarker}
		}
		if rule.Date > 0 {
			r.Expiration.Date = new(timestamp(time.Unix(rule.Date, 0)))
		}
		if rule.NoncurrentDays > 0 {
			r.Noncurrent = &noncurrentExpiration{NoncurrentDays: rule.NoncurrentDays, NewerNoncurrentVersions: rule.NewerNoncurrentVersions}
		}
		if rule.UploadDays > 0 {
			r.Abort = &abortion{DaysAfterInitiation: rule.UploadDays}
		}
		document.Rules = append(document.Rules, r)
	}
	return document
}

// formatFilter puts several conditions into And.
func formatFilter(rule dfs.LifecycleRule) *lifecycleFilter {
	f := &lifecycleFilter{Tags: s3meta.DecodeTags(rule.Tags), Below: some(rule.SizeBelow)}
	conditions := len(f.Tags)
	if rule.MinSize > 0 {
		f.Above, conditions = new(rule.MinSize-1), conditions+1
	}
	if f.Below != nil {
		conditions++
	}
	if rule.Prefix != "" || conditions == 0 {
		f.Prefix, conditions = []string{rule.Prefix}, conditions+1
	}
	if conditions > 1 {
		return &lifecycleFilter{And: f}
	}
	return f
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
	if dfs.NewLifecycle(bucket.Inode, rules).Rules6 != nil {
		if reached, err := c.user.HasLevel(c.Context, 6); !reached {
			return cmp.Or[error](err, problem(http.StatusNotImplemented, "NotImplemented", "A rule with more than a prefix and days needs feature level 6; see 'dfs admin upgrade status'."))
		}
	}
	return c.denied(c.annotate(bucket, dfs.AttrLifecycle, s3meta.EncodeLifecycle(bucket.Inode, rules)))
}

func (c *call) deleteBucketLifecycle() error { return c.unconfigure(dfs.AttrLifecycle) }
