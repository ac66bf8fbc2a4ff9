// Package leader is what the leader of a group of NameNodes does of its own
// accord, and what it has to know for that beyond the replicated state. It sees
// the group through small interfaces, Reader, Proposer and Members, and knows no
// NameNode, so that one process may lead several groups.
//
// Each duty is a type with a file of its own. What it remembers has one owner and
// one lock. To add a duty: a type that embeds *group,
// a method for one round, and a line in Duties.Run.
//
//   - duties.go: the interfaces, and all duties from election to loss
//   - config.go: how often, how fast and how patiently: all rates and defaults
//   - liveness.go: which DataNodes are silent
//   - reports.go: how the reports of a tick become one log entry; idlereports.go: those that can wait
//   - repair.go: how chunks get the replicas they should have; what is decided is in
//     package repair. datanodes.go: the record of each DataNode that planners get; watchednodes.go: who comes and goes;
//     healed.go: who is missed by nobody
//   - stripes.go: erasure coding; what is decided is in package striping
//   - orders.go: what DataNodes are told with the answers to their heartbeats; the queue is in package commands
//   - reclaim.go: how garbage is ordered to be deleted; what is decided is in
//     package reclaim
//   - service.go: DataNodes that are to be emptied; forget.go: those that never come back;
//     maintenance.go: those that are expected back
//   - reusedids.go: replicas with the content of a history that was rolled back
//   - upgrade.go: when the level rises; progress.go: what each NameNode is known to hold
//   - stock.go: chunks for small files; uploads.go: when uploads end; flights.go:
//     where chunks go, and how much is on its way there
//
// Time is that of package time, timers included: tests of a duty run in a bubble of
// testing/synctest, with a clock of its own that costs no time.
//
// Lock order: Services.turn, Repair.mu or Stripes.mu, the queue or one of healed.mu and Flights.mu, the state,
// Stock.mu. Liveness.mu comes before the state, uploads.mu before Stock.mu;
// Upgrade.mu is a leaf. Only Services.turn is held during a proposal
// or a leadership check.
package leader
