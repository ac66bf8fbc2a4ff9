package roles

import (
	"strconv"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// LocalSettings returns the settings of the cluster that were given to some roles, by flags,
// variables or a config file.
func LocalSettings(roles ...*settings.Flags) *health.LocalSettings {
	local := new(health.LocalSettings)
	for _, flags := range roles {
		for _, key := range clusterconfig.Keys {
			flag := flags.Set.Lookup(key.Name)
			if flag == nil || !flag.Changed {
				continue
			}
			text := flag.Value.String()
			if size, ok := flag.Value.(*arguments.Size); ok { // it prints itself rounded
				text = strconv.FormatInt(int64(*size), 10)
			}
			key.Declare(local, text)
		}
		// A role that names its audit file asks for an audit log.
		switch {
		case !flags.Set.Changed("audit-file"):
		case flags.Role == settings.NameNode:
			clusterconfig.Audit.Declare(local, "true")
		case flags.Role == settings.Gateway:
			clusterconfig.GatewayAudit.Declare(local, "true")
		}
	}
	return local
}
