package s3doc

import (
	"cmp"
	"crypto/sha256"
	"encoding/xml"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

const maxRetained = 100 // noncurrent versions that a rule can keep, as at Amazon

// Lifecycle is S3's lifecycle configuration, limited to what this cluster carries out. The Other fields collect
// unknown elements so that Parse can refuse them: a rule with an overlooked filter would delete too much.
type Lifecycle struct {
	XMLName xml.Name        `xml:"LifecycleConfiguration"`
	Rules   []lifecycleRule `xml:"Rule"`
	Other   []xml.Name      `xml:",any"`
}

type lifecycleRule struct {
	ID         string
	Status     string
	Prefix     *string // S3's older form, in place of Filter
	Filter     *lifecycleFilter
	Expiration *expiration
	Noncurrent *noncurrentExpiration `xml:"NoncurrentVersionExpiration"`
	Abort      *abortion             `xml:"AbortIncompleteMultipartUpload"`
	Other      []xml.Name            `xml:",any"`
}

// lifecycleFilter is the Filter of a rule, or the And inside a Filter.
type lifecycleFilter struct {
	Prefix []string     // a slice, so that a repeated element can be refused
	Tags   []s3meta.Tag `xml:"Tag"`
	Above  *int64       `xml:"ObjectSizeGreaterThan"`
	Below  *int64       `xml:"ObjectSizeLessThan"`
	And    *lifecycleFilter
	Other  []xml.Name `xml:",any"`
}

type expiration struct {
	Days                      *uint16    `json:",omitempty"`
	Date                      *date      `json:",omitempty"`
	ExpiredObjectDeleteMarker bool       `xml:",omitempty" json:",omitempty"`
	Other                     []xml.Name `xml:",any" json:"-"`
}

type noncurrentExpiration struct {
	NoncurrentDays          uint16     `xml:",omitempty" json:",omitempty"`
	NewerNoncurrentVersions uint16     `xml:",omitempty" json:",omitempty"`
	Other                   []xml.Name `xml:",any" json:"-"`
}

// abortion is the action that aborts incomplete multipart uploads.
type abortion struct {
	DaysAfterInitiation uint16
	Other               []xml.Name `xml:",any" json:"-"`
}

// date is a time as S3's documents have it.
type date time.Time

func (d date) MarshalText() ([]byte, error) {
	return time.Time(d).UTC().AppendFormat(nil, "2006-01-02T15:04:05.000Z"), nil
}

func (d *date) UnmarshalText(text []byte) error { return (*time.Time)(d).UnmarshalText(text) }

var errTransition = &Rejection{Code: NoTransitions, Message: "DFS-Go has only the storage class STANDARD, and no transitions."}

func unsupported(element xml.Name) error {
	return &Rejection{Code: NotImplemented, Message: fmt.Sprintf("%.40s in a lifecycle rule", element.Local)}
}

// Parse checks the document, and returns its rules. Errors: *Rejection, wrapped with the number of the faulty rule.
func (document Lifecycle) Parse() (rules []dfs.LifecycleRule, err error) {
	if len(document.Rules) == 0 || len(document.Rules) > s3meta.MaxRules || len(document.Other) > 0 {
		return nil, malformed(fmt.Sprintf("A lifecycle is 1 to %d rules.", s3meta.MaxRules))
	}
	usedIDs := make(map[string]bool)
	for i, r := range document.Rules {
		rule, err := r.parse()
		if err == nil {
			if rule.ID == "" { // derive an ID from the rule's position and content
				rule.ID = fmt.Sprintf("%.16x", sha256.Sum256(fmt.Append(nil, i, rule)))
			}
			err = checkID(rule.ID, usedIDs)
		}
		if err != nil {
			return nil, fmt.Errorf("rule %d: %w", i+1, err)
		}
		usedIDs[rule.ID] = true
		rules = append(rules, rule)
	}
	return rules, nil
}

// checkID refuses a rule's ID that is too long, or already used.
func checkID(id string, used map[string]bool) error {
	if len(id) > s3meta.MaxRuleID || used[id] {
		message := fmt.Sprintf("Each rule needs an ID of its own, of at most %d characters.", s3meta.MaxRuleID)
		return invalidArgument(message, "ID", id[:min(len(id), s3meta.MaxRuleID)])
	}
	return nil
}

// CheckRule applies the checks of Parse to one rule that was not given as a document. Errors: *Rejection.
func CheckRule(rule dfs.LifecycleRule) error {
	if rule.ID == "" || len(rule.ID) > s3meta.MaxRuleID {
		return invalidRequest(fmt.Sprintf("A rule needs an ID of 1 to %d bytes.", s3meta.MaxRuleID))
	}
	document := FormatLifecycle([]dfs.LifecycleRule{rule})
	_, err := document.Rules[0].parse()
	return err
}

func (r *lifecycleRule) parse() (dfs.LifecycleRule, error) {
	rule := dfs.LifecycleRule{ID: r.ID, Disabled: r.Status == "Disabled"}
	if r.Status != "Enabled" && !rule.Disabled {
		return rule, malformed("The Status of a rule must be Enabled or Disabled.")
	}
	if err := r.readFilter(&rule); err != nil {
		return rule, err
	}
	err := r.readActions(&rule)
	return rule, err
}

// readFilter copies the conditions into rule. They may stand directly in the Filter (outer) or in its And (inner),
// and the prefix also in the rule itself.
func (r *lifecycleRule) readFilter(rule *dfs.LifecycleRule) (err error) {
	outer := cmp.Or(r.Filter, new(lifecycleFilter))
	inner := cmp.Or(outer.And, new(lifecycleFilter))
	if other := slices.Concat(outer.Other, inner.Other); len(other) > 0 {
		return unsupported(other[0])
	}
	prefixes := slices.Concat(outer.Prefix, inner.Prefix, []string{valueOrZero(r.Prefix)})
	prefixes = slices.DeleteFunc(prefixes, func(prefix string) bool { return prefix == "" })
	aboveTwice := outer.Above != nil && inner.Above != nil
	belowTwice := outer.Below != nil && inner.Below != nil
	if len(prefixes) > 1 || inner.And != nil || aboveTwice || belowTwice {
		return malformed("A rule can have only one prefix, one And, and one of each size.")
	}
	rule.Prefix = cmp.Or(prefixes...) // the only prefix, or ""
	rule.NoFilter = r.Filter == nil
	above, below := cmp.Or(outer.Above, inner.Above), cmp.Or(outer.Below, inner.Below)
	tags := slices.Concat(outer.Tags, inner.Tags)
	hasCondition := len(prefixes) > 0 || len(tags) > 0 || above != nil || below != nil
	if outer.And != nil && !hasCondition {
		return malformed("The And of a filter has no condition. For the whole bucket, leave the Filter empty.")
	}
	badAbove := above != nil && (*above < 0 || *above == math.MaxInt64)
	badBelow := below != nil && *below <= valueOrZero(above)
	if badAbove || badBelow {
		return invalidRequest("The sizes in the filter of a lifecycle rule leave no object.")
	}
	rule.SizeBelow = valueOrZero(below)
	if above != nil {
		rule.MinSize = *above + 1 // S3's bound is exclusive, MinSize inclusive
	}
	rule.Tags, err = EncodeTags(tags, MaxObjectTags)
	return err
}

// readActions copies the actions into rule. Call it after readFilter, because it checks them against the filter.
func (r *lifecycleRule) readActions(rule *dfs.LifecycleRule) error {
	expires := cmp.Or(r.Expiration, new(expiration))
	noncurrent := cmp.Or(r.Noncurrent, new(noncurrentExpiration))
	aborts := cmp.Or(r.Abort, new(abortion))
	if other := slices.Concat(r.Other, expires.Other, noncurrent.Other, aborts.Other); len(other) > 0 {
		if strings.HasSuffix(other[0].Local, "Transition") {
			return errTransition
		}
		return unsupported(other[0])
	}
	rule.Days = valueOrZero(expires.Days)
	rule.ExpiredObjectDeleteMarker = expires.ExpiredObjectDeleteMarker
	rule.NoncurrentDays = noncurrent.NoncurrentDays
	rule.NewerNoncurrentVersions = noncurrent.NewerNoncurrentVersions
	rule.UploadDays = aborts.DaysAfterInitiation
	if expires.Date != nil {
		at := time.Time(*expires.Date)
		rule.Date = at.Unix()
		inRange := rule.Date > 0 && at.UTC().Year() <= 9999
		atMidnight := at.Equal(at.Truncate(24 * time.Hour))
		if !inRange || !atMidnight {
			return invalidArgument("'Date' must be at midnight GMT", "Date", at.Format(time.RFC3339))
		}
	}
	needsPrefixOnly := rule.UploadDays > 0 || rule.ExpiredObjectDeleteMarker
	filtersByTagOrSize := rule.Tags != "" || rule.MinSize > 0 || rule.SizeBelow > 0
	switch {
	case expires.Days != nil && expires.Date != nil:
		return malformed("An Expiration has either Days or a Date.")
	case expires.Days != nil && rule.Days == 0,
		r.Noncurrent != nil && rule.NoncurrentDays == 0 && rule.NewerNoncurrentVersions == 0,
		r.Abort != nil && rule.UploadDays == 0:
		return invalidArgument("The days of a lifecycle rule must be a positive integer.", "Days", "0")
	case rule.NewerNoncurrentVersions > maxRetained:
		message := fmt.Sprintf("A rule can keep %d noncurrent versions at most.", maxRetained)
		return invalidArgument(message, "NewerNoncurrentVersions", fmt.Sprint(rule.NewerNoncurrentVersions))
	case !s3meta.HasAction(*rule):
		return invalidRequest("At least one action needs to be specified in a rule.")
	case needsPrefixOnly && filtersByTagOrSize:
		return invalidRequest("Multipart uploads and delete markers can be filtered only by prefix.")
	}
	return nil
}

// FormatLifecycle undoes Parse.
func FormatLifecycle(rules []dfs.LifecycleRule) (document Lifecycle) {
	for _, rule := range rules {
		r := lifecycleRule{ID: rule.ID, Status: "Enabled", Filter: formatFilter(rule)}
		if rule.Disabled {
			r.Status = "Disabled"
		}
		if rule.NoFilter { // the older form, with the prefix in the rule itself
			r.Prefix, r.Filter = &rule.Prefix, nil
		}
		if rule.Days > 0 || rule.Date > 0 || rule.ExpiredObjectDeleteMarker {
			r.Expiration = &expiration{Days: nilIfZero(rule.Days), ExpiredObjectDeleteMarker: rule.ExpiredObjectDeleteMarker}
		}
		if rule.Date > 0 {
			r.Expiration.Date = new(date(time.Unix(rule.Date, 0)))
		}
		if rule.NoncurrentDays > 0 || rule.NewerNoncurrentVersions > 0 {
			r.Noncurrent = &noncurrentExpiration{NoncurrentDays: rule.NoncurrentDays, NewerNoncurrentVersions: rule.NewerNoncurrentVersions}
		}
		if rule.UploadDays > 0 {
			r.Abort = &abortion{DaysAfterInitiation: rule.UploadDays}
		}
		document.Rules = append(document.Rules, r)
	}
	return document
}

// formatFilter returns the Filter of a rule. S3 wants several conditions wrapped in an And.
func formatFilter(rule dfs.LifecycleRule) *lifecycleFilter {
	f := &lifecycleFilter{Tags: s3meta.DecodeTags(rule.Tags), Below: nilIfZero(rule.SizeBelow)}
	conditions := len(f.Tags)
	if rule.MinSize > 0 {
		f.Above = new(rule.MinSize - 1)
		conditions++
	}
	if f.Below != nil {
		conditions++
	}
	if rule.Prefix != "" || conditions == 0 { // an empty filter is written as an empty prefix
		f.Prefix = []string{rule.Prefix}
		conditions++
	}
	if conditions > 1 {
		return &lifecycleFilter{And: f}
	}
	return f
}

func valueOrZero[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// nilIfZero returns a pointer to value, or nil for the zero value, which the document then leaves out.
func nilIfZero[T comparable](value T) *T {
	if value == *new(T) {
		return nil
	}
	return &value
}
