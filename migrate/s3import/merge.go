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

// attrImported is an attribute of a bucket, in the form of a URL's query. It has a digest of each
// setting as it was last imported, which tells a change at the source from a change here.
const attrImported = "imported-settings"

// wasSuspended is a pair in attrImported while an import has enabled versioning that was suspended.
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
	attribute := func(name, attribute, value string) {
		here, _ := dir.Attributes.Get(attribute)
		if value != "" {
			all = append(all, setting{name, value, here, func() error { return b.setAttributes(ctx, dir, s3meta.Metadata{attribute: value}) }})
		}
	}
	if b.versioned && b.Prefix == "" && s.retention.Mode != "" {
		apply := func() error { return b.to.SetObjectLock(ctx, s.retention) }
		all = append(all, setting{"default retention", retentionText(s.retention), retentionText(b.before.DefaultRetention), apply})
	}
	attribute("tags", dfs.AttrTags, s.attributes[dfs.AttrTags])
	attribute("CORS rules", dfs.AttrCORS, s.attributes[dfs.AttrCORS])
	attribute("lifecycle rules", dfs.AttrLifecycle, s3meta.EncodeLifecycle(dir.Inode, s.lifecycle))
	return all
}

func (b *bucket) setAttributes(ctx context.Context, dir client.Entry, values s3meta.Metadata) error {
	set, err := client.NewAttributes(values.Stored())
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
		err = b.to.SetVersioning(ctx, true)
	}
	if err == nil && s.locked && !b.before.ObjectLock {
		err = b.to.SetObjectLock(ctx, client.DefaultRetention{})
	}
	return err
}

// importRecord returns the directory, and what its attrImported says.
func (b *bucket) importRecord(ctx context.Context) (client.Entry, url.Values, error) {
	dir, err := b.cluster.Stat(ctx, b.dir)
	record, _ := dir.Attributes.Get(attrImported)
	imported, _ := url.ParseQuery(record) // a damaged pair counts as never imported
	return dir, imported, err
}

// recordSuspension lets the next import suspend versioning again if this one does not get that far.
func (b *bucket) recordSuspension(ctx context.Context) error {
	resolved, err := b.cluster.RealPath(ctx, b.dir)
	if err != nil || resolved != b.before.Path { // below a suspended bucket, versioning cannot be enabled
		return err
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
	recorded := len(imported) > 0
	for _, one := range b.pairSettings(ctx, s, dir) {
		last := imported.Get(one.name)
		changedHere := one.here != one.source && digestOf(one.here) != last
		if changedHere && !b.Overwrite {
			b.leave("its %s, because of a change in %s; --overwrite replaces that", one.name, b.dir)
			continue
		}
		if err := one.apply(); err != nil {
			return err
		}
		imported.Set(one.name, digestOf(one.source))
	}
	if b.versioned {
		if err := b.settleVersioning(ctx, s, imported); err != nil {
			return err
		}
	}
	created := s.attributes[s3meta.AttrCreated]
	if created != "" {
		imported.Set("created", digestOf(created))
	}
	if recorded && len(imported) == 0 { // remove the record, since setAttributes would skip an empty value
		return b.cluster.SetAttributes(ctx, dir.Path, client.AttributeChange{Remove: []string{attrImported}, Inode: dir.Inode})
	}
	return b.setAttributes(ctx, dir, s3meta.Metadata{attrImported: imported.Encode(), s3meta.AttrCreated: created})
}

// settleVersioning suspends versioning where prepare has enabled it only for the import, and updates imported. If a
// whole bucket is imported and the source's versioning state has changed since the last import, or Options.Overwrite
// is set, the source's state decides instead.
func (b *bucket) settleVersioning(ctx context.Context, s *settings, imported url.Values) error {
	suspend := b.before.Versioning == client.VersioningSuspended || imported.Has(wasSuspended)
	if suspend && (s.locked || b.before.ObjectLock) {
		b.warn("versioning of %s stays enabled, because object lock needs it", b.dir)
		suspend = false
	}
	if b.Prefix == "" {
		if imported.Get("versioning") != digestOf(s.versioning) || b.Overwrite {
			suspend = s.versioning == client.VersioningSuspended
		}
		imported.Set("versioning", digestOf(s.versioning))
	}
	imported.Del(wasSuspended)
	if !suspend {
		return nil
	}
	return b.to.SetVersioning(ctx, false)
}
