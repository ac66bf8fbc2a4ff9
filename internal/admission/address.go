package admission

import "strings"

// Address returns an http.Request.RemoteAddr without its port. Requests with the same result count as one client
// when resources are shared. It does not allocate.
func Address(remote string) string {
	host, _, _ := strings.CutLast(remote, ":")
	return host
}
