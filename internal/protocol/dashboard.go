package protocol

import (
	"net/http"
	"strings"
)

// DashboardPrefix begins the paths of the dashboard, but for that of its start page.
const DashboardPrefix = "/ui/"

// IsForDashboard tells whether a NameNode leaves a request to its dashboard, and to no Route.
func IsForDashboard(r *http.Request) bool {
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	return r.URL.Path == "/" && reads || strings.HasPrefix(r.URL.Path, DashboardPrefix)
}
