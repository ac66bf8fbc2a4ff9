package s3bucket

import (
	"context"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// CORS returns the CORS rules of a bucket.
func CORS(bucket client.Entry) []s3meta.CORSRule {
	text, _ := bucket.Attributes.Get(dfs.AttrCORS)
	return s3meta.DecodeCORS(text)
}

// SetCORS replaces the CORS rules of a bucket, which the caller has checked. An empty list removes them.
func SetCORS(ctx context.Context, c *client.Client, bucket client.Entry, rules []s3meta.CORSRule) error {
	text := ""
	if len(rules) > 0 {
		text = s3meta.EncodeCORS(rules)
	}
	set, err := client.NewAttributes(s3meta.Metadata{dfs.AttrCORS: text}.Stored())
	if err != nil {
		return err
	}
	// Remove is applied before Set, and Stored drops an empty value. So without rules, the attribute is deleted.
	return c.SetAttributes(ctx, bucket.Path, client.AttributeChange{Set: set, Remove: []string{dfs.AttrCORS}, Inode: bucket.Inode})
}
