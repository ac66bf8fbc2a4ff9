// Package api serves the HTTP requests of a NameNode. The Server bounds them in number, memory and
// time, has the Guard authenticate them, sends them on to the leader if their route needs it, and
// turns a handler's result into a response.
//
// The handlers are in the subpackages. Each has a Backend, which is two things: this NameNode with its
// replicated state and proposer, and the current leader.Leader.
//
//   - namespace: files, directories, objects and their chunks
//   - nodes: heartbeats, and the administration of DataNodes and NameNodes
//   - security: keys, secrets and sign-in; federation is its client of identity providers
//   - webhooks: bucket notifications
//   - overview: the status of the cluster, and its history
//
// Start with server.go, which has the steps of every request, and the one place where an error
// becomes a response. Then:
//
//   - admit.go: concurrency slots and memory
//   - authenticate.go: who sends a request, and who may use which route. What a key may do at a path
//     is for the state to decide: see fsm.View
//   - guard.go, keyring.go: the secrets of a NameNode, and all that follows from them and the policy
//   - callers.go: what is remembered of addresses, and the audit log
//   - requestinfo.go: by what a request is known when it comes again
//   - batch.go, changes.go: how the items of a batch become requests
//   - delegations.go: how a read waits for the recall of a delegation
//   - response.go, file.go, feed.go: how responses are sent
//
// Lock order: Guard.settling, which is held during disk writes, then Guard.changing or the locks of the
// meta-dir and of the Raft connections. callers.mu and keyShares.mu are leaf locks. Readers of the keyring
// take no lock. The Server holds none while a handler runs.
package api
