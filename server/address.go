package server

import (
	"fmt"
	"net"
	"slices"

	"github.com/dfs-go/dfs-go/server/internal/entry"
)

// The cluster-wide setting "address" lists the shared addresses: names and IP addresses under which users reach
// whichever server holds them. Another program, such as keepalived, moves them among the servers.

// Addresses returns the shared addresses of the cluster.
func (g *gatewayConfig) Addresses() []string { return *g.addresses.Load() }

// shareAddresses adds the shared IP addresses to the plan, so that the NameNode and the gateway listen on them too
// when they next open their ports. A server without --bind listens on all addresses anyway.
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

// checkNotShared refuses a shared address as the host of a single server.
func checkNotShared(host string, shared []string) error {
	if slices.Contains(shared, host) {
		return fmt.Errorf("%s is the address of the whole cluster, and moves among its servers; give this machine's own with --advertise or --bind", host)
	}
	return nil
}
