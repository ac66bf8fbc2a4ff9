package roles

import (
	"context"

	"github.com/dfs-go/dfs-go/dashboard"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
	"github.com/dfs-go/dfs-go/namenode"
)

// WithDashboard has a NameNode serve the dashboard. That is a client of the cluster, which
// package namenode must not be. Replicas are those of config.OwnDataNode, or nil. The gateway is
// that of the same server, or zero.
func WithDashboard(config *namenode.Config, replicas byterange.LocalOpener, gateway OwnGateway) {
	logger := config.Logger.Named("dashboard")
	config.Page = func(ctx context.Context, site namenode.Site) namenode.Page {
		page := dashboard.New(ctx, dashboardHost{site, gateway}, logger)
		page.LocalDataNode, page.LocalReplicas = string(config.OwnDataNode), replicas
		return page
	}
}

// OwnGateway is what the dashboard tells viewers who may not ask the cluster for its gateways.
type OwnGateway struct {
	Endpoint       string // of S3
	OwnCertificate bool   // the operator's, in place of one from the cluster's CA
}

// S3Gateway returns the fields.
func (g OwnGateway) S3Gateway() (endpoint string, ownCertificate bool) {
	return g.Endpoint, g.OwnCertificate
}

type dashboardHost struct {
	namenode.Site
	OwnGateway
}
