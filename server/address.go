package server

import (
	"fmt"
	"net"
	"slices"

	"github.com/dfs-go/dfs-go/server/internal/entry"
)

// The setting address lists the names and IP addresses under which users reach whichever server
// holds them. Something else moves them, such as keepalived.

// Addresses returns those of the cluster.
func (g *gatewayConfig) Addresses() []string { return *g.addresses.Load() }

// shareAddresses has a server with --bind listen on the shared IP addresses, too, on the ports for
// users that it opens from now on.
func (s *server) shareAddresses() {
	bind := s.record.Bind
	if bind == "" {
		return
	}
	ips := slices.DeleteFunc(slices.Clone(s.config.Addresses()), func(host string) bool { return net.ParseIP(host) == nil || host == bind })
	s.plan.nameNode.SharedIPs = ips
	s.plan.gateway.SharedIPs = ips
}

// avoidShared returns the detected address of a server without --advertise. If that is one of the cluster's shared
// addresses, it returns another address of this machine instead.
func avoidShared(found string, shared []string) string {
	if slices.Contains(shared, found) {
		return entry.DefaultHost(shared...)
	}
	return found
}

// checkNotShared refuses to make an address of the cluster that of one server.
func checkNotShared(host string, shared []string) error {
	if slices.Contains(shared, host) {
		return fmt.Errorf("%s is the address of the whole cluster, and moves among its servers; give this machine's own with --advertise or --bind", host)
	}
	return nil
}
