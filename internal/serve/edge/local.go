package edge

import (
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ErrNotLocal refuses a caller from another machine.
var ErrNotLocal = dfs.Errorf(dfs.Forbidden, "this cluster is open and serves only its own machine; give -secret-file, or -insecure")

// SameMachine tells whether a connection comes from loopback, or from the very address
// that it has dialled.
func SameMachine(remote string, local net.Addr) bool {
	return dfs.IsLoopback(remote) || local != nil && dfs.HostOf(remote) == dfs.HostOf(local.String())
}

// CheckLocal refuses a request unless a program on this machine has made it for itself.
// A proxy makes requests for other machines, and a browser for web pages (etcd, issue
// 9353). Hosts are the names under which the daemon is known. Errors: dfs.Forbidden.
func CheckLocal(r *http.Request, hosts []string) error {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	h := r.Header
	if !SameMachine(r.RemoteAddr, local) || h["X-Forwarded-For"] != nil || h["Forwarded"] != nil || h["X-Real-Ip"] != nil {
		return ErrNotLocal
	}
	if !isKnown(strings.ToLower(dfs.HostOf(r.Host)), hosts) {
		return dfs.Errorf(dfs.Forbidden, "the host %.80q is not known here: %w", r.Host, ErrNotLocal)
	}
	origin, site := h.Get("Origin"), h.Get("Sec-Fetch-Site")
	if origin != "" && origin != "http://"+r.Host || site != "" && site != "same-origin" && site != "none" {
		return dfs.Errorf(dfs.Forbidden, "a web page of another origin has made this request: %w", ErrNotLocal)
	}
	return nil
}

// isKnown tells whether a Host header is safe from DNS rebinding, in which an attacker points a domain at this
// machine. The daemon's own names are safe, and so is what nobody can register: an IP address, a name without a dot,
// and a name below .localhost.
func isKnown(host string, hosts []string) bool {
	if !strings.Contains(host, ".") || slices.Contains(hosts, host) || strings.HasSuffix(host, ".localhost") {
		return true
	}
	_, err := netip.ParseAddr(host)
	return err == nil
}

// Hosts returns the names of a daemon that has these addresses: theirs, those of
// loopback, and that of the machine.
func Hosts(addresses ...string) []string {
	hosts := []string{"localhost", "127.0.0.1", "::1"}
	machine, _ := os.Hostname() // without one there are the others
	for _, address := range append(addresses, machine) {
		host := strings.ToLower(dfs.HostOf(address))
		if _, err := dfs.ParseHostPort(net.JoinHostPort(host, "1")); err == nil && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// CheckPrivate is CheckLocal for what a cluster that is open does not show to the network.
// Errors: dfs.Forbidden.
func CheckPrivate(r *http.Request, hosts []string) error {
	if CheckLocal(r, hosts) != nil {
		return dfs.Errorf(dfs.Forbidden, "this is served only to the daemon's own machine, or to an admin of a cluster that has a secret")
	}
	return nil
}
