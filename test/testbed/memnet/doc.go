// Package memnet is a network in memory, for tests in virtual time. It behaves like TCP on
// loopback: bounded buffers, deadlines, half-close and refused connections. All hosts share the
// loopback addresses and one range of ports; a fault names the hosts at both ends of a link.
//
// Every link has a small delay, so that a loop of requests lets the virtual clock move.
package memnet
