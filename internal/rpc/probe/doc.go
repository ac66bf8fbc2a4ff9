// Package probe dials daemons back: it finds out whether the daemon that is
// meant answers at the address that others are to use, and has others find out.
// Nothing that a daemon says of its own address is believed before that.
//
// Dial is one attempt, Ask is the request to a witness, and Desk is how a
// daemon answers such a request. All of it is bounded: in time, in the length
// of responses, and in how much goes on at once.
package probe
