// Package overview gathers what package health judges, and keeps the history of the
// cluster: its events, its traffic, and how full it was.
//
// None of this is in the Raft log, because what is most worth telling happens when nothing
// can be committed. Each NameNode keeps a history, asks the others for what is new in
// theirs, and merges that in (docs/decisions/0033-status.md).
//
//   - overview.go: the handlers, and the round that each NameNode makes
//   - gather.go: from the state, the leader and the other NameNodes to a health.Status
//   - findings.go, changes.go: findings and the calls of admins, as events
//   - history.go: events and samples, merged and bounded, and their file
//   - meters.go: rates of queues and of traffic
//   - metrics.go: the same facts for Prometheus; bucketmetrics.go: the size and quota of each bucket
//
// Overview.gathering is held while the other NameNodes are queried, for two seconds at most. Under
// it the state, the locks of package leader, and history.mu (a leaf) are taken one at a time.
package overview
