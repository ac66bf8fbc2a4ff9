package admission

import "strings"

// Address returns the address that shares count by: that of http.Request.RemoteAddr
// without the port. It takes no memory.
func Address(remote string) string {
	host, _, _ := strings.CutLast(remote, ":")
	return host
}
