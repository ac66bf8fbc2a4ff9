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
	if dfs.IsLoopback(remote) {
		return true
	}
	return local != nil && dfs.HostOf(remote) == dfs.HostOf(local.String())
}

// CheckLocal refuses a request unless a program on this machine has made it on its own behalf. So it also refuses a
// local proxy, which acts for other machines, and a local browser that acts for a web page of another origin. hosts
// are the names under which the daemon is known. Errors: dfs.Forbidden.
func CheckLocal(r *http.Request, hosts []string) error {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	h := r.Header
	viaProxy := h["X-Forwarded-For"] != nil || h["Forwarded"] != nil || h["X-Real-Ip"] != nil
	if !SameMachine(r.RemoteAddr, local) || viaProxy {
		return ErrNotLocal
	}
	if !isKnown(strings.ToLower(dfs.HostOf(r.Host)), hosts) {
		return dfs.Errorf(dfs.Forbidden, "the host %.80q is not known here: %w", r.Host, ErrNotLocal)
	}
	origin, site := h.Get("Origin"), h.Get("Sec-Fetch-Site")
	otherOrigin := origin != "" && origin != "http://"+r.Host
	otherSite := site != "" && site != "same-origin" && site != "none" // "none": the user has typed the URL
	if otherOrigin || otherSite {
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

// Hosts returns the names under which a daemon is known: the hosts of its addresses, the names of loopback, and the
// host name of the machine.
func Hosts(addresses ...string) []string {
	hosts := []string{"localhost", "127.0.0.1", "::1"}
	machine, _ := os.Hostname() // after an error it is "", which the loop skips
	for _, address := range append(addresses, machine) {
		host := strings.ToLower(dfs.HostOf(address))
		_, err := dfs.ParseHostPort(net.JoinHostPort(host, "1")) // validates the host; the port is arbitrary
		if err == nil && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// CheckPrivate is CheckLocal with another message. It guards the routes that are not served to other machines even
// when the cluster is open to the network. Errors: dfs.Forbidden.
func CheckPrivate(r *http.Request, hosts []string) error {
	if CheckLocal(r, hosts) != nil {
		return dfs.Errorf(dfs.Forbidden, "this is served only to the daemon's own machine, or to an admin of a cluster that has a secret")
	}
	return nil
}
