package protocol

import (
	"net/http"
	"strings"
)

// DashboardPrefix begins all paths of the dashboard except its start page, which is "/".
const DashboardPrefix = "/ui/"

// IsForDashboard tells whether a request is for a NameNode's dashboard, and not for a Route.
func IsForDashboard(r *http.Request) bool {
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	startPage := reads && r.URL.Path == "/"
	return startPage || strings.HasPrefix(r.URL.Path, DashboardPrefix)
}
