// Package probe checks that a daemon really responds at the address that it advertises. No advertised address is
// trusted before that check.
//
// Dialer.Dial probes an address directly. Dialer.Ask has another daemon, the witness, probe it, and Desk is the
// witness's side of that request. All three are bounded in time, in response size and in concurrency.
package probe
