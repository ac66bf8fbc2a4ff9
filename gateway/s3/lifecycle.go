package s3

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3doc"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// The rules behind x-amz-expiration are cached, or each read and write would take another round trip.
const (
	cachedBuckets = 256
	rulesTTL      = 5 * time.Second
	rulesTimeout  = 2 * time.Second
)

// The header transitionHeader means nothing without transitions. It is kept because the AWS provider of
// OpenTofu and Terraform waits until it reads back what it has put.
const (
	transitionHeader  = "x-amz-transition-default-minimum-object-size"
	transitionDefault = "all_storage_classes_128K"
	transitionOther   = "varies_by_storage_class"
)

func transitionMinimum(bucket client.Entry) string {
	return cmp.Or(attribute(bucket, s3meta.AttrTransitionMinimum), transitionDefault)
}

type cachedRules struct {
	rules []dfs.LifecycleRule
	read  time.Time
}

func (c *request) getBucketLifecycle(bucket client.Entry) error {
	rules := s3bucket.Lifecycle(bucket)
	if len(rules) == 0 {
		return s3err.New(http.StatusNotFound, "NoSuchLifecycleConfiguration", "The lifecycle configuration does not exist")
	}
	c.out.set(transitionHeader, transitionMinimum(bucket))
	return c.out.replyXML(s3doc.FormatLifecycle(rules))
}

func (c *request) putBucketLifecycle(bucket client.Entry) error {
	body, err := c.document(maxXML)
	if err != nil {
		return err
	}
	rules, err := s3xml.ParseLifecycle(body)
	if err != nil {
		return err
	}
	minimum := cmp.Or(c.header.Get(transitionHeader), transitionDefault)
	if minimum != transitionDefault && minimum != transitionOther {
		return s3err.InvalidHeader(transitionHeader)
	}
	defer c.protocol.lifecycles.Remove(c.bucket.name)
	if minimum != transitionMinimum(bucket) {
		stored := minimum
		if minimum == transitionDefault {
			stored = "" // removes the attribute
		}
		if err := c.bucket.setAttribute(bucket, s3meta.AttrTransitionMinimum, stored); err != nil {
			return c.bucket.explainNotFound(err)
		}
	}
	c.out.set(transitionHeader, minimum)
	err = c.bucket.setAttribute(bucket, dfs.AttrLifecycle, s3meta.EncodeLifecycle(bucket.Inode, rules))
	return c.bucket.explainNotFound(err)
}

func (c *request) deleteBucketLifecycle() error {
	defer c.protocol.lifecycles.Remove(c.bucket.name)
	return c.bucket.configure(dfs.AttrLifecycle, "")
}

// rulesOf returns the cached lifecycle rules of a bucket. It reads them with the gateway's own key, because a
// reader of objects may have no right to see the bucket. The header x-amz-expiration is only advisory, so after a
// failure the last known rules stay.
func (p *Protocol) rulesOf(ctx context.Context, b bucket) []dfs.LifecycleRule {
	cached, _ := p.lifecycles.Get(b.name)
	if time.Since(cached.read) < rulesTTL {
		return cached.rules
	}
	ctx, cancel := context.WithTimeout(client.WithoutLinks(ctx), rulesTimeout)
	defer cancel()
	if dir, err := p.gateway.Own.Stat(ctx, b.dir); err == nil {
		cached.rules = s3bucket.Lifecycle(dir)
	}
	p.lifecycles.Add(strings.Clone(b.name), cachedRules{cached.rules, time.Now()})
	return cached.rules
}

// tellExpiration sets x-amz-expiration to the earliest date at which a lifecycle rule expires the object, if any does.
func (c *request) tellExpiration(e client.Entry) {
	rules := c.protocol.rulesOf(c.Request.Context(), c.bucket)
	if len(rules) == 0 || e.IsDir() {
		return
	}
	tags, _ := dfs.NewAttributes(map[string]string{dfs.AttrTags: attribute(e, dfs.AttrTags)}) // stored tags are valid
	var earliest time.Time
	for _, rule := range rules {
		at := time.Unix(rule.Date, 0)
		if rule.Days > 0 {
			at = e.MTime.Add(time.Duration(rule.Days) * 24 * time.Hour)
		}
		expires := (rule.Days > 0 || rule.Date > 0) && rule.Covers(c.key, e.Size, tags)
		if expires && (earliest.IsZero() || at.Before(earliest)) {
			earliest = at
			c.out.set("x-amz-expiration", fmt.Sprintf(`expiry-date="%s", rule-id="%s"`, at.UTC().Format(http.TimeFormat), url.PathEscape(rule.ID)))
		}
	}
}
