package s3bucket

import (
	"context"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// Lifecycle returns the rules of a bucket.
func Lifecycle(bucket client.Entry) []dfs.LifecycleRule {
	text, _ := bucket.Attributes.Get(dfs.AttrLifecycle)
	return dfs.LifecycleOf(bucket.Inode, text)
}

// ChangeLifecycle passes the rules of a bucket to the function change, stores the rules that it returns, and returns
// them. The caller checks new rules with package s3doc. Of two concurrent calls, the later write wins.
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
	text := s3meta.EncodeLifecycle(bucket.Inode, rules)
	set, err := client.NewAttributes(s3meta.Metadata{dfs.AttrLifecycle: text}.Stored())
	if err != nil {
		return nil, err
	}
	// Remove is applied before Set, and Stored drops an empty value. So an empty text deletes the attribute.
	return rules, c.SetAttributes(ctx, bucket.Path, client.AttributeChange{Set: set, Remove: []string{dfs.AttrLifecycle}, Inode: bucket.Inode})
}
