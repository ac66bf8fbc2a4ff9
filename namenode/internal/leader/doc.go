// Package leader is one term of a NameNode as the leader: what it knows beyond the replicated state,
// and what it does of its own accord. A Leader ends with its term, and the next one starts afresh.
// Handlers get it from Current, which lasts as long as the NameNode.
//
// The steps of a term, as namenode/leadership.go takes them:
//
//  1. New makes the Leader, with its clock and its contacts with the other daemons.
//  2. Current.BeginTerm has that clock date all proposals. The NameNode proposes its first entries.
//  3. PrepareTasks makes the background tasks, and Current.Publish hands the Leader to the handlers.
//  4. The tasks run until the context ends. Current.EndTerm withdraws the Leader.
//
// Each task is a type with a file of its own. What it remembers has one owner and one lock. To add a
// task: a type that embeds *group, a method for one round, and a line each in PrepareTasks and RunTasks.
// Tasks leave decisions to package plan, and reach Raft and the network only through interfaces.
// A task that scans the state limits its own cost: with a constant such as surveyShare = 10, it waits for about
// 10 times as long as a scan took before it scans again.
//
// Start with leader.go, current.go and group.go. config.go has the rates and defaults.
//
// Terms:
//
//   - The state is the replicated state machine. A frozen state is an immutable copy of it.
//   - The cluster's time dates log entries (clock.go). Running time stands still while the leader is stalled, and
//     measures the timeouts of other daemons and clients, so that they are not blamed for the leader's pauses.
//   - A DataNode's row is its entry in the state's node table.
//   - A survey is a scan of all chunks for missing or surplus replicas. A trim deletes a surplus replica.
//   - A DataNode is healed if it is down and all its chunks have their replicas elsewhere.
//   - A pool is a range of chunk IDs that one log entry reserves. The stock is the IDs not yet handed out.
//   - Repair.Unsettle asks for a survey soon. A round is one periodic call of a task.
//   - Garbage is chunks that nothing uses. Some is held back for backups and downloads (heldback.go).
//   - Undo snapshots are periodic snapshots of the root, which are deleted early when space is short (undo.go).
//   - A pair is two shards of one erasure-coded stripe on the same DataNode.
//   - A server is a 'dfs server' process. A spare is a server that is not in the Raft group.
//
// The DataNode table:
//
//   - contacts.go: probing the other daemons; histories.go: DataNodes that have followed a newer leader
//   - reports.go: how the reports of a tick become one log entry; idlereports.go: those that can wait
//   - liveness.go: unresponsive DataNodes; watchednodes.go: restarts and flapping; healed.go: healed DataNodes
//   - service.go: draining; maintenance.go: planned absences; forget.go: removal from the table
//   - datanodes.go: the record of each DataNode that planners get
//
// Chunks:
//
//   - commands.go: the commands in a heartbeat's response, from the queue of package commands
//   - repair.go, stripes.go, reclaim.go, compact.go: the tasks that run the planners
//   - reusedids.go: replicas with the content of a history that was rolled back
//   - stock.go: chunk IDs for small files; uploads.go: when uploads end; flights.go: writes in flight
//   - dedup.go: the index of digests; downloads.go: the chunks that readers may still need
//
// NameNodes:
//
//   - clock.go: the cluster's time; clock_watch.go: how the members vote on it
//   - votes.go: which servers are members of the Raft group
//   - upgrade.go: when the level rises; progress.go: what each NameNode is known to hold
//
// Time is that of package time, timers included: tests of a task run in a bubble of
// testing/synctest, with a clock of its own that costs no time.
//
// Lock order: Services.lock, Repair.mu or Stripes.mu, the queue or one of healed.mu and Flights.mu, the state,
// Stock.mu. Liveness.mu, Histories.mu, Votes.mu and Clock.mu each come before the state, uploads.mu before
// Stock.mu. Upgrade.mu and the mu of both contacts are leaf locks; no node is probed while one is held.
// Only Services.lock is held during a proposal or a leadership check.
package leader
