package server

import (
	"context"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// applyEncryptTraffic stores a founder's --encrypt-traffic=false in the cluster. If traffic is to be encrypted, it
// fails until every DataNode that is up has an https URL, so that the first key is not created before then. A DataNode
// that has registered with an http URL changes to https with its next heartbeat.
func (s *server) applyEncryptTraffic(ctx context.Context, status *health.Status) error {
	operator := admin.New(s.client)
	if s.flags.given("encrypt-traffic") && !s.flags.encrypt {
		const overrideFiles = false
		_, err := operator.SetConfig(ctx, clusterconfig.EncryptTraffic.Name, "false", overrideFiles)
		return err
	}
	plain := func(n health.DataNode) bool { return n.State == admin.StateUp && strings.HasPrefix(n.URL, "http://") }
	if !slices.ContainsFunc(status.DataNodes, plain) {
		return nil
	}
	security, err := operator.Security(ctx)
	if err == nil && security.EncryptTraffic {
		return dfs.Errorf(dfs.Unavailable, "not every DataNode has changed to TLS yet")
	}
	return err
}
