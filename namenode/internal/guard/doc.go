// Package guard finds out who calls a NameNode, and refuses those who lack the permission
// of the route. What a key may do at a path is for the state to judge: see fsm.View.
//
//   - guard.go: the secrets of a NameNode, from its start to its end
//   - keyring.go: all that follows from the secret file and the replicated policy
//   - admit.go: who calls, and who may call what
//   - callers.go: what is remembered of addresses, and the audit log
//
// Package security answers the calls that change who may do what.
//
// Lock order: Guard.settling, which is held during disk writes, then Guard.changing or the locks
// of the meta-dir and of the Raft connections. callers.mu is a leaf. Readers of the keyring take no lock.
package guard
