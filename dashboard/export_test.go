package dashboard

import (
	"maps"
	"slices"
)

// RouteNames returns all, like "GET list".
func RouteNames() []string {
	d := new(Dashboard)
	return slices.Concat(slices.Sorted(maps.Keys(d.mainRoutes())), slices.Sorted(maps.Keys(d.recoveryRoutes())))
}
