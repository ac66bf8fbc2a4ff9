package client

import (
	"cmp"
	"context"
	"path"
	"slices"

	"github.com/dfs-go/dfs-go/client/internal/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// NameNodes up to 0.6.0 have no POST /preflight. For them, and nowhere else, the client evaluates
// grants and quotas itself. It knows nothing of policies and owners.

func (c *Client) guessRefusal(ctx context.Context, change dfs.Planned) error {
	var who protocol.WhoamiReply
	if err := c.names.Call(ctx, protocol.Whoami, leader.Call{Out: &who}); err != nil && dfs.CodeOf(err) != dfs.NotFound {
		return err
	}
	if change.Op == dfs.PlanS3 {
		return demandGrant(who.Key, guessRight(change), dfs.KeyPath(change.Path, change.Key))
	}
	_, missing := c.Lstat(ctx, change.Path.String())
	right, target := dfs.RightWrite, cmp.Or(change.To, change.Path)
	switch {
	case change.Op == dfs.PlanDelete, change.Op == dfs.PlanRename:
		return cmp.Or(missing, demandGrant(who.Key, right, change.Path), demandGrant(who.Key, right, target))
	case change.Op == dfs.PlanCopy, change.Op == dfs.PlanMkdir, change.Op == dfs.PlanPut && missing != nil:
		right = dfs.RightAdd
	}
	mayFree := change.Replace || change.Permanent && missing == nil
	if err := demandGrant(who.Key, right, target); err != nil || mayFree || change.Size == (dfs.Usage{}) {
		return err
	}
	return c.eachQuota(ctx, target.Parent(), func(dir dfs.Path, u protocol.UsageReply) error {
		if unit, limit, needed := u.Quota.Exceeded(u.Plus(u.Trash), change.Size); unit != "" {
			return dfs.Errorf(dfs.OverQuota, "the quota of %s is %d %s, and this needs at least %d", dir, limit, unit, needed)
		}
		return nil
	})
}

// guessRight returns what a request by bucket and key needs.
func guessRight(change dfs.Planned) dfs.Right {
	switch action := change.Action; {
	case action == dfs.PlanGetObject, action == dfs.PlanListVersions:
		return dfs.RightRead
	case action == dfs.PlanCreateBucket, action == dfs.PlanPutObject && !change.Replace:
		return dfs.RightAdd
	case action == dfs.PlanSuspendVersioning, action == dfs.PlanSetObjectLock, action == dfs.PlanSetPolicy, change.Bypass:
		return dfs.RightOwn
	}
	return dfs.RightWrite
}

// demandGrant takes nil for a caller who is not checked.
func demandGrant(key *protocol.Key, right dfs.Right, at dfs.Path) error {
	if key == nil {
		return nil
	}
	grants, errGrants := dfs.ParseGrants(key.Grants)
	full, errPath := dfs.ParsePath(path.Join(key.Root, at.String()))
	needed := dfs.Grant{Right: right, Path: full}
	if err := cmp.Or(errGrants, errPath); err != nil || slices.ContainsFunc(grants, func(g dfs.Grant) bool { return g.Includes(needed) }) {
		return err
	}
	return dfs.Errorf(dfs.Forbidden, "key %s may not do this; it needs the grant %s", key.ID, needed)
}

func (c *Client) guessRoom(ctx context.Context, top dfs.Path) (dfs.Room, error) {
	room := dfs.Unbounded()
	var nodes protocol.NodesReply
	if c.names.Call(ctx, protocol.ListNodes, leader.Call{Out: &nodes}) == nil { // it needs the grant metrics
		room.ClusterBytes = nodes.UsableRoom()
	}
	err := c.eachQuota(ctx, top, func(dir dfs.Path, u protocol.UsageReply) error {
		if dir == top {
			room.Used = u.Usage
		}
		room.Limit(u.Quota, u.Plus(u.Trash))
		return nil
	})
	return room, err
}

// eachQuota calls visit for a directory and those above it, as far as the caller gets their usage.
func (c *Client) eachQuota(ctx context.Context, dir dfs.Path, visit func(dfs.Path, protocol.UsageReply) error) error {
	for ; ; dir = dir.Parent() {
		var usage protocol.UsageReply
		err := c.about(ctx, protocol.GetUsage, dir.String(), namenodes.KeepLast, &usage, nil)
		if err == nil || dfs.Hidden(err) || CodeOf(err) == ErrInvalid || CodeOf(err) == ErrNotDirectory {
			err = visit(dir, usage)
		}
		if err != nil || dir.IsRoot() {
			return err
		}
	}
}
