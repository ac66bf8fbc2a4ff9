package s3bucket

import (
	"context"
	"slices"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// Lifecycle returns the rules of a bucket.
func Lifecycle(bucket client.Entry) []dfs.LifecycleRule {
	text, _ := bucket.Attributes.Get(dfs.AttrLifecycle)
	return dfs.LifecycleOf(bucket.Inode, text)
}

// LevelOf returns the feature level from which every leader carries out the rules; 0 for any.
func LevelOf(rules []dfs.LifecycleRule) uint64 {
	switch {
	case slices.ContainsFunc(rules, func(r dfs.LifecycleRule) bool { return r.NoncurrentDays == 0 && r.NewerNoncurrentVersions > 0 }):
		return 8
	case dfs.NewLifecycle(0, rules).Rules6 != nil:
		return 6
	}
	return 0
}

// ChangeLifecycle replaces the rules of a bucket by what change makes of them, and returns those.
// The caller checks new rules with package s3doc. Of two changes at once, the later one counts.
func ChangeLifecycle(ctx context.Context, c *client.Client, dir string, change func([]dfs.LifecycleRule) ([]dfs.LifecycleRule, error)) ([]dfs.LifecycleRule, error) {
	bucket, err := Stat(ctx, c, dir)
	if err != nil {
		return nil, err
	}
	rules, err := change(Lifecycle(bucket))
	if err != nil {
		return nil, err
	}
	if len(rules) > s3meta.MaxRules {
		return nil, dfs.Errorf(dfs.TooLarge, "a bucket has at most %d rules", s3meta.MaxRules)
	}
	if level := LevelOf(rules); level > 0 {
		reached, err := c.HasLevel(ctx, level)
		if err != nil {
			return nil, err
		}
		if !reached {
			return nil, dfs.Errorf(dfs.Conflict, "one of the rules needs feature level %d; see 'dfs admin upgrade status'", level)
		}
	}
	set, err := client.NewAttributes(s3meta.Metadata{dfs.AttrLifecycle: s3meta.EncodeLifecycle(bucket.Inode, rules)}.Stored())
	if err != nil {
		return nil, err
	}
	return rules, c.SetAttributes(ctx, bucket.Path, client.AttributeChange{Set: set, Remove: []string{dfs.AttrLifecycle}, Inode: bucket.Inode})
}
