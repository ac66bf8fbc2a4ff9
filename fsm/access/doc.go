// Package access is the part of the replicated state that says who may do what.
//
//   - keys.go: the keys of users, and who may change them
//   - rights.go: what follows from the grants of a key
//   - past.go: the rights at the time of an event
//   - evaluate.go: the one decision over grants, policies and ACLs
//   - credentials.go: the S3 credentials and the policies of keys
//   - providers.go, users.go: identity providers, their rules, and the keys of their users
//   - workloads.go: what sets workloads apart from people
//   - temporary.go: credentials that expire
//   - policy.go: the secrets of the cluster, the keys of DataNodes, the epoch of access tokens
//   - buckets.go: the owner and the access settings of directories, by their IDs; a copy of a
//     directory has another ID, and so no settings
//   - snapshot.go: all of it in nodes.json
//
// # Terms
//
//   - A key is a named identity with a secret, not an S3 object key.
//   - A grant gives a key a right, mostly at a path. A path is published if dfs.Anonymous has a grant on it.
//   - A key with the right own can make other keys, and is then their maker.
//   - A credential stands in for a key. Its session policy, if it has one, narrows what it may do.
//   - A user signs in through an identity provider. A workload is a user that is a job, not a person.
//   - A sealed secret is encrypted with a secret of the cluster.
//   - A level is a feature level of the state (package fsm).
//
// Methods called code or Code both write and read Raft snapshots (package document): the Coder knows the direction.
// Methods called take validate and store a record that was read.
//
// The package holds no secret that can be read, and computes no cryptography: a NameNode finds out
// who calls, and the state decides whether their request is allowed.
package access
