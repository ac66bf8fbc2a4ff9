package inspect

import (
	"runtime"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// BuildInfo returns dfs_build_info.
func BuildInfo() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "dfs_build_info", Help: "Always 1; its labels version and goversion say what runs.",
		ConstLabels: prometheus.Labels{"version": dfs.Version, "goversion": runtime.Version()},
	}, func() float64 { return 1 })
}
