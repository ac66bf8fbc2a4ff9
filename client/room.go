package client

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Room is the used and the free space of a directory, with the default replication. A bound
// that does not exist, or that the caller may not know, is math.MaxInt64.
type Room struct {
	Used         Amount // zero in a snapshot, and where the caller may not read
	QuotaBytes   int64  // the least that a quota at or above the directory leaves
	QuotaFiles   int64
	ClusterBytes int64 // the free space on the DataNodes
	Full         bool  // the DataNodes are up, and too full for the smallest file

	// UsedBytes and FreeBytes are what df shows. UsedBytes leaves out holes. FreeBytes is how much both the quotas
	// and the DataNodes would accept under the directory's storage policy, once garbage has been deleted.
	UsedBytes, FreeBytes int64
}

// Room returns the used and the free space of a directory, normally with one request. The path must not lead
// through a symbolic link.
func (c *Client) Room(ctx context.Context, dir string) (Room, error) {
	var reply protocol.PreflightReply
	err := c.names.At(ctx, dir, namenodes.KeepLast, func(path dfs.Path) error {
		err := c.names.Call(ctx, protocol.Preflight, leader.Request{Body: protocol.PreflightRequest{FreeSpaceOf: path.String()}, Out: &reply})
		if dfs.Hidden(err) { // the caller may not read the directory
			reply.FreeSpace, err = c.freeSpaceFromUsage(ctx, path)
		}
		return err
	})
	freeSpace := freeSpaceOf(&reply.FreeSpace)
	if reply.Space != nil { // the NameNode's own figures for df replace the estimates of freeSpaceOf
		freeSpace.UsedBytes = reply.Space.Used
		freeSpace.FreeBytes = reply.Space.Free
	}
	return *freeSpace, resultOf(err)
}

// freeSpaceOf converts the free space of a response. It returns nil for nil.
func freeSpaceOf(r *dfs.FreeSpace) *Room {
	if r == nil {
		return nil
	}
	return &Room{
		Used: Amount(r.Used), QuotaBytes: r.QuotaBytes, QuotaFiles: r.QuotaFiles, ClusterBytes: r.ClusterBytes, Full: r.Full,
		UsedBytes: r.Used.Bytes, FreeBytes: min(r.QuotaBytes, r.ClusterBytes),
	}
}

// freeSpaceFromUsage estimates the free space of a directory that the caller may not read. It uses the quotas at
// and above the directory, and the free space of the cluster, as far as the caller may see them.
func (c *Client) freeSpaceFromUsage(ctx context.Context, top dfs.Path) (dfs.FreeSpace, error) {
	freeSpace := dfs.Unbounded()
	var nodes protocol.NodesReply
	if c.names.Call(ctx, protocol.ListNodes, leader.Request{Out: &nodes}) == nil { // it needs the grant metrics
		freeSpace.ClusterBytes = nodes.UsableSpace()
	}
	for dir := top; ; dir = dir.Parent() {
		var usage protocol.UsageReply
		err := c.about(ctx, protocol.GetUsage, dir.String(), namenodes.KeepLast, &usage, nil)
		// A directory that is hidden, missing or in a snapshot (ErrInvalid) leaves usage zero, and limits nothing.
		hasNoUsage := dfs.Hidden(err) || CodeOf(err) == ErrInvalid || CodeOf(err) == ErrNotDirectory
		if err != nil && !hasNoUsage {
			return freeSpace, err
		}
		if dir == top {
			freeSpace.Used = usage.Usage
		}
		freeSpace.Limit(usage.Quota, usage.Usage)
		if dir.IsRoot() {
			return freeSpace, nil
		}
	}
}
