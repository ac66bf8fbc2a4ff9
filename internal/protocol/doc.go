// Package protocol is what crosses a socket: the routes as data, the JSON
// bodies, the headers, and the one table between error codes and HTTP
// statuses. Servers and clients share it, so that a failure keeps its code and
// its sentence on the way.
//
// Some terms recur:
//
//   - A key is the identity of a user, except where an S3 object's key is meant. A grant is a right of a key.
//   - A session is the lease of a mount. It pins the files that it has open, so that they stay readable when they are
//     deleted. Only the type Session and session policies, names and tokens use the word as AWS STS does.
//   - A level is a feature level of the cluster.
//   - A generation of the cluster is a count that rises with each restore or recovery of the namespace.
//   - A pool is a run of chunk IDs that the leader has allocated in advance, for files of a single chunk.
//
// The struct tag "dfs" has the rules for a field of a request; shape.go lists them.
//
// docs/http-api.md and the pages that it links to describe the same for people.
package protocol
