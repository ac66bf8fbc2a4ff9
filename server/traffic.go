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

// settleTraffic stores a founder's --encrypt-traffic=false. Otherwise it has the first key wait until
// clients get https for every DataNode: one that has registered early changes with its next heartbeat.
func (s *server) settleTraffic(ctx context.Context, status *health.Status) error {
	operator := admin.New(s.client)
	if s.flags.given("encrypt-traffic") && !s.flags.encrypt {
		_, err := operator.SetConfig(ctx, clusterconfig.EncryptTraffic.Name, "false", false)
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
