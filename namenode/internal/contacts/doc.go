// Package contacts is how a leader makes sure that the other daemons of a cluster
// are reached where they say they are, and that it is reached itself. Nobody is
// believed: whoever is to be let in is dialled, and another daemon is asked to do
// the same (decision 0018).
//
//   - sightings.go: what follows from who reached a daemon and who did not
//   - prober.go: dials somebody, and asks witnesses
//   - datanodes.go: whose heartbeats count
//   - namenodes.go: the other members of the group, and when to hand over to one
//
// DataNodes.mu and NameNodes.mu are leaf locks. No node is probed while one is held.
package contacts
