package s3import

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/url"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// attrImported is the attribute of the target directory that holds the import record, encoded like a URL's query.
// The record has a digest of each setting as it was last imported, to tell a change at the source from a change here.
const attrImported = "imported-settings"

// wasSuspended is in the import record while an import has enabled versioning that was suspended here.
const wasSuspended = "was-suspended"

// setting is a bucket setting with its values at the source and here. The empty text means that it is not set.
type setting struct {
	name         string
	source, here string
	apply        func() error // gives the bucket the value of the source
}

func digestOf(value string) string {
	if value == "" {
		return ""
	}
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(value)))
}

func retentionText(r client.DefaultRetention) string {
	if r.Mode == "" {
		return ""
	}
	return fmt.Sprintf("%s for %d years and %d days", r.Mode, r.Years, r.Days)
}

// pairSettings returns the settings that the source has, each with its value here.
func (b *bucket) pairSettings(ctx context.Context, s *settings, dir client.Entry) (all []setting) {
	addAttribute := func(name, attribute, value string) {
		if value == "" {
			return
		}
		here, _ := dir.Attributes.Get(attribute)
		apply := func() error { return b.setAttributes(ctx, dir, s3meta.Metadata{attribute: value}) }
		all = append(all, setting{name: name, source: value, here: here, apply: apply})
	}
	if b.versioned && b.Prefix == "" && s.retention.Mode != "" {
		apply := func() error { return b.target.SetObjectLock(ctx, s.retention) }
		all = append(all, setting{"default retention", retentionText(s.retention), retentionText(b.before.DefaultRetention), apply})
	}
	addAttribute("tags", dfs.AttrTags, s.attributes[dfs.AttrTags])
	addAttribute("CORS rules", dfs.AttrCORS, s.attributes[dfs.AttrCORS])
	addAttribute("lifecycle rules", dfs.AttrLifecycle, s3meta.EncodeLifecycle(dir.Inode, s.lifecycle))
	return all
}

// setAttributes sets attributes of the directory. It skips empty values, and sends no request if all are empty.
func (b *bucket) setAttributes(ctx context.Context, dir client.Entry, values s3meta.Metadata) error {
	values = values.Stored() // without the empty ones
	set, err := client.NewAttributes(values)
	if err != nil || len(values) == 0 {
		return err
	}
	return b.cluster.SetAttributes(ctx, dir.Path, client.AttributeChange{Set: set, Inode: dir.Inode})
}

// prepare makes the directory, and enables the versioning and the object lock that the import needs. settleVersioning
// may suspend versioning again afterwards.
func (b *bucket) prepare(ctx context.Context, s *settings) error {
	err := b.cluster.MkdirAll(ctx, b.dir)
	if err != nil || !b.versioned {
		return err
	}
	if b.before.Versioning == client.VersioningSuspended {
		if err := b.recordSuspension(ctx); err != nil {
			return err
		}
	}
	if b.before.Versioning != client.VersioningEnabled {
		err = b.target.SetVersioning(ctx, true)
	}
	if err == nil && s.locked && !b.before.ObjectLock {
		err = b.target.SetObjectLock(ctx, client.DefaultRetention{})
	}
	return err
}

// importRecord returns the target directory and its import record; see attrImported.
func (b *bucket) importRecord(ctx context.Context) (client.Entry, url.Values, error) {
	dir, err := b.cluster.Stat(ctx, b.dir)
	record, _ := dir.Attributes.Get(attrImported)
	imported, _ := url.ParseQuery(record) // a damaged pair counts as never imported
	return dir, imported, err
}

// recordSuspension adds wasSuspended to the import record, so that the next import suspends versioning again if this
// one is interrupted.
func (b *bucket) recordSuspension(ctx context.Context) error {
	resolved, err := b.cluster.RealPath(ctx, b.dir)
	if err != nil {
		return err
	}
	if resolved != b.before.Path { // the suspended bucket lies above the target, so versioning cannot be enabled here
		return nil
	}
	dir, imported, err := b.importRecord(ctx)
	if err != nil {
		return err
	}
	imported.Set(wasSuspended, "1")
	return b.setAttributes(ctx, dir, s3meta.Metadata{attrImported: imported.Encode()})
}

// mergeSettings gives the bucket the source's settings. Without Options.Overwrite it skips and reports a setting
// that was changed here, which is one that differs both from the source and from what was last imported.
func (b *bucket) mergeSettings(ctx context.Context, s *settings) error {
	dir, imported, err := b.importRecord(ctx)
	if err != nil {
		return err
	}
	hadRecord := len(imported) > 0
	for _, pair := range b.pairSettings(ctx, s, dir) {
		lastDigest := imported.Get(pair.name)
		changedHere := pair.here != pair.source && digestOf(pair.here) != lastDigest
		if changedHere && !b.Overwrite {
			b.leaveBehind("its %s, because of a change in %s; --overwrite replaces that", pair.name, b.dir)
			continue
		}
		if err := pair.apply(); err != nil {
			return err
		}
		imported.Set(pair.name, digestOf(pair.source))
	}
	if b.versioned {
		if err := b.settleVersioning(ctx, s, imported); err != nil {
			return err
		}
	}
	created := s.attributes[s3meta.AttrCreated]
	if created != "" { // this entry also marks the directory as imported, for reportOtherBuckets
		imported.Set("created", digestOf(created))
	}
	if hadRecord && len(imported) == 0 { // remove the record, since setAttributes would skip an empty value
		return b.cluster.SetAttributes(ctx, dir.Path, client.AttributeChange{Remove: []string{attrImported}, Inode: dir.Inode})
	}
	return b.setAttributes(ctx, dir, s3meta.Metadata{attrImported: imported.Encode(), s3meta.AttrCreated: created})
}

// settleVersioning decides whether versioning, which prepare has enabled, is suspended after the import. Normally it
// is suspended if it was so before. But the import of a whole bucket adopts the source's state if that has changed
// since the last import, or with Options.Overwrite. It updates the record imported, which the caller stores.
func (b *bucket) settleVersioning(ctx context.Context, s *settings, imported url.Values) error {
	suspend := b.before.Versioning == client.VersioningSuspended || imported.Has(wasSuspended)
	if b.Prefix == "" {
		changedAtSource := imported.Get("versioning") != digestOf(s.versioning)
		if changedAtSource || b.Overwrite {
			suspend = s.versioning == client.VersioningSuspended
		}
		imported.Set("versioning", digestOf(s.versioning))
	}
	if suspend && (s.locked || b.before.ObjectLock) {
		b.warn("versioning of %s stays enabled, because object lock needs it", b.dir)
		suspend = false
	}
	imported.Del(wasSuspended)
	if !suspend {
		return nil
	}
	return b.target.SetVersioning(ctx, false)
}
