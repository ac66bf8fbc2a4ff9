package s3doc

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// LifecycleJSON is a Lifecycle as the aws command and the SDKs write it.
type LifecycleJSON struct {
	Rules []jsonRule `dfs:"required"`

	// These come with what aws and boto3 print, and change nothing.
	TransitionDefaultMinimumObjectSize string          `json:",omitempty"`
	ResponseMetadata                   json.RawMessage `json:",omitempty"`
}

type jsonRule struct {
	ID         string `json:",omitempty"`
	Status     string
	Prefix     *string               `json:",omitempty"`
	Filter     *jsonFilter           `json:",omitempty"`
	Expiration *expiration           `json:",omitempty"`
	Noncurrent *noncurrentExpiration `json:"NoncurrentVersionExpiration,omitempty"`
	Abort      *abortion             `json:"AbortIncompleteMultipartUpload,omitempty"`

	// These are decoded only to be refused with a clear error.
	Transitions                  []json.RawMessage `json:",omitempty"`
	NoncurrentVersionTransitions []json.RawMessage `json:",omitempty"`
}

// conditions are those that a filter and its And write alike.
type conditions struct {
	Prefix *string `json:",omitempty"`
	Above  *int64  `json:"ObjectSizeGreaterThan,omitempty"`
	Below  *int64  `json:"ObjectSizeLessThan,omitempty"`
}

type jsonFilter struct {
	conditions
	Tag *s3meta.Tag `json:",omitempty"`
	And *jsonAnd    `json:",omitempty"`
}

type jsonAnd struct {
	conditions
	Tags []s3meta.Tag `json:",omitempty"`
}

// ParseLifecycleJSON refuses unknown, repeated and null fields: a filter that is overlooked would
// delete too much. Errors: dfs.Invalid.
func ParseLifecycleJSON(text string) ([]dfs.LifecycleRule, error) {
	var written LifecycleJSON
	if err := protocol.Decode([]byte(text), true, &written); err != nil {
		return nil, err
	}
	var document Lifecycle
	for i, r := range written.Rules {
		if len(r.Transitions)+len(r.NoncurrentVersionTransitions) > 0 {
			return nil, fmt.Errorf("rule %d: %w", i+1, errTransition)
		}
		document.Rules = append(document.Rules, lifecycleRule{
			ID: r.ID, Status: r.Status, Prefix: r.Prefix, Filter: r.Filter.filter(), Expiration: r.Expiration, Noncurrent: r.Noncurrent, Abort: r.Abort,
		})
	}
	return document.Parse()
}

func (f *jsonFilter) filter() *lifecycleFilter {
	if f == nil {
		return nil
	}
	outer := f.conditions.filter()
	if f.Tag != nil {
		outer.Tags = []s3meta.Tag{*f.Tag}
	}
	if f.And != nil {
		outer.And = f.And.filter()
		outer.And.Tags = f.And.Tags
	}
	return outer
}

func (c conditions) filter() *lifecycleFilter {
	f := &lifecycleFilter{Above: c.Above, Below: c.Below}
	if c.Prefix != nil {
		f.Prefix = []string{*c.Prefix}
	}
	return f
}

// FormatLifecycleJSON undoes ParseLifecycleJSON.
func FormatLifecycleJSON(rules []dfs.LifecycleRule) LifecycleJSON {
	written := LifecycleJSON{Rules: []jsonRule{}}
	for _, r := range FormatLifecycle(rules).Rules {
		written.Rules = append(written.Rules, jsonRule{
			ID: r.ID, Status: r.Status, Prefix: r.Prefix, Filter: jsonFilterOf(r.Filter), Expiration: r.Expiration, Noncurrent: r.Noncurrent, Abort: r.Abort,
		})
	}
	return written
}

// jsonFilterOf takes a filter of formatFilter, which has several conditions only in its And.
func jsonFilterOf(f *lifecycleFilter) *jsonFilter {
	switch {
	case f == nil:
		return nil
	case f.And != nil:
		return &jsonFilter{And: &jsonAnd{conditionsOf(f.And), f.And.Tags}}
	case len(f.Tags) > 0:
		return &jsonFilter{Tag: &f.Tags[0]}
	}
	return &jsonFilter{conditions: conditionsOf(f)}
}

func conditionsOf(f *lifecycleFilter) conditions {
	c := conditions{Above: f.Above, Below: f.Below}
	if len(f.Prefix) > 0 {
		c.Prefix = &f.Prefix[0]
	}
	return c
}

// UnmarshalJSON also takes a day, and a time without a zone, which the aws command sends as UTC.
func (d *date) UnmarshalJSON(quoted []byte) error {
	var text string
	if json.Unmarshal(quoted, &text) == nil {
		for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", time.DateOnly} {
			if at, err := time.Parse(layout, text); err == nil {
				*d = date(at)
				return nil
			}
		}
	}
	return dfs.Errorf(dfs.Invalid, `the Date %.40s must be written like "2030-01-31"`, quoted)
}
