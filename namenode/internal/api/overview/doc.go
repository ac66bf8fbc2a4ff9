// Package overview gathers the facts that package health evaluates, and keeps the history of the
// cluster: its events, its traffic, and how full it was.
//
// None of this is in the Raft log, because the most important events happen when nothing
// can be committed. Each NameNode keeps a history, asks the others for what is new in
// theirs, and merges that in (docs/decisions/0033-status.md).
//
//   - overview.go: the handlers, and the periodic round that records events and samples
//   - gather.go: from the state, the leader and the other NameNodes to a health.Status
//   - findings.go, changes.go: findings (problems in the status) and the requests of admins, as events
//   - history.go: events and samples, merged and bounded, and their file
//   - meters.go: rates of the repair queues; traffic.go: rates of reads, writes and requests
//   - metrics.go: the same facts for Prometheus; bucketmetrics.go: the size and quota of each bucket
//
// Overview.gathering is held while the other NameNodes are queried, for two seconds at most. Under
// it the state, the locks of package leader, and history.mu (a leaf) are taken one at a time.
package overview
