// Package protocol is what crosses a socket: the routes as data, the JSON
// bodies, the headers, and the one table between error codes and HTTP
// statuses. Servers and clients share it, so that a failure keeps its code and
// its sentence on the way.
//
// A key is the identity of a user, except where an S3 object's key is meant. A session is the lease of a mount, and
// it pins the files that it has open. A level is a feature level of the cluster. The struct tag "dfs" has the
// rules for a field of a request; shape.go lists them.
//
// docs/http-api.md and the pages that it links to describe the same for people.
package protocol
