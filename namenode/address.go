package namenode

import (
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// checkSharedAddress checks a value of the setting "address", which all servers share and which may move between
// them. It refuses the address of a single server: the cluster would lose that server whenever the address moves.
func checkSharedAddress(value string, status *health.Status) error {
	hosts := clusterconfig.Hosts(value)
	if len(hosts) == 0 {
		return nil
	}
	if !status.Servers {
		return dfs.Errorf(dfs.Conflict, "address cannot be set: it is for clusters that 'dfs server' runs; give separate daemons a certificate with that name")
	}
	for _, s := range status.ServerList() {
		if slices.Contains(hosts, strings.ToLower(s.Host)) {
			return dfs.Errorf(dfs.Conflict, "address cannot be set: %s is the address of server %s; choose one that no server has for itself", s.Host, s.Name)
		}
	}
	return nil
}
