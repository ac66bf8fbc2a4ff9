package admin

import (
	"context"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// ClusterConfig is the settings of a cluster.
type ClusterConfig struct {
	Settings []health.Setting `json:"settings"` // all of them, by key
	// Unheard are the NameNodes whose config files are unknown, because they have never
	// reported them. Nothing expires until they do, or are removed.
	Unheard []string `json:"unheard,omitempty"`
}

// Config returns the settings of the cluster.
func (c *Client) Config(ctx context.Context) (ClusterConfig, error) {
	var reply protocol.ConfigReply
	err := c.call(ctx, protocol.GetConfig, leader.Request{Out: &reply})
	return ClusterConfig(reply), err
}

// SetConfig gives a setting a value for the whole cluster, and returns all settings. A value in the config file of a
// node still wins if it makes the cluster delete less, unless overrideFiles is set. An unknown key and a bad value are
// client.ErrInvalid.
func (c *Client) SetConfig(ctx context.Context, key, value string, overrideFiles bool) (ClusterConfig, error) {
	return c.changeConfig(ctx, protocol.ConfigRequest{Key: key, Value: value, OverrideFiles: overrideFiles})
}

// UnsetConfig removes the cluster's value of a setting, so that config files and the default count again.
func (c *Client) UnsetConfig(ctx context.Context, key string) (ClusterConfig, error) {
	return c.changeConfig(ctx, protocol.ConfigRequest{Key: key, Unset: true})
}

func (c *Client) changeConfig(ctx context.Context, request protocol.ConfigRequest) (ClusterConfig, error) {
	var reply protocol.ConfigReply
	err := c.call(ctx, protocol.SetConfig, leader.Request{Body: request, Out: &reply})
	return ClusterConfig(reply), err
}
