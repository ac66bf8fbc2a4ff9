package roles

import (
	"context"

	"github.com/dfs-go/dfs-go/dashboard"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
	"github.com/dfs-go/dfs-go/namenode"
)

// WithDashboard makes a NameNode serve the dashboard. The two are joined here because the dashboard is a client of
// the cluster, and package namenode must not depend on the client. The arguments replicas and gateway describe the
// DataNode (config.OwnDataNode) and the gateway of the same server; without those they are nil and zero.
func WithDashboard(config *namenode.Config, replicas byterange.LocalOpener, gateway OwnGateway) {
	logger := config.Logger.Named("dashboard")
	config.Page = func(ctx context.Context, site namenode.Site) namenode.Page {
		page := dashboard.New(ctx, dashboardHost{site, gateway}, logger)
		page.LocalDataNode, page.LocalReplicas = string(config.OwnDataNode), replicas
		return page
	}
}

// OwnGateway describes the gateway of this server. The dashboard shows it to viewers who lack the permission to
// list the gateways of the cluster.
type OwnGateway struct {
	Endpoint       string // of S3
	OwnCertificate bool   // it has a certificate from the operator, and not from the cluster's CA
}

// S3Gateway returns the fields.
func (g OwnGateway) S3Gateway() (endpoint string, ownCertificate bool) {
	return g.Endpoint, g.OwnCertificate
}

type dashboardHost struct {
	namenode.Site
	OwnGateway
}
