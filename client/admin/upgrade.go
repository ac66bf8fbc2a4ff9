package admin

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Upgrade is how far the daemons of a cluster are with an upgrade.
type Upgrade struct {
	Level      uint64   `json:"level"`       // the feature level of the cluster
	Next       uint64   `json:"next"`        // the level that all members support; Level if none is higher
	Obstacle   string   `json:"obstacle"`    // why Level cannot rise to the leader's highest; "" if nothing prevents it
	FinalizeIn int64    `json:"finalize_ms"` // milliseconds until the leader raises Level by itself; -1 for never
	Members    []Daemon `json:"members"`
	DataNodes  []Daemon `json:"datanodes"`
}

// Daemon is a NameNode or DataNode, and the levels that it supports.
type Daemon struct {
	ID       string `json:"id"`
	Version  string `json:"version"` // "" if the daemon is too old to report it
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

// Finalize raises the feature level of the cluster as far as all NameNodes allow. After that, there is no way back to
// earlier versions. If the NameNodes do not allow it, the error is client.ErrConflict, and says why.
func (c *Client) Finalize(ctx context.Context) (Upgrade, error) {
	var reply Upgrade
	err := c.call(ctx, protocol.Finalize, leader.Request{Out: &reply})
	return reply, err
}
