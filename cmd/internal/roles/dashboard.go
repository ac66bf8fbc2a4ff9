package roles

import (
	"context"

	"github.com/dfs-go/dfs-go/dashboard"
	"github.com/dfs-go/dfs-go/internal/protocol/piece"
	"github.com/dfs-go/dfs-go/namenode"
)

// WithDashboard has a NameNode serve the dashboard. That is a client of the cluster, which
// package namenode must not be. Replicas are those of config.OwnDataNode, or nil.
func WithDashboard(config *namenode.Config, replicas piece.Opener) {
	logger := config.Logger.Named("dashboard")
	config.Page = func(ctx context.Context, site namenode.Site) namenode.Page {
		page := dashboard.New(ctx, site, logger)
		page.LocalDataNode, page.LocalReplicas = string(config.OwnDataNode), replicas
		return page
	}
}
