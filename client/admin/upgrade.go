package admin

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Upgrade is how far the daemons of a cluster are with an upgrade.
type Upgrade struct {
	Level      uint64   `json:"level"`       // of the cluster
	Next       uint64   `json:"next"`        // that all members support; Level when there is nothing to raise
	Obstacle   string   `json:"obstacle"`    // why the level cannot be raised to the leader's own; "" when it can, or is there
	FinalizeIn int64    `json:"finalize_ms"` // until the leader raises it by itself; -1 when it will not
	Members    []Daemon `json:"members"`
	DataNodes  []Daemon `json:"datanodes"`
}

// Daemon is a NameNode or DataNode, and the levels that it supports.
type Daemon struct {
	ID       string `json:"id"`
	Version  string `json:"version"` // "" of an earlier one that does not say
	MinLevel uint64 `json:"min_level"`
	MaxLevel uint64 `json:"max_level"`
	Problem  string `json:"problem,omitempty"` // why it could not be asked
}

// Upgrade returns what the daemons of the cluster support, and what that means
// for its level.
func (c *Client) Upgrade(ctx context.Context) (Upgrade, error) {
	var reply Upgrade
	err := c.call(ctx, protocol.GetUpgrade, leader.Request{Out: &reply})
	return reply, err
}

// Finalize raises the level of the cluster as far as all NameNodes allow, after
// which there is no way back to earlier versions. The error is client.ErrConflict, and says why,
// when they do not.
func (c *Client) Finalize(ctx context.Context) (Upgrade, error) {
	var reply Upgrade
	err := c.call(ctx, protocol.Finalize, leader.Request{Out: &reply})
	return reply, err
}
