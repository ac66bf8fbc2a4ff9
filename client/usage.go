package client

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Amount is so many files and directories. A copy counts in full, although it shares its chunks.
type Amount struct {
	Bytes       int64 `json:"bytes"`
	Raw         int64 `json:"raw_bytes"` // bytes times replication
	Files       int64 `json:"files"`     // and symbolic links
	Directories int64 `json:"directories"`
	Snapshots   int64 `json:"snapshots"`
}

// Quota bounds what lies in a directory and below it. The trash does not count. 0 is no bound.
type Quota struct {
	Bytes int64 `json:"bytes,omitempty"`
	Raw   int64 `json:"raw_bytes,omitempty"`
	Files int64 `json:"files,omitempty"`
}

// Usage is what a file takes, or what lies below a directory. What only snapshots hold is left out.
type Usage struct {
	Path string `json:"path"`
	Amount
	Trash Amount `json:"trash"` // that came from here; known only for the root and for a directory with a quota
	Quota Quota  `json:"quota"`
}

// Usage returns the space that a file or directory uses. It takes one request, whatever the size of a directory,
// except in a snapshot, where it has to walk the tree.
func (c *Client) Usage(ctx context.Context, name string) (Usage, error) {
	var reply protocol.UsageReply
	err := c.about(ctx, protocol.GetUsage, name, namenodes.KeepLast, &reply, nil)
	if CodeOf(err) == ErrInvalid { // the NameNode keeps no totals for a directory in a snapshot
		err = nil
		for e, walkErr := range c.Walk(ctx, name, WalkOptions{}) {
			if walkErr != nil {
				return Usage{}, walkErr
			}
			reply.Usage = reply.Usage.Plus(e.usage())
		}
	}
	return Usage{name, Amount(reply.Usage), Amount(reply.Trash), Quota(reply.Quota)}, err
}

// usage is that of the entry itself, without what is below it.
func (e Entry) usage() dfs.Usage {
	if e.IsDir() {
		return dfs.Usage{Directories: 1}
	}
	return dfs.Usage{Bytes: e.Size, Raw: (e.Size - e.Holes) * int64(e.Replication), Files: 1}
}

// SetQuota bounds a directory; the zero Quota frees it. That needs the grant own on a directory
// above it. Errors: ErrInvalid when more is used already.
func (c *Client) SetQuota(ctx context.Context, dir string, quota Quota) error {
	return c.post(ctx, protocol.SetQuota, dir, namenodes.FollowLast, nil, func(path string) any { return protocol.QuotaRequest{Path: path, Quota: dfs.Quota(quota)} })
}
