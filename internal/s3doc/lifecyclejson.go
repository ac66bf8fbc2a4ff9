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

	// These are accepted and ignored, because the output of aws and boto3 contains them.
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

// conditions are the fields that a Filter and its And have in common.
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

// ParseLifecycleJSON reads and checks a LifecycleJSON, and returns its rules. It refuses unknown, repeated and null
// fields: a rule with an overlooked filter would delete too much. Errors: dfs.Invalid.
func ParseLifecycleJSON(text string) ([]dfs.LifecycleRule, error) {
	const strict = true
	var written LifecycleJSON
	if err := protocol.Decode([]byte(text), strict, &written); err != nil {
		return nil, err
	}
	var document Lifecycle
	for i, r := range written.Rules {
		if len(r.Transitions)+len(r.NoncurrentVersionTransitions) > 0 {
			return nil, fmt.Errorf("rule %d: %w", i+1, errTransition)
		}
		document.Rules = append(document.Rules, lifecycleRule{
			ID: r.ID, Status: r.Status, Prefix: r.Prefix, Filter: r.Filter.toXML(),
			Expiration: r.Expiration, Noncurrent: r.Noncurrent, Abort: r.Abort,
		})
	}
	return document.Parse()
}

// toXML converts a filter into the form of the XML document.
func (f *jsonFilter) toXML() *lifecycleFilter {
	if f == nil {
		return nil
	}
	outer := f.conditions.toXML()
	if f.Tag != nil {
		outer.Tags = []s3meta.Tag{*f.Tag}
	}
	if f.And != nil {
		outer.And = f.And.conditions.toXML()
		outer.And.Tags = f.And.Tags
	}
	return outer
}

func (c conditions) toXML() *lifecycleFilter {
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
			ID: r.ID, Status: r.Status, Prefix: r.Prefix, Filter: jsonFilterOf(r.Filter),
			Expiration: r.Expiration, Noncurrent: r.Noncurrent, Abort: r.Abort,
		})
	}
	return written
}

// jsonFilterOf converts a result of formatFilter. Such a filter has either an And or exactly one condition.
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

// UnmarshalJSON accepts RFC 3339, a time without a zone, and a date alone. Like the aws command, it takes the last
// two for UTC.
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
