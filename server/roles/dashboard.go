package roles

import (
	"context"

	"github.com/dfs-go/dfs-go/dashboard"
	"github.com/dfs-go/dfs-go/internal/protocol/piece"
	"github.com/dfs-go/dfs-go/namenode"
)

// WithDashboard has a NameNode serve the dashboard. That is a client of the cluster, which
// package namenode must not be. Replicas are those of config.OwnDataNode, or nil. The endpoint is
// that of the S3 gateway in the same server, or "".
func WithDashboard(config *namenode.Config, replicas piece.LocalOpener, s3Endpoint string) {
	logger := config.Logger.Named("dashboard")
	config.Page = func(ctx context.Context, site namenode.Site) namenode.Page {
		page := dashboard.New(ctx, dashboardHost{site, s3Endpoint}, logger)
		page.LocalDataNode, page.LocalReplicas = string(config.OwnDataNode), replicas
		return page
	}
}

type dashboardHost struct {
	namenode.Site
	s3Endpoint string
}

// S3Endpoint is for viewers who may not ask the cluster for its gateways.
func (h dashboardHost) S3Endpoint() string { return h.s3Endpoint }
