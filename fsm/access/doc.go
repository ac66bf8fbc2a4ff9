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
// It holds no secret that can be read, and computes no cryptography: a NameNode finds out
// who calls, and the state judges what they ask for.
package access
