package roles

import (
	"slices"

	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/gateway/s3"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// localKeys returns the settings of the cluster for which the nodes of a role have a flag.
func localKeys(role string) []*clusterconfig.Key {
	return slices.DeleteFunc(slices.Clone(clusterconfig.Keys), func(key *clusterconfig.Key) bool { return !key.Local || key.Role != role })
}

// LocalSettings returns the settings of the cluster that were given to some roles, by flags,
// variables or a config file.
func LocalSettings(roles ...*settings.Flags) *health.LocalSettings {
	local := new(health.LocalSettings)
	for _, flags := range roles {
		local.Values = append(local.Values, givenSettings(flags.Set).Values...)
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

func givenSettings(set *pflag.FlagSet) *health.LocalSettings {
	local := new(health.LocalSettings)
	set.VisitAll(func(flag *pflag.Flag) {
		if value, ok := flag.Value.(*clusterconfig.Flag); ok && flag.Changed {
			value.Key.Declare(local, value.String())
		}
	})
	return local
}

// WithS3Settings returns config with the settings of the cluster that concern S3.
func WithS3Settings(config s3.Config, values *clusterconfig.Values) s3.Config {
	config.Root = values.Text(clusterconfig.S3Root)
	config.Region = values.Text(clusterconfig.S3Region)
	config.Domain = values.Text(clusterconfig.S3Domain)
	config.ACLs = values.Bool(clusterconfig.S3ACLs)
	config.CORSOrigins = values.Text(clusterconfig.S3CORSOrigins)
	config.TrimLeadingSlash = values.Bool(clusterconfig.S3TrimLeadingSlash)
	return config
}
